/**
 * Decides which tab runs a shared node: the one that holds the storage's Web Lock. The other tabs
 * load the engine and queue for the lock. When the running tab closes, the next one starts the node
 * from the same storage.
 */
import { FileError } from '../../../platform/files.ts';
import { asQuorliteError, QuorliteError } from '../../../util/error.ts';
import type { ResolvedBrowserConfig } from '../config.ts';
import { type LinkPort, portLink, refusePort } from '../links/message-link.ts';
import { TabLinks } from '../links/tab-links.ts';
import { type BrowserEngines, type HostedNode, loadEngines, runNode } from '../run-node.ts';
import { loadEncryption } from '../storage/load-encryption.ts';
import { nodeAddress, nodeLockName } from '../storage/locations.ts';
import { SiteData } from '../storage/site-data.ts';
import { withLock } from '../web-locks.ts';
import { withSameKey } from './same-key.ts';

/** Why a stopped contender can be restarted in a new worker. */
export type RestartReason =
  /**
   * The site's data was cleared, so the worker's state is invalid. The node restarts with an empty
   * database.
   */
  | 'now'
  /** The worker's script or the engine could not be downloaded. */
  | 'later';

/** No event follows `stopped`. */
export interface ContenderEvents {
  /** Another tab runs the node. */
  waiting(): void;
  /** The node runs here. */
  running(): void;
  /** The node has stopped or could not start. `error` is null after `shutdown`. */
  stopped(error: QuorliteError | null, again: RestartReason | null): void;
}

/**
 * Retry interval while another tab has the node's files open under a lock that this tab cannot see.
 */
const RETRY_MS = 1_000;
/** Time for the page to terminate this worker after the site's data was cleared. */
const TERMINATE_MS = 500;

interface Queued {
  readonly data: SiteData;
  readonly probe: OwnerProbe;
  readonly loading: Promise<BrowserEngines>;
}

/** Loads everything that the node needs from the network. Rejects with `NOT_READY` or `NOT_SUPPORTED`. */
export async function loadNode(config: ResolvedBrowserConfig): Promise<BrowserEngines> {
  const [engines] = await Promise.all([
    loadEngines(config),
    config.storage.kind !== 'memory' && loadEncryption(config.node),
  ]);
  return engines;
}

/** Queues one tab for the node's lock, and runs the node once the lock is acquired. */
export class Contender {
  /** The node, while it runs here. */
  node: HostedNode | null = null;
  readonly #config: ResolvedBrowserConfig;
  readonly #events: ContenderEvents;
  readonly #lifetime: AbortController = new AbortController();
  /** Aborts when the locks and the storage are given up without a shutdown. */
  readonly #released: AbortController = new AbortController();
  readonly #finished: Promise<void>;

  constructor(
    config: ResolvedBrowserConfig,
    events: ContenderEvents,
    loading: Promise<BrowserEngines> = loadNode(config),
  ) {
    this.#config = config;
    this.#events = events;
    this.#finished = this.#contend(loading).then(
      () => this.#events.stopped(null, null),
      (error) => this.#events.stopped(asQuorliteError(error), restartAfter(error)),
    );
  }

  /** Serves a client over `port`, or closes the port if the node does not run here. */
  serve(port: LinkPort): void {
    const { node } = this;
    if (node === null) refusePort(port);
    else portLink(port, { accepted: true, listen: (link) => node.accept(link, 'this tab') });
  }

  async shutdown(): Promise<void> {
    this.#lifetime.abort();
    await this.node?.shutdown();
    await this.#finished;
  }

  /** Gives up the storage, the node and the locks without waiting for anything, as if the tab had closed. */
  abandon(): void {
    this.#lifetime.abort();
    this.#released.abort();
    this.node?.abandon();
    this.node = null;
  }

  /** Resolves after `shutdown`. Rejects if the node fails. */
  async #contend(loading: Promise<BrowserEngines>): Promise<void> {
    const { storage } = this.#config;
    const { locks } = globalThis.navigator ?? {};
    // A failure is handled where the promise is awaited.
    loading.catch(() => {});
    // Memory storage is not shared. Without Web Locks, only the storage's own locking applies.
    if (locks === undefined || storage.kind === 'memory') return this.#run(await loading);
    // Opened before the lock is requested, so that any later clearing is detected.
    const released = this.#released.signal;
    const data = await SiteData.open(released);
    const probe = new OwnerProbe(nodeAddress(storage));
    const cleared = data.cleared.then(() => {
      throw new DataCleared();
    });
    released.addEventListener('abort', () => probe.close());
    try {
      const queue = (): Promise<void> => this.#queue({ data, probe, loading });
      await Promise.race([withSameKey(locks, this.#config, released, queue), cleared]);
    } catch (error) {
      if (!mayBeStorageError(error) || !(await data.isCleared())) {
        if ((error as Error).name !== 'AbortError') throw error;
        this.abandon();
        throw new QuorliteError('STORAGE_FAILED', "the node's Web Lock was taken away", {
          outcome: 'unknown',
          hint: 'reload the page; no acknowledged write is lost',
        });
      }
      this.#lifetime.abort();
      // Let the page terminate the worker first. Chromium blocks for almost a minute when a cleared
      // file is closed.
      setTimeout(() => this.node?.shutdown().catch(() => {}), TERMINATE_MS);
      throw new DataCleared();
    } finally {
      probe.close();
      data.close();
    }
  }

  async #queue(queued: Queued): Promise<void> {
    const name = nodeLockName(this.#config.storage);
    const run = (): Promise<void> => this.#runWhenFree(queued);
    const released = this.#released.signal;
    const isTaken = await withLock(name, { ifAvailable: true }, released, async (lock) =>
      lock === null ? true : run(),
    );
    if (!isTaken) return;
    // The tab with the lock may still be downloading the engine, which takes about as long as it does here.
    await Promise.race([queued.probe.ask(), queued.loading.catch(() => {})]);
    this.#events.waiting();
    // A tab that cannot load the engine must not take over.
    await queued.loading;
    const { signal } = this.#lifetime;
    try {
      await withLock(name, { signal }, released, run);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /**
   * Runs the node once no other tab has its files open, including tabs whose locks are not visible
   * here.
   */
  async #runWhenFree({ data, probe, loading }: Queued): Promise<void> {
    void probe.ask();
    const engines = await loading;
    // A lock from before the clearing says nothing about which tab has the new files.
    if (await data.isCleared()) throw new DataCleared();
    while (!this.#lifetime.signal.aborted) {
      try {
        if (!probe.runsElsewhere) return await this.#run(engines, probe, data);
      } catch (error) {
        if (!isLocked(error)) throw error;
      }
      this.#events.waiting();
      void probe.ask();
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  async #run(engines: BrowserEngines, probe?: OwnerProbe, data?: SiteData): Promise<void> {
    if (this.#lifetime.signal.aborted) return;
    const released = this.#released.signal;
    const node = await runNode(this.#config, engines, released);
    if (released.aborted) return node.abandon();
    this.node = node;
    probe?.runs();
    const tabs = new TabLinks();
    released.addEventListener('abort', () => tabs.close());
    tabs.listen(
      nodeAddress(this.#config.storage),
      (link, remote) => node.accept(link, remote),
      // Another tab may notice a clearing first. Its new client would stay bound to this cluster.
      data && (() => data.isCleared()),
    );
    if (this.#lifetime.signal.aborted) void node.shutdown();
    else this.#events.running();
    const error = await node.stopped;
    if (released.aborted) return;
    // A shutdown would block on cleared files, so `#contend` must handle that case.
    if (error !== null && (await data?.isCleared())) {
      tabs.close();
      throw new DataCleared();
    }
    if (error !== null) await node.shutdown().catch(() => {});
    this.node = null;
    tabs.close();
    if (error !== null) throw error;
  }
}

class DataCleared extends QuorliteError {
  constructor() {
    super('STORAGE_FAILED', "the site's data was cleared, including the database", {
      outcome: 'unknown',
      hint: 'reload the page: the node starts with an empty database',
    });
  }
}

function restartAfter(error: unknown): RestartReason | null {
  if (error instanceof DataCleared) return 'now';
  return error instanceof QuorliteError && error.code === 'NOT_READY' ? 'later' : null;
}

/** Whether cleared site data could have caused the error. */
function mayBeStorageError(error: unknown): boolean {
  if (!(error instanceof QuorliteError)) return true;
  return error.code === 'STORAGE_FAILED' || error.code === 'CORRUPT';
}

/** Whether another page or worker has the files open. */
function isLocked(error: unknown): boolean {
  const { cause } = error as Error;
  return cause instanceof FileError && cause.kind === 'locked';
}

type ProbeMessage =
  /** A tab is about to run the node at this address. */
  | { readonly kind: 'asks'; readonly address: string }
  /** The response of the tab that already runs it. */
  | { readonly kind: 'runs'; readonly address: string };

const CHANNEL = 'quorlite:seats';

/**
 * Asks other tabs whether one of them runs the node. Web Locks alone are not enough, because tabs
 * that started before the site's data was cleared do not see the locks of later tabs.
 */
class OwnerProbe {
  /** Whether another tab has responded since the last `ask`. */
  runsElsewhere = false;
  readonly #address: string;
  readonly #channel: BroadcastChannel = new BroadcastChannel(CHANNEL);
  #runsHere = false;
  #onResponse: () => void = () => {};

  constructor(address: string) {
    this.#address = address;
    this.#channel.onmessage = ({ data }: MessageEvent<ProbeMessage>) => {
      if (data.address !== address) return;
      if (data.kind === 'runs') {
        this.runsElsewhere = true;
        this.#onResponse();
      } else if (this.#runsHere) this.#post('runs');
    };
  }

  /** Resolves when another tab responds, which may be never. */
  ask(): Promise<void> {
    this.runsElsewhere = false;
    this.#post('asks');
    return new Promise((resolve) => (this.#onResponse = resolve));
  }

  /** Responds to earlier probes, and from now on to each one. */
  runs(): void {
    this.#runsHere = true;
    this.#post('runs');
  }

  close(): void {
    this.#channel.close();
  }

  #post(kind: ProbeMessage['kind']): void {
    this.#channel.postMessage({ kind, address: this.#address } satisfies ProbeMessage);
  }
}
