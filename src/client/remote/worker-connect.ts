/**
 * `connect` for Workers. A Worker's script bundles everything it might load, so this omits the code
 * of `db.import`.
 */
import type { SharingDefinition } from '../../wire/sharing/definition.ts';
import type { Client } from '../contract.ts';
import { share } from '../sharing/share.ts';
import { openDispatcher } from './open-dispatcher.ts';
import { type ConnectOptions, remoteClient } from './remote-client.ts';

export type { ConnectOptions } from './remote-client.ts';

/**
 * Creates a client from the URL of at least one node. In a Worker, `db.import` also needs
 * `enableImport()` from `quorlite/import`.
 */
export function connect<S extends SharingDefinition = SharingDefinition>(
  urls: string | readonly string[],
  options: ConnectOptions = {},
): Client<S> {
  return remoteClient(urls, options, share, openDispatcher) as Client<S>;
}
