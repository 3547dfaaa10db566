/** `connect` on the runtimes that are servers: Node.js, Deno and Bun. */

import type { Client } from '../../client/contract.ts';
import { provideImporter } from '../../client/importer.ts';
import { LateDispatcher } from '../../client/remote/late-dispatcher.ts';
import { type ConnectOptions, remoteClient } from '../../client/remote/remote-client.ts';
import { resolveTls } from '../../config/tls.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import { badRequest } from '../../wire/error.ts';
import { withoutUser } from '../../wire/without-user.ts';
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
  const { tls, ...given } = { webSocket: findWebSocket(), ...options };
  const trust = tls === undefined ? null : checkTls([urls].flat(), options);
  const client = remoteClient(urls, given, (reached) => {
    return new LateDispatcher(async () => {
      const { openDispatcher } = await import('../../client/remote/open-dispatcher.ts');
      if (trust === null) return openDispatcher(reached);
      const runtime = await (await import('../tls/client.ts')).secureRuntime(trust, options);
      return openDispatcher({ ...reached, options: { ...reached.options, runtime } });
    });
  });
  return withMigrationFolders(client);
}

/** Whatever would go round `tls` is refused. */
function checkTls(urls: readonly string[], options: ConnectOptions): ResolvedTls {
  const tls = resolveTls(options.tls);
  const own = (['webSocket', 'http', 'runtime'] as const).find((name) => options[name]);
  if (own !== undefined) throw badRequest(`tls cannot check the connections of your own ${own}`);
  const plain = urls.find((url) => /^(http|ws):/i.test(url));
  if (plain === undefined || tls.allowPlain) return tls;
  throw badRequest(`tls is set, but ${withoutUser(plain)} is not encrypted: write https://`);
}
