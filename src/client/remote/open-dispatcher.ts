/** Creates the dispatcher of a remote client from the options of `connect`. */
import type { Dispatcher } from './dispatcher.ts';
import type { ConnectTarget } from './remote-client.ts';
import { dispatcherOn, type SharedState } from './runtime-dispatcher.ts';
import { webRuntime } from './web-runtime.ts';

/** Does not connect yet. */
export function openDispatcher(target: ConnectTarget, shared?: SharedState): Dispatcher {
  const { webSocket = globalThis.WebSocket } = target.options;
  const runtime = target.options.runtime ?? webRuntime({ webSocket: webSocket || undefined });
  return dispatcherOn(runtime, target, shared);
}
