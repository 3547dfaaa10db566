/** Creates the dispatcher of a remote client from the options of `connect`. */
import { Credentials } from './credentials.ts';
import { Dispatcher, type DispatcherOptions } from './dispatcher.ts';
import { findHashing } from './hashing.ts';
import type { ConnectTarget } from './remote-client.ts';
import { webRuntime } from './web-runtime.ts';

/** Does not connect yet. `shared` is state in common with other clients. */
export function openDispatcher(
  { urls, limits, options }: ConnectTarget,
  shared?: Pick<DispatcherOptions, 'logins' | 'credentials'>,
): Dispatcher {
  const { token, runtime, followLeader = true, agent = 'quorlite' } = options;
  const { webSocket = globalThis.WebSocket } = options;
  return new Dispatcher({
    urls,
    limits,
    agent,
    follow: followLeader,
    runtime: runtime ?? webRuntime({ webSocket: webSocket || undefined, token }),
    credentials:
      token === undefined ? null : new Credentials(token, runtime?.findHashing ?? findHashing),
    ...shared,
  });
}
