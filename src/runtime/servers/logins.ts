/**
 * What the clients of one process share when they connect: how many log in to a node at a time, and the keys of their token. A login
 * takes several turns of the loop, and a turn serves every client that is logging in. Thousands at once would need longer than a node
 * waits for a login, be cut off together, and all begin again.
 */
import type { Dialler, Logins } from '../../client/remote/connection.ts';
import { Credentials } from '../../client/remote/credentials.ts';
import type { Dispatcher } from '../../client/remote/dispatcher.ts';
import { findHashing } from '../../client/remote/hashing.ts';
import { openDispatcher } from '../../client/remote/open-dispatcher.ts';
import type { Reached } from '../../client/remote/remote-client.ts';
import type { ClientRuntime } from '../../client/remote/runtime.ts';

/** Logins to one address that are under way. Every node has room for so many. */
export const LOGINS_AT_ONCE = 256;

interface Line {
  readonly running: Set<Dialler>;
  /** Oldest first. */
  readonly waiting: Set<Dialler>;
}

/** One for each address, so that a node that does not answer holds up no other. */
const lines = new Map<string, Line>();

const logins: Logins = {
  enter(dialler) {
    const line = lines.get(dialler.url) ?? { running: new Set(), waiting: new Set() };
    lines.set(dialler.url, line);
    line.waiting.add(dialler);
    advance(line);
  },
  leave(dialler) {
    const line = lines.get(dialler.url);
    if (line === undefined) return;
    line.waiting.delete(dialler);
    line.running.delete(dialler);
    if (line.running.size + line.waiting.size === 0) lines.delete(dialler.url);
    // Not amid the work of another client; and when all of them close, none is to dial first.
    else if (line.waiting.size > 0) queueMicrotask(() => advance(line));
  },
};

function advance({ running, waiting }: Line): void {
  if (running.size >= LOGINS_AT_ONCE) return;
  for (const dialler of waiting) {
    waiting.delete(dialler);
    running.add(dialler);
    dialler.dial();
    if (running.size >= LOGINS_AT_ONCE) return;
  }
}

/** Held by its clients alone: a token is forgotten with the last of them. */
let newest: WeakRef<Credentials> | undefined;

/** Those of the client before, if it had the same token: deriving its keys takes milliseconds. */
function sharedCredentials(token: string): Credentials {
  const known = newest?.deref();
  if (known?.token === token) return known;
  const credentials = new Credentials(token, findHashing);
  newest = new WeakRef(credentials);
  return credentials;
}

/** Opens a client of this process, over `runtime` where that is not the web's. One with a runtime of its caller shares nothing. */
export function openAmongOthers(reached: Reached, runtime?: ClientRuntime): Dispatcher {
  const { options } = reached;
  if (options.runtime !== undefined) return openDispatcher(reached);
  const credentials = options.token === undefined ? null : sharedCredentials(options.token);
  const over = runtime ? { ...reached, options: { ...options, runtime } } : reached;
  return openDispatcher(over, { logins, credentials });
}
