/** `connect` on the runtimes that are servers: Node.js, Deno and Bun. */

import type { Client } from '../../client/contract.ts';
import { provideImporter } from '../../client/importer.ts';
import { LateDispatcher } from '../../client/remote/late-dispatcher.ts';
import { type ConnectOptions, remoteClient } from '../../client/remote/remote-client.ts';
import { loadImporter } from './importer.ts';
import { withMigrationFolders } from './migration-folder.ts';
import { findWebSocket } from './web-socket.ts';

/**
 * A client of a cluster; see `connect` of the client.
 *
 * @example
 * const db = connect('http://127.0.0.1:4001');
 */
export function connect(urls: string | readonly string[], options: ConnectOptions = {}): Client {
  provideImporter(loadImporter);
  const given = { webSocket: findWebSocket(), ...options };
  const client = remoteClient(urls, given, (reached) => {
    return new LateDispatcher(async () => {
      const { openDispatcher } = await import('../../client/remote/open-dispatcher.ts');
      return openDispatcher(reached);
    });
  });
  return withMigrationFolders(client);
}
