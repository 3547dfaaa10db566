/** Loaded in offline mode: the clients of a tab, over a connection that outlives changes of its node. */
import type { Driver } from '../../../client/driver.ts';
import { provideImporter } from '../../../client/importer.ts';
import { remoteDriver } from '../../../client/remote/remote-client.ts';
import { dispatcherOn } from '../../../client/remote/runtime-dispatcher.ts';
import type { BrowserNodeConfig } from '../../../runtime/browser/config.ts';
import { NODE_URL, type Tab } from '../../../runtime/browser/tabs/tab.ts';
import { QuorliteError } from '../../../util/error.ts';
import { openOfflineClients } from '../offline/client.ts';
import type { OfflineNode } from '../offline/contract.ts';
import { CALL_PREFIX, READ_PREFIX } from '../offline/protocol.ts';

/** Workers have no `persist`. */
interface PageStorage {
  persist?(): Promise<boolean>;
  persisted?(): Promise<boolean>;
}

/** Rejects with `NOT_READY` if another tab runs the node without `offline`, or with another value of `shared`. */
export async function openTabClients(tab: Tab, config: BrowserNodeConfig): Promise<OfflineNode> {
  const isDurable = config.storage?.kind !== 'memory';
  const noOutbox = new QuorliteError(
    'NOT_READY',
    'another tab runs this node without offline mode',
    {
      hint: 'close or reload the other tabs: all tabs that share a storage must pass offline: true',
    },
  );

  /**
   * A driver is bound to the first cluster that it sees, but the outbox must stay reachable when the cluster changes. The
   * driver then closes each link, and its calls would retry until their timeout, so it is replaced at the first close.
   */
  function open(): Driver {
    const { timers, entropy, keepsTimers } = tab;
    const dial: Tab['dial'] = (url, events) => {
      const link = tab.dial(url, events);
      return {
        isLocal: true,
        get bufferedBytes() {
          return link.bufferedBytes;
        },
        send: (bytes) => link.send(bytes),
        close(reason) {
          link.close(reason);
          if (reason !== 'CLUSTER_MISMATCH' || driver !== current) return;
          current = open();
          queueMicrotask(() => void driver.close());
        },
      };
    };
    const runtime = { timers, entropy, keepsTimers, dial, monotonicMs: () => tab.monotonicMs() };
    const driver = remoteDriver(NODE_URL, { ...tab.connectOptions, runtime }, (target) =>
      dispatcherOn(runtime, target),
    );
    return driver;
  }

  let current = open();
  let hasResponded = false;
  const delegating = Object.fromEntries(
    Object.keys(current).map((name) => [
      name,
      (...args: unknown[]) =>
        (current[name as keyof Driver] as (...args: unknown[]) => unknown)(...args),
    ]),
  ) as object as Driver;

  const query: Driver['query'] = (read, limits, done) => {
    const used = current;
    used.query(read, limits, (error, result) => {
      hasResponded ||= error === null;
      const isOffline = read.sql.startsWith(CALL_PREFIX);
      const isRequest = isOffline && !read.sql.startsWith(READ_PREFIX);
      if (error && used !== current && isOffline) query(read, limits, done);
      // A node without an outbox does not know the request.
      else if (error?.code === 'BAD_REQUEST' && isRequest && !tab.isRunning) done(noOutbox, null);
      else done(error, result);
    });
  };

  provideImporter(() => import('../../import-export/import/import.ts'));
  const storage: PageStorage | undefined = isDurable ? globalThis.navigator?.storage : undefined;
  const ask = async (method: keyof PageStorage): Promise<boolean> =>
    (await storage?.[method]?.().catch(() => false)) === true;
  let request: Promise<boolean> | undefined;
  const node = await openOfflineClients(
    { ...delegating, query },
    {
      wallMs: () => Date.now(),
      soon: (callback) => setTimeout(callback, 0),
      acceptsPartial: config.shared === 'partial',
      listenerFailed: (error) => globalThis.console.error(error),
      persistent: await ask('persisted'),
      // Some browsers ask the user, so there is one request. Another tab or the application may succeed later.
      persist: async () => (await (request ??= ask('persist'))) || ask('persisted'),
    },
  );
  const { lastError, shared } = node.sync.status();
  const isShared = shared !== undefined;
  const isOtherKind = hasResponded && isShared !== Boolean(config.shared);
  if (lastError !== noOutbox && !isOtherKind) return node;
  await node.client.close();
  if (!isOtherKind) throw noOutbox;
  const message = `another tab runs this node ${isShared ? 'with' : 'without'} shared: true`;
  throw new QuorliteError('NOT_READY', message, { hint: 'give each of them its own storage' });
}
