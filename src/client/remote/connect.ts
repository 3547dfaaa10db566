/** `connect`: a client of a cluster that runs elsewhere. */

import type { Client } from '../contract.ts';
import { provideImporter } from '../importer.ts';
import { openDispatcher } from './open-dispatcher.ts';
import { type ConnectOptions, remoteClient } from './remote-client.ts';

export type { ConnectOptions } from './remote-client.ts';

/**
 * A client of a cluster, given the URL of at least one node. It returns at once and connects with the first call; calls
 * find the leader, survive failovers and are retried safely until their `timeoutMs`.
 *
 * Throws `BAD_REQUEST` for a URL that is none and for an option that there is not.
 *
 * @example
 * const db = connect(['http://127.0.0.1:4001', 'http://127.0.0.1:4002'], { token });
 * const users = await db.query('SELECT * FROM users');
 */
export function connect(urls: string | readonly string[], options: ConnectOptions = {}): Client {
  provideImporter(() => import('../../import/import.ts'));
  return remoteClient(urls, options, openDispatcher);
}
