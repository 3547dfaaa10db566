/** Loaded in offline mode: the clients of a tab, over a connection that outlives changes of its node. */
import type { Driver } from '../../../client/driver.ts';
import { provideImporter } from '../../../client/importer.ts';
import { openDispatcher } from '../../../client/remote/open-dispatcher.ts';
import { remoteDriver } from '../../../client/remote/remote-client.ts';
import { openOfflineClients } from '../../../offline/client.ts';
import type { OfflineNode } from '../../../offline/contract.ts';
import { CALL_PREFIX } from '../../../offline/protocol.ts';
import { NODE_URL, type Tab } from './tab.ts';

/** Workers have no `persist`. */
interface PageStorage {
  persist?(): Promise<boolean>;
}

export function openTabClients(tab: Tab): Promise<OfflineNode> {
  const open = (): Driver => remoteDriver(NODE_URL, tab.connectOptions, openDispatcher);
  let current = open();
  const delegating = Object.fromEntries(
    Object.keys(current).map((name) => [
      name,
      (...args: unknown[]) =>
        (current[name as keyof Driver] as (...args: unknown[]) => unknown)(...args),
    ]),
  ) as object as Driver;

  /** A driver is bound to the first cluster that it sees, but the outbox must stay reachable when the cluster changes. */
  const query: Driver['query'] = (read, limits, done) => {
    const used = current;
    used.query(read, limits, (error, result) => {
      if (error?.code === 'CLUSTER_MISMATCH' && used === current) {
        current = open();
        void used.close();
      }
      if (error && used !== current && read.sql.startsWith(CALL_PREFIX)) query(read, limits, done);
      else done(error, result);
    });
  };

  provideImporter(() => import('../../../import/import.ts'));
  let hasAsked = false;
  return openOfflineClients(
    { ...delegating, query },
    {
      wallMs: () => Date.now(),
      listenerFailed: (error) => globalThis.console.error(error),
      queued() {
        // Without it, the browser may evict the outbox when the disk is full.
        if (!hasAsked)
          void (globalThis.navigator?.storage as PageStorage | undefined)
            ?.persist?.()
            .catch(() => {});
        hasAsked = true;
      },
    },
  );
}
