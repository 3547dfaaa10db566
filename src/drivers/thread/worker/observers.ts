/** A host that is a client of the cluster, with an observer of each open database. The observers share one page cache. */
import { join } from 'node:path';
import { createFrames } from '../../../../wasm/page-store/cached/frames.ts';
import type { Client } from '../../../client/contract.ts';
import { resolveLimits } from '../../../config/limits.ts';
import type { NodeConfig } from '../../../config/node-config.ts';
import { resolveTls } from '../../../config/tls.ts';
import { applyThreadOver } from '../../../node/replica/apply-thread.ts';
import type { ObserverOptions, ObserverService } from '../../../observer/contract.ts';
import { observerRuntime } from '../../../observer/runtime.ts';
import { openObserver } from '../../../observer/service.ts';
import type { Logger } from '../../../platform/logger.ts';
import { nodeCipher } from '../../../runtime/servers/cipher.ts';
import { connect } from '../../../runtime/servers/connect.ts';
import { loadEngine } from '../../../runtime/servers/engine.ts';
import { openNodeFolder } from '../../../runtime/servers/files.ts';
import { findWebSocket } from '../../../runtime/servers/find-websocket.ts';
import { defaultPageCacheBytes } from '../../../runtime/servers/page-cache-size.ts';
import { createNodePlatform } from '../../../runtime/servers/platform.ts';
import { openNodeThreads, withScratch } from '../../../runtime/servers/reader-threads.ts';
import { speedUpBytes } from '../../../runtime/servers/storage.ts';
import { processMemory } from '../../../runtime/servers/system.ts';
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import { ephemeralFolder } from '../../../storage/encryption/folder.ts';
import { createIdentityStore } from '../../../storage/identity.ts';
import { createMemoryFolder } from '../../../storage/memory-folder.ts';
import { openFileBacking } from '../../../storage/page-backing/file.ts';
import { amendError, QuorliteError } from '../../../util/error.ts';
import { MAIN } from '../../../wire/databases.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { type Origin, parseOrigin } from '../../../wire/position.ts';
import { openSeed } from '../../mirror/seed.ts';
import { shortClusterId } from '../../mirror/stamp.ts';
import { type Credentials, keysOf } from './environment.ts';
import type { Host, LocalReplica } from './host.ts';
import { ReplicaDirectory, removeQuietly } from './replica-directory.ts';

/** An observer runs for this long after its last connection has closed, unless more than `MAX_IDLE` are waiting. */
const IDLE_MS = 30_000;
const MAX_IDLE = 16;
/** An application may run many processes, so the default page cache is smaller than a node's. */
const MAX_CACHE_BYTES = 256 * 1024 * 1024;
/** Nothing reads the checkpoints after a restart. They only shorten a resynchronization. */
const CHECKPOINT = { bytes: 64 * 1024 * 1024, ms: 600_000 };
const POLL_MS = 20;

export interface ObserversOptions extends Credentials, Pick<Host, 'isShared' | 'exportArguments'> {
  readonly urls: readonly string[];
  readonly config: NodeConfig;
  readonly logger: Logger;
  readonly timeoutMs: number;
}

/** What all observers of a host have in common. */
type Common = Omit<ObserverOptions, 'urls' | 'storage' | 'logger'> & {
  readonly directory: ReplicaDirectory;
  readonly isEncrypted: boolean;
  readonly pageCache: ReturnType<typeof createFrames>;
};

export class Observers implements Host {
  readonly client: Client;
  readonly isShared: boolean;
  readonly exportArguments: readonly string[];
  readonly #options: ObserversOptions;
  readonly #all = new Map<string, Observed>();
  /** Oldest first. */
  readonly #idle = new Map<Observed, NodeJS.Timeout>();
  #common: Promise<Common> | null = null;
  #opened = 0;

  constructor(options: ObserversOptions) {
    const { urls, token, tls, timeoutMs } = options;
    this.#options = options;
    this.client = connect(urls, { token, tls, timeoutMs, agent: 'quorlite driver' });
    this.isShared = options.isShared;
    this.exportArguments = options.exportArguments;
  }

  async openReplica(name: string, mirror?: string): Promise<LocalReplica> {
    this.#common ??= prepare(this.#options).catch((error) => {
      this.#common = null;
      throw error;
    });
    const common = await this.#common;
    const hashPage = common.engine.pageHash;
    const needsSeed = !this.#all.get(name)?.isRunning && mirror !== undefined && hashPage;
    const seed = needsSeed ? await openSeed(mirror, hashPage) : undefined;
    let observed = this.#all.get(name);
    if (observed === undefined || !observed.isRunning) {
      const path = join(common.directory.path, `${++this.#opened}`);
      const onRelease = (): void => this.#release(observed!);
      observed = new Observed(
        name,
        this.client.database(name),
        onRelease,
        path,
        { ...common, seed },
        this.#options,
      );
      this.#all.set(name, observed);
    }
    observed.users++;
    clearTimeout(this.#idle.get(observed));
    this.#idle.delete(observed);
    try {
      await observed.ready(this.#options.timeoutMs);
    } catch (error) {
      if (--observed.users === 0) void this.#stop(observed);
      throw error;
    } finally {
      seed?.close();
    }
    return observed;
  }

  #release(observed: Observed): void {
    if (--observed.users > 0) return;
    this.#idle.set(
      observed,
      setTimeout(() => this.#stop(observed), IDLE_MS),
    );
    if (this.#idle.size > MAX_IDLE) void this.#stop(this.#idle.keys().next().value!);
  }

  #stop(observed: Observed): Promise<void> {
    clearTimeout(this.#idle.get(observed));
    this.#idle.delete(observed);
    if (this.#all.get(observed.name) === observed) this.#all.delete(observed.name);
    return observed.close();
  }

  async close(): Promise<void> {
    const stopping = [...this.#all.values()].map((observed) => this.#stop(observed));
    await Promise.all([this.client.close(), ...stopping]);
    (await this.#common)?.directory.remove();
  }
}

async function prepare({ config, token, tls }: ObserversOptions): Promise<Common> {
  speedUpBytes();
  const platform = createNodePlatform();
  const runtime = observerRuntime(platform, findWebSocket());
  const secure =
    tls &&
    (await (await import('../../../runtime/tls/client.ts')).secureRuntime(resolveTls(tls), {}));
  const pageCacheBytes =
    config.limits?.['pageCacheBytes'] ??
    Math.min(defaultPageCacheBytes(processMemory()), MAX_CACHE_BYTES);
  const engine = await loadEngine(config.engine ?? 'sqlite');
  const extraEngines = await Promise.all((config.extraEngines ?? []).map(loadEngine));
  const threads = await openNodeThreads();
  const keys = keysOf(config);
  const directory = new ReplicaDirectory();
  return {
    directory,
    isEncrypted: keys.encryptionKey !== null,
    pageCache: createFrames(pageCacheBytes),
    token: token ?? null,
    platform,
    runtime: { ...runtime, dial: (secure || runtime).dial },
    engine,
    extraEngines,
    limits: { ...resolveLimits(config.limits), pageCacheBytes },
    checkpoint: CHECKPOINT,
    storesWrites: false,
    wakeMs: 0,
    openApplyThread: applyThreadOver(
      withScratch(threads, { ...keys, storage: 'file', dataDir: directory.path }),
    ),
  };
}

class Observed implements LocalReplica {
  readonly name: string;
  readonly client: Client;
  readonly release: () => void;
  readonly lease = null;
  readonly pageCacheBytes: number;
  users = 0;
  readonly #path: string;
  readonly #service: ObserverService;
  readonly #inside: ObserverService['internals'];
  #closing: Promise<void> | null = null;
  #isClosed = false;

  constructor(
    name: string,
    client: Client,
    release: () => void,
    path: string,
    common: Common,
    { urls, logger }: ObserversOptions,
  ) {
    this.name = name;
    this.client = client;
    this.release = release;
    this.pageCacheBytes = common.limits.pageCacheBytes;
    this.#path = path;
    const raw = openNodeFolder(path, { isScratch: true });
    // Nothing reads it after a restart, so its key need not be stored.
    const options = { cipher: nodeCipher, entropy: common.platform.entropy };
    const folder = common.isEncrypted ? ephemeralFolder(raw, options) : raw;
    const logAt =
      (level: keyof Logger): Logger['info'] =>
      (message, fields) =>
        this.#isClosed || logger[level](message, { database: name, ...fields });
    this.#service = openObserver({
      ...common,
      urls: urls.map((url) => (name === MAIN ? url : `${url}/databases/${name}`)),
      // Every observer would warn of each failover. A lasting problem fails the application's call.
      logger: {
        debug: logAt('debug'),
        info: logAt('info'),
        warn: logAt('info'),
        // A file that is deleted and created again has a new database.
        error: (message, fields) =>
          logAt(message.includes('belongs to another database') ? 'info' : 'error')(
            message,
            fields,
          ),
      },
      storage: {
        folder,
        identity: createIdentityStore(createMemoryFolder({ crashable: false })),
        snapshots: createSnapshotStore({ folder }),
        openPages: () => openFileBacking(folder),
        pageCache: common.pageCache,
      },
    });
    this.#inside = this.#service.internals;
  }

  get isRunning(): boolean {
    return this.#service.live().ok;
  }

  get store(): object | null {
    return this.#isClosed ? null : this.#inside.machine;
  }

  machine(): ReturnType<LocalReplica['machine']> {
    if (this.#inside.connectionError?.code === 'MOVED') throw this.#inside.connectionError;
    if (this.#isClosed || !this.#inside.hasData)
      throw new QuorliteError('NOT_READY', `the local copy of ${this.name} is not available`);
    return this.#inside.machine;
  }

  origin(): Origin {
    this.machine();
    const { cluster, database } = parseOrigin(this.#inside.cluster);
    return { cluster: shortClusterId(cluster), database };
  }

  /** Waits for as long as the download progresses. An observer retries a refusal forever, so that is checked here. */
  ready(timeoutMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    return new Promise<void>((resolve, reject) => {
      const leave = this.#service.ready(
        timeoutMs,
        (error) => (error ? reject(error) : resolve()),
        true,
      );
      timer = setInterval(() => {
        const error = this.#inside.connectionError;
        if (error?.code !== 'FORBIDDEN' && error?.code !== 'UNAUTHENTICATED') return;
        leave();
        const hint = `a driver's token needs the right pages, or at least observe, on the database ${this.name}`;
        reject(amendError(error, { hint }));
      }, POLL_MS);
    }).finally(() => clearInterval(timer));
  }

  async whenFresh(index: LogIndex | null, timeoutMs: number): Promise<void> {
    const limits = { timeoutMs, waitForLongWrites: true };
    const minIndex =
      index ??
      (await this.client.queryRaw('SELECT 1', [], { ...limits, consistency: 'linearizable' }))
        .index;
    if (this.#inside.hasData && this.#inside.machine.applied.index >= minIndex) return;
    await new Promise<void>((resolve, reject) => {
      this.#service.whenFresh({ ...limits, consistency: 'session', minIndex }, (error) =>
        error ? reject(error) : resolve(),
      );
    });
  }

  close(): Promise<void> {
    this.#closing ??= new Promise<void>((resolve) => {
      this.#isClosed = true;
      // An observer that has failed takes no last checkpoint.
      this.#inside.fail(new Error('its database was closed'));
      this.#service.shutdown(() => resolve());
    }).then(() => removeQuietly(this.#path));
    return this.#closing;
  }
}
