/** `connect`: creates a remote client. */

import type { Client, SharingDefinition } from '../client/contract.ts';
import { provideImporter } from '../client/importer.ts';
import { openDispatcher } from '../client/remote/open-dispatcher.ts';
import { type ConnectOptions, remoteClient } from '../client/remote/remote-client.ts';

export type { ConnectOptions } from '../client/remote/remote-client.ts';

/**
 * Creates a client from the URL of at least one node. It returns immediately and connects on the
 * first call. The client finds the leader, survives failovers, and retries each call safely until
 * its `timeoutMs` expires.
 *
 * Throws `BAD_REQUEST` for an invalid URL or an unknown option.
 *
 * @example
 * const db = connect(['http://127.0.0.1:4001', 'http://127.0.0.1:4002'], { token });
 * const users = await db.query('SELECT * FROM users');
 * await db.close();
 */
export function connect<S extends SharingDefinition = SharingDefinition>(
  urls: string | readonly string[],
  options: ConnectOptions = {},
): Client<S> {
  provideImporter(() => import('../features/import-export/import/import.ts'));
  return remoteClient(urls, options, openDispatcher) as Client<S>;
}
