/** Which WebSocket, hashing and token a remote client uses when it is opened. */
import { Credentials } from './credentials.ts';
import { Dispatcher, type DispatcherOptions } from './dispatcher.ts';
import { findHashing } from './hashing.ts';
import type { Reached } from './remote-client.ts';
import { webRuntime } from './web-runtime.ts';

/** Makes it; nothing is dialled yet. `shared` is what it has in common with other clients. */
export function openDispatcher(
  { urls, limits, options }: Reached,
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
