/**
 * `connect` for Workers. A Worker's script bundles everything it might load, so this omits the code
 * of `db.import`.
 */

import type { Client, SharingDefinition } from '../contract.ts';
import { databaseOfUrls } from '../database-url.ts';
import type { Driver } from '../driver.ts';
import { openDispatcher, runtimeOf } from './open-dispatcher.ts';
import { ClientState } from './per-request/client-state.ts';
import { perRequestDriver } from './per-request/driver.ts';
import {
  type ConnectOptions,
  type ConnectTarget,
  checkTarget,
  clientOnDriver,
  targetDriver,
} from './remote-client.ts';
import type { ClientRuntime } from './runtime.ts';

export type { ConnectOptions } from './remote-client.ts';

/**
 * Creates a client from the URL of at least one node. In a Worker, `db.import` also needs
 * `enableImport()` from `quorlite/import`.
 */
export function connect<S extends SharingDefinition = SharingDefinition>(
  urls: string | readonly string[],
  options: ConnectOptions = {},
): Client<S> {
  const target = checkTarget(urls, options);
  return workerClient({ ...target, options: { ...options } }) as Client<S>;
}

/** A client with one connection for each request that uses it. */
export function workerClient(target: ConnectTarget, createRuntime?: () => ClientRuntime): Client {
  const { urls, options } = target;
  const state = new ClientState(options.token);
  function open(runtime: ClientRuntime): Driver {
    const shared = { seen: state, credentials: state.tokensOn(runtime) };
    const own = { ...target, options: { ...options, runtime } };
    return targetDriver(own, () => openDispatcher(own, shared));
  }
  const driver = perRequestDriver({
    traits: {
      database: databaseOfUrls(urls),
      isSticky: options.followLeader === false,
    },
    createRuntime: createRuntime ?? (() => runtimeOf(options)),
    open,
  });
  return clientOnDriver(driver, options);
}
