/** Creates the dispatcher of a remote client from the options of `connect`. */
import type { Dispatcher } from './dispatcher.ts';
import type { ConnectOptions, ConnectTarget } from './remote-client.ts';
import type { ClientRuntime } from './runtime.ts';
import { dispatcherOn, type SharedState } from './runtime-dispatcher.ts';
import { webRuntime } from './web-runtime.ts';

/** Does not connect yet. */
export function openDispatcher(target: ConnectTarget, shared?: SharedState): Dispatcher {
  return dispatcherOn(runtimeOf(target.options), target, shared);
}

export function runtimeOf({
  runtime,
  fetch,
  webSocket = globalThis.WebSocket,
}: ConnectOptions): ClientRuntime {
  return runtime ?? webRuntime({ webSocket: webSocket || undefined, fetch });
}
