/** `connect` in Workers, whose script holds all that it may ever load: without the code of `import`. */
import type { Client } from '../contract.ts';
import { openDispatcher } from './open-dispatcher.ts';
import { type ConnectOptions, remoteClient } from './remote-client.ts';

export type { ConnectOptions } from './remote-client.ts';

/**
 * Creates a client from the URL of at least one node. In a Worker, `db.import` also needs
 * `enableImport()` from `quorlite/import`.
 */
export function connect(urls: string | readonly string[], options: ConnectOptions = {}): Client {
  return remoteClient(urls, options, openDispatcher);
}
