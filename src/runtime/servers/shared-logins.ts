/**
 * Login state shared by the clients of one process: a concurrency limit per node, and the keys
 * derived from a token.
 * A login takes several event-loop ticks, and each tick serves every pending login. Thousands of
 * concurrent logins would exceed the node's login timeout, fail together and all retry.
 */
import type { Dialler, Logins } from '../../client/remote/connection.ts';
import { Credentials } from '../../client/remote/credentials.ts';
import type { Dispatcher } from '../../client/remote/dispatcher.ts';
import { findHashing } from '../../client/remote/hashing.ts';
import { openDispatcher } from '../../client/remote/open-dispatcher.ts';
import type { ConnectTarget } from '../../client/remote/remote-client.ts';
import type { ClientRuntime } from '../../client/remote/runtime.ts';
import { allClosed } from './closing.ts';

/** Maximum concurrent logins per address. Every node accepts this many. */
export const MAX_CONCURRENT_LOGINS = 256;

interface LoginQueue {
  readonly running: Set<Dialler>;
  /** Oldest first. */
  readonly waiting: Set<Dialler>;
}

/** One queue per address, so that an unresponsive node does not delay the others. */
const queues = new Map<string, LoginQueue>();

const logins: Logins = {
  enter(dialler) {
    const queue = queues.get(dialler.url) ?? { running: new Set(), waiting: new Set() };
    queues.set(dialler.url, queue);
    queue.waiting.add(dialler);
    advance(queue);
  },
  leave(dialler) {
    const queue = queues.get(dialler.url);
    if (queue === undefined) return;
    queue.waiting.delete(dialler);
    queue.running.delete(dialler);
    if (queue.running.size + queue.waiting.size === 0) queues.delete(dialler.url);
    // Deferred, so that no dial runs inside another client's call, or starts while all clients are
    // closing.
    else if (queue.waiting.size > 0) queueMicrotask(() => advance(queue));
  },
};

function advance({ running, waiting }: LoginQueue): void {
  if (running.size >= MAX_CONCURRENT_LOGINS) return;
  for (const dialler of waiting) {
    waiting.delete(dialler);
    running.add(dialler);
    dialler.dial();
    if (running.size >= MAX_CONCURRENT_LOGINS) return;
  }
}

/** A weak reference, so that the token is released with its last client. */
let newest: WeakRef<Credentials> | undefined;

/**
 * Reuses the previous client's credentials for the same token, because key derivation takes
 * milliseconds.
 */
function sharedCredentials(token: string): Credentials {
  const known = newest?.deref();
  if (known?.token === token) return known;
  const credentials = new Credentials(token, findHashing);
  newest = new WeakRef(credentials);
  return credentials;
}

/**
 * Opens a dispatcher with the shared login state. `runtime` replaces the default one, for TLS. A
 * client with a caller-supplied runtime shares nothing.
 */
export function openWithSharedLogins(reached: ConnectTarget, runtime?: ClientRuntime): Dispatcher {
  const { options } = reached;
  if (options.runtime !== undefined) return openDispatcher(reached);
  const credentials = typeof options.token === 'string' ? sharedCredentials(options.token) : null;
  const over = runtime ? { ...reached, options: { ...options, runtime } } : reached;
  return openDispatcher(over, { logins, credentials, released: allClosed });
}
