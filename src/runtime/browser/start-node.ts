/**
 * `startNode` in a browser. The node runs in a dedicated worker, and tabs that use the same storage
 * share it.
 */
/// <reference lib="esnext.disposable" preserve="true" />
import type { Client, SharingDefinition } from '../../client/contract.ts';
import { refuseUndefinedKey } from '../../config/encryption.ts';
import type { OfflineNode } from '../../features/devices/offline/contract.ts';
import type { OnApplied } from '../../node/contract.ts';
import { parseWatchedTables } from '../../node/observers/on-applied.ts';
import type { Observing } from '../../observer/observing.ts';
import { QuorliteError } from '../../util/error.ts';
import type { BrowserNodeConfig } from './config.ts';
import { withStorage } from './storage/default-storage.ts';
import { SiteData } from './storage/site-data.ts';
import { subscribeApplied } from './tabs/applied-channel.ts';
import { type HostEvents, hostInWorker, isPage } from './tabs/host-in-worker.ts';
import type { Retained } from './tabs/host-inline.ts';
import { Standby } from './tabs/standby.ts';
import { type StartHost, Supervisor } from './tabs/supervisor.ts';
import { Tab } from './tabs/tab.ts';
import type { DatabaseHash } from './tabs/worker-messages.ts';

/** A node in a browser, as returned by `startNode`. Tabs that use the same storage share one node. */
export interface BrowserNode<S extends SharingDefinition = SharingDefinition> {
  /** The node's ID in `nodes`; 0 for an observer. */
  readonly id: number;
  /** A client of the node, in whichever tab it runs. Calls in progress survive the closing or freezing of that tab. */
  readonly client: Client<S>;
  /** Whether this tab runs the node. If false, another tab runs it, and this tab can take over when that one closes. */
  readonly runsHere: boolean;
  /**
   * Calls `listener` after the node has applied writes, from any tab. With `tables`, the listener is called only if one
   * of those tables may have changed. It is also called once initially, after another tab has taken over the node, and
   * when this web page resumes after it was frozen or cached.
   *
   * Returns a function that removes the listener. Throws `BAD_REQUEST` for invalid arguments.
   *
   * @example
   * const stop = node.onApplied(() => show(), ['notes']);
   */
  readonly onApplied: OnApplied;
  /** For an observer (read replica), an object with the same `onApplied`. Null if the node is a cluster member. */
  readonly observing: Pick<Observing, 'onApplied'> | null;
  /** Returns a hash of the whole database. Rejects with `NOT_READY` if another tab runs the node. */
  databaseHash(): Promise<DatabaseHash>;
  /**
   * Resolves when this tab is detached from the node, and never rejects. The value is null after `shutdown`, or the
   * error if the node failed.
   */
  readonly stopped: Promise<QuorliteError | null>;
  /**
   * Detaches this tab from the node. If this tab runs the node, it transfers leadership, flushes and closes the
   * storage, and another tab can take over. It is safe to call more than once.
   */
  shutdown(): Promise<void>;
  /** Calls `shutdown`, for `await using node = await startNode()`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a node in the browser, or attaches to it if another tab of this origin already runs a node on the same
 * storage. Resolves when the node is running in either tab.
 *
 * Rejects with `CONFIG_INVALID`, `CORRUPT`, `ENCRYPTION_KEY`, `STORAGE_FAILED` or `NOT_SUPPORTED`, or with `NOT_READY`
 * if a script or `.wasm` file cannot be loaded. For the worker's first script, that code is `STORAGE_FAILED`.
 * With `observe`, it rejects with `FORBIDDEN` while a tab with another user or other URLs has the storage, and with
 * `UNAUTHENTICATED` if it needs the option `user` because the `token` function fails.
 *
 * @example
 * const node = await startNode();
 * await node.client.execute('CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, text TEXT)');
 */
export function startNode<S extends SharingDefinition = SharingDefinition>(
  config: BrowserNodeConfig & { readonly offline: true },
): Promise<OfflineNode<S> & BrowserNode<S>>;
/** Starts a node whose writes are acknowledged by a majority of its cluster. */
export function startNode<S extends SharingDefinition = SharingDefinition>(
  config?: BrowserNodeConfig,
): Promise<BrowserNode<S>>;
export async function startNode(config: BrowserNodeConfig = {}): Promise<BrowserNode> {
  const isDurable = config.storage?.kind !== 'memory';
  if (isDurable) refuseUndefinedKey(config);
  const inWorker = config.inWorker ?? isPage();
  // The download runs while the node starts.
  const offlineCode = config.offline
    ? import('../../features/devices/browser/offline-driver.ts')
    : null;
  const userCode = config.observe ? import('./tabs/same-user.ts') : null;
  let started: () => void = () => {};
  let failed: (error: QuorliteError) => void = () => {};
  const begun = new Promise<void>((resolve, reject) => {
    started = resolve;
    failed = reject;
  });
  let settle: (error: QuorliteError | null) => void = () => {};
  const stopped = new Promise<QuorliteError | null>((resolve) => {
    settle = resolve;
  });
  const canFreeze = isPage() && 'onfreeze' in Reflect.get(globalThis, 'document');
  const standby = inWorker && isDurable && canFreeze ? new Standby() : undefined;
  const retained: Retained = {};
  let hostConfig: BrowserNodeConfig | undefined;
  async function prepare(ended: AbortSignal): Promise<StartHost> {
    const isFirst = hostConfig === undefined;
    let complete = hostConfig ?? (await withStorage(config, inWorker));
    if (userCode) complete = await (await userCode).withSameUser(complete, tab, ended);
    // A page that resumes keeps its storage and its user.
    hostConfig = complete;
    if (isFirst && inWorker && isDurable) void checkSiteData(host, canFreeze);
    return inWorker ? workerStarter(complete, standby) : inlineStarter(complete, retained);
  }
  const host = new Supervisor(prepare, {
    resolved: (about) => tab.setNode(about),
    waiting() {
      tab.follow();
      started();
    },
    running() {
      tab.takeOver();
      started();
    },
    reset: () => tab.reset(),
    suspended: () => tab.detach(),
    stopped(error) {
      failed(error ?? new QuorliteError('SHUTTING_DOWN', 'the node was stopped during startup'));
      standby?.clear();
      tab.close();
      settle(error);
    },
  });
  const tab = new Tab(host);
  let offline: OfflineNode | undefined;
  try {
    host.begin(isDurable, () => standby?.canReplace ?? true);
    const [code] = await Promise.all([offlineCode, userCode, begun]);
    offline = await code?.openTabClients(tab, config);
  } catch (error) {
    host.shutdown();
    tab.close();
    settle(null);
    throw error;
  }
  const client = offline?.client ?? followingClient(() => tab.client);
  void stopped.then(() => offline?.client.close());
  const shutdown = async (): Promise<void> => {
    await client.close();
    host.shutdown();
    await stopped;
  };
  const onApplied: OnApplied = (listener, tables) => {
    const stop = subscribeApplied(
      tab.about.address,
      listener,
      parseWatchedTables(listener, tables),
    );
    void stopped.then(stop);
    return stop;
  };
  return {
    ...offline,
    id: tab.about.id,
    client,
    get runsHere() {
      return tab.isRunning;
    },
    onApplied,
    observing: config.observe ? { onApplied } : null,
    databaseHash: () => host.databaseHash(),
    stopped,
    shutdown,
    [Symbol.asyncDispose]: shutdown,
  };
}

function workerStarter(config: BrowserNodeConfig, standby: Standby | undefined): StartHost {
  return (events) => hostInWorker(config, config.links ? withoutReset(events) : events, standby);
}

/**
 * The import is dynamic so that a page whose node runs in a worker does not load the node's code.
 */
async function inlineStarter(config: BrowserNodeConfig, retained: Retained): Promise<StartHost> {
  const { hostInline } = await import('./tabs/host-inline.ts');
  return (events) => hostInline(config, events, retained);
}

/**
 * A node with a custom transport does not restart after the site's data was cleared.
 */
function withoutReset(events: HostEvents): HostEvents {
  return {
    ...events,
    stopped: (error, again) => events.stopped(error, again === 'now' ? null : again),
  };
}

/** A client that, like its database handles, survives a restart of the node. */
function followingClient(root: () => Client): Client {
  function database(name: string): Client {
    let parent = root();
    let handle = parent.database(name);
    let isClosed = false;
    function current(): Client {
      if (!isClosed && parent !== root()) {
        parent = root();
        handle = parent.database(name);
      }
      return handle;
    }
    function close(): Promise<void> {
      isClosed = true;
      return handle.close();
    }
    return { ...delegateTo(current), database, close };
  }
  return { ...delegateTo(root), database };
}

/**
 * Returns an object shaped like `current()` whose methods delegate to the value of `current()` at
 * each call. The client thus survives a restart of the node.
 */
function delegateTo<T extends object>(current: () => T): T {
  const names = Object.keys(current()) as (keyof T)[];
  const members = names.map((name) => {
    const member = current()[name];
    if (typeof member !== 'function') return [name, delegateTo(() => current()[name] as object)];
    return [
      name,
      (...args: unknown[]) => (current()[name] as (...args: unknown[]) => unknown)(...args),
    ];
  });
  return Object.fromEntries(members) as T;
}

/** Runs while the worker is loading. Chromium stalls if new files are used while those from before a clearing are open. */
async function checkSiteData(host: Supervisor, isChromium: boolean): Promise<void> {
  if (await SiteData.isReloadAfterClearing()) host.postponeStart();
  // In WebKit, a page that is cached during this write would block the database. A worker is terminated instead.
  else if (isChromium) await SiteData.prepare();
}
