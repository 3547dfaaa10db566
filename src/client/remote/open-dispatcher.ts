/** Creates the dispatcher of a remote client from the options of `connect`. */
import { credentialsFor } from './credentials.ts';
import { Dispatcher, type DispatcherOptions } from './dispatcher.ts';
import type { ConnectTarget } from './remote-client.ts';
import { webRuntime } from './web-runtime.ts';

/** Does not connect yet. `shared` is state in common with other clients. */
export function openDispatcher(
  { urls, limits, options }: ConnectTarget,
  shared?: Pick<DispatcherOptions, 'logins' | 'credentials' | 'released'>,
): Dispatcher {
  const { token, followLeader = true, agent = 'quorlite' } = options;
  const { webSocket = globalThis.WebSocket } = options;
  const runtime = options.runtime ?? webRuntime({ webSocket: webSocket || undefined });
  return new Dispatcher({
    urls,
    limits,
    agent,
    follow: followLeader,
    runtime,
    logins: shared?.logins,
    released: shared?.released,
    credentials: shared?.credentials ?? credentialsFor(token, runtime),
  });
}
