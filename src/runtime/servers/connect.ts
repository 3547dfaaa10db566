/** `connect` on the server runtimes: Node.js, Deno and Bun. */

import type { Client, SharingDefinition } from '../../client/contract.ts';
import { DeferredDispatcher } from '../../client/remote/deferred-dispatcher.ts';
import { type ConnectOptions, remoteClient } from '../../client/remote/remote-client.ts';
import { resolveTls } from '../../config/tls.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import { connectRqlite, isRqlite } from '../../features/compat/rqlite/client/connect.ts';
import type { RqliteOptions } from '../../features/compat/rqlite/client/options.ts';
import { provideFileImporter } from '../../features/import-export/servers/importer.ts';
import { badRequest } from '../../util/error.ts';
import { withoutCredentials } from '../../util/redact-url.ts';
import type { Tls } from '../tls/tls.ts';
import { findWebSocket } from './find-websocket.ts';
import { withMigrationFolders } from './migration-folder.ts';
import { openWithSharedLogins } from './shared-logins.ts';

/**
 * Creates a client for a cluster, given the URL of at least one node. It returns immediately and connects on the first
 * call. Calls find the leader, survive failovers and are retried safely until their `timeoutMs`.
 *
 * With a URL such as `rqlite://host:4001,host2:4001`, the client runs SQL on an rqlite cluster instead.
 *
 * Throws `BAD_REQUEST` for an invalid URL or an unknown option.
 *
 * @example
 * const db = connect(['http://10.0.0.1:4001', 'http://10.0.0.2:4001'], { token });
 * const users = await db.query('SELECT * FROM users');
 * await db.close();
 */
export function connect<S extends SharingDefinition = SharingDefinition>(
  urls: string | readonly string[],
  options: ConnectOptions = {},
): Client<S> {
  if (isRqlite(urls))
    return connectRqlite(urls, rqliteOptions([urls].flat(), options)) as Client<S>;
  provideFileImporter();
  const { tls, ...given } = { ...options, webSocket: options?.webSocket ?? findWebSocket() };
  const trust = tls === undefined ? null : checkTls([urls].flat(), options);
  function open(migration: ConnectOptions['migration']): Client {
    return remoteClient(urls, { ...given, migration }, (reached) => {
      if (trust === null) return openWithSharedLogins(reached);
      return new DeferredDispatcher(async () => {
        const { secureRuntime } = await import('../tls/client.ts');
        return openWithSharedLogins(reached, await secureRuntime(trust, options));
      });
    });
  }
  function openUnrestricted(): { client: Client; close(): Promise<void> } {
    const client = open(undefined);
    return { client, close: () => client.close() };
  }
  const unrestricted = given.migration === undefined ? undefined : openUnrestricted;
  return withMigrationFolders(open(given.migration), unrestricted) as Client<S>;
}

/** Replaces the `tls` option with a `fetch` that applies it. */
function rqliteOptions(urls: readonly string[], options: ConnectOptions): RqliteOptions {
  const { tls, ...rest } = options;
  if (tls === undefined) return rest;
  const trust = resolveTls(tls);
  refuseOwnTransport(options);
  if (/(^|,)\s*rqlite:/i.test(urls.join()))
    throw badRequest('tls is set, so the URL must start with rqlites://');
  let opened: Promise<Tls> | undefined;
  function open(): Promise<Tls> {
    opened ??= import('../tls/tls.ts')
      .then(({ openTls }) => openTls(trust))
      .catch((error) => {
        opened = undefined;
        throw error;
      });
    return opened;
  }
  return { ...rest, fetch: async (url, init) => (await open()).fetch(url, init) };
}

function refuseOwnTransport(options: ConnectOptions): void {
  const own = (['webSocket', 'fetch', 'runtime'] as const).find((name) => options[name]);
  if (own === undefined) return;
  throw badRequest(
    `tls cannot be combined with a custom ${own}, whose connections it cannot verify`,
  );
}

/** Rejects options and URLs that would bypass `tls`. */
function checkTls(urls: readonly string[], options: ConnectOptions): ResolvedTls {
  const tls = resolveTls(options.tls);
  refuseOwnTransport(options);
  const plain = urls.find((url) => /^(http|ws):/i.test(url));
  if (plain === undefined || tls.allowPlain) return tls;
  throw badRequest(`tls is set, but ${withoutCredentials(plain)} is not encrypted: use https://`);
}
