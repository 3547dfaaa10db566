/** A host that is a client of the cluster, with an observer of each open database. The observers share one page cache. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createFrames } from '../../../../../wasm/page-store/cached/frames.ts';
import type { Client } from '../../../../client/contract.ts';
import type { ClientRuntime } from '../../../../client/remote/runtime.ts';
import { resolveLimits } from '../../../../config/limits.ts';
import type { NodeConfig } from '../../../../config/node-config.ts';
import { resolveTls } from '../../../../config/tls.ts';
import { applyThreadOver } from '../../../../node/replica/apply-thread.ts';
import type {
  ObserverOptions,
  ObserverService,
  ObserverStorage,
} from '../../../../observer/contract.ts';
import { observerRuntime } from '../../../../observer/runtime.ts';
import { openObserver } from '../../../../observer/service.ts';
import type { Logger } from '../../../../platform/logger.ts';
import { allClosed } from '../../../../runtime/servers/closing.ts';
import { connect } from '../../../../runtime/servers/connect.ts';
import { type Credentials, keysOf } from '../../../../runtime/servers/credentials.ts';
import { loadEngines } from '../../../../runtime/servers/engine.ts';
import { findWebSocket } from '../../../../runtime/servers/find-websocket.ts';
import { defaultPageCacheBytes } from '../../../../runtime/servers/page-cache-size.ts';
import { createNodePlatform } from '../../../../runtime/servers/platform.ts';
import { openNodeThreads, withScratch } from '../../../../runtime/servers/reader-threads.ts';
import { speedUpBytes } from '../../../../runtime/servers/storage.ts';
import { processMemory } from '../../../../runtime/servers/system.ts';
import { createSnapshotStore } from '../../../../storage/checkpoint/snapshot-store.ts';
import type { CheckpointMeta } from '../../../../storage/contract.ts';
import type { DataKeys } from '../../../../storage/encryption/keyring.ts';
import { createMemoryIdentityStore } from '../../../../storage/identity.ts';
import { openFileBacking } from '../../../../storage/page-backing/file.ts';
import { amendError, type ErrorCode, QuorliteError } from '../../../../util/error.ts';
import { MAIN } from '../../../../wire/databases.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import { type Origin, parseOrigin } from '../../../../wire/position.ts';
import { copyKeys } from '../../mirror/encrypted-copy.ts';
import {
  hasSavedReplica,
  MIN_SAVED_PAGES,
  openReplicaFolder,
  type ReplicaFolder,
  type Restored,
  SavedReplica,
} from '../../mirror/saved-replica.ts';
import { openSeed } from '../../mirror/seed.ts';
import { shortClusterId } from '../../mirror/stamp.ts';
import type { Host, LocalReplica } from './host.ts';
import { ReplicaDirectory, removeQuietly } from './replica-directory.ts';
import { withRetries } from './retry.ts';

/** An observer runs for this long after its last connection has closed, unless more than `MAX_IDLE` are waiting. */
const IDLE_MS = 30_000;
const MAX_IDLE = 16;
/** An application may run many processes, so the default page cache is smaller than a node's. */
const MAX_CACHE_BYTES = 256 * 1024 * 1024;
/** Checkpoints only shorten a resynchronization, or the start after a crash. */
const CHECKPOINT = { bytes: 64 * 1024 * 1024, ms: 600_000 };
const POLL_MS = 20;
/** How often new checkpoints are saved beside their mirrors. */
const SAVE_MS = 1000;
const LOCAL_FAILURES: readonly ErrorCode[] = [
  'STORAGE_FAILED',
  'CORRUPT',
  'CONFIG_INVALID',
  'ENGINE_MISMATCH',
];

export interface ObserversOptions extends Credentials, Pick<Host, 'isShared' | 'exportArguments'> {
  readonly urls: readonly string[];
  /** Given for the owner of the data directory. It applies `tls` itself. */
  readonly runtime?: ClientRuntime | undefined;
  readonly config: NodeConfig;
  readonly logger: Logger;
  readonly timeoutMs: number;
}

/** What all observers of a host have in common. */
type Common = Omit<ObserverOptions, 'urls' | 'storage' | 'logger'> & {
  readonly directory: ReplicaDirectory;
  readonly key: DataKeys | null;
  readonly pageCache: ReturnType<typeof createFrames>;
};

/** The files of one observer. */
interface ObservedFiles extends ReplicaFolder {
  /** Null if the database has no mirror. */
  readonly saved: SavedReplica | null;
  readonly restored: Restored | null;
}

export class Observers implements Host {
  readonly client: Client;
  readonly isShared: boolean;
  readonly exportArguments: readonly string[];
  readonly #options: ObserversOptions;
  readonly #all = new Map<string, Observed>();
  /** Oldest first. */
  readonly #idle = new Map<Observed, NodeJS.Timeout>();
  /** By the name of the database. */
  readonly #starting = new Map<string, Promise<Observed>>();
  /** All that have not finished closing. */
  readonly #unclosed = new Set<Observed>();
  readonly #saving = setInterval(() => {
    for (const observed of this.#all.values()) observed.save();
  }, SAVE_MS);
  #isClosed = false;
  #common: Promise<Common> | null = null;
  #opened = 0;

  constructor(options: ObserversOptions) {
    const { urls, token, tls, runtime, timeoutMs } = options;
    this.#options = options;
    this.client = connect(urls, {
      token,
      ...(runtime ? { runtime } : { tls }),
      timeoutMs,
      agent: 'quorlite driver',
    });
    this.isShared = options.isShared;
    this.exportArguments = options.exportArguments;
  }

  async openReplica(name: string, mirror?: string): Promise<LocalReplica> {
    let observed = this.#all.get(name);
    if (!observed?.isRunning) {
      const starting =
        this.#starting.get(name) ??
        this.#start(name, mirror).finally(() => this.#starting.delete(name));
      this.#starting.set(name, starting);
      observed = await starting;
    }
    observed.users++;
    clearTimeout(this.#idle.get(observed));
    this.#idle.delete(observed);
    try {
      await observed.ready(this.#options.timeoutMs);
    } catch (error) {
      if (--observed.users === 0) void this.#stop(observed);
      throw error;
    }
    return observed;
  }

  /** Starts from the saved replica, or else from the pages of the mirror. */
  async #start(name: string, mirror: string | undefined): Promise<Observed> {
    this.#common ??= prepare(this.#options).catch((error) => {
      this.#common = null;
      throw error;
    });
    const common = await this.#common;
    for (const earlier of this.#unclosed) if (earlier.name === name) await earlier.finishSaving();
    const hashPage = common.engine.pageHash;
    const resumed = mirror && hashPage && (await this.#resume(name, mirror, common));
    if (resumed) return resumed;
    const seed = mirror && hashPage ? await openSeed(mirror, hashPage) : undefined;
    try {
      return await this.#run(name, this.#openFiles(mirror, common), { ...common, seed });
    } finally {
      seed?.close();
    }
  }

  /** Null if no usable replica is saved. An outage throws, and leaves it in place. */
  async #resume(name: string, mirror: string, common: Common): Promise<Observed | null> {
    if (!hasSavedReplica(mirror, common.key)) return null;
    const files = this.#openFiles(mirror, common);
    try {
      const restored = files.saved!.restore();
      const index = await withRetries(this.#options.timeoutMs, (leftMs) =>
        readIndex(this.client.database(name), leftMs),
      );
      // After a rollback of the nodes' disks, the observer would take itself to be current.
      if (index < restored.index) throw new Error('it is ahead of the cluster');
      return await this.#run(name, { ...files, restored }, common);
    } catch (error) {
      removeFiles(files);
      if (error instanceof QuorliteError && !LOCAL_FAILURES.includes(error.code)) throw error;
      const reason = (error as Error).message;
      this.#options.logger.info('discarding a saved replica', { database: name, reason });
      files.saved!.discard();
      return null;
    }
  }

  #openFiles(mirror: string | undefined, { directory, key }: Common): ObservedFiles {
    this.#expectOpen();
    const own = openReplicaFolder(join(directory.path, `${++this.#opened}`), key);
    return { ...own, saved: mirror ? new SavedReplica(mirror, own) : null, restored: null };
  }

  #expectOpen(): void {
    if (this.#isClosed) throw new QuorliteError('SHUTTING_DOWN', 'this client is shutting down');
  }

  async #run(name: string, files: ObservedFiles, common: Common): Promise<Observed> {
    this.#expectOpen();
    const onRelease = (): void => this.#release(observed);
    const client = this.client.database(name);
    const observed = new Observed(name, client, onRelease, files, common, this.#options);
    this.#unclosed.add(observed);
    try {
      await observed.ready(this.#options.timeoutMs);
      await observed.verify(this.#options.timeoutMs);
    } catch (error) {
      await this.#stop(observed);
      this.#expectOpen();
      throw error;
    }
    this.#all.set(name, observed);
    return observed;
  }

  #release(observed: Observed): void {
    if (--observed.users > 0) return;
    observed.save();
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
    return observed.close().finally(() => this.#unclosed.delete(observed));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#saving);
    const stopping = [...this.#unclosed].map((observed) => this.#stop(observed));
    await Promise.all([this.client.close(), ...stopping]);
    await allClosed();
    (await this.#common)?.directory.remove();
  }
}

async function prepare({
  config,
  token,
  tls,
  runtime: toOwner,
}: ObserversOptions): Promise<Common> {
  speedUpBytes();
  const platform = createNodePlatform();
  const runtime = observerRuntime(platform, findWebSocket());
  const secure =
    !toOwner &&
    tls &&
    (await (await import('../../../../runtime/tls/client.ts')).secureRuntime(resolveTls(tls), {}));
  const pageCacheBytes =
    config.limits?.['pageCacheBytes'] ??
    Math.min(defaultPageCacheBytes(processMemory()), MAX_CACHE_BYTES);
  const { engine, extraEngines } = await loadEngines({
    engine: config.engine ?? 'sqlite',
    extraEngines: config.extraEngines ?? [],
  });
  const threads = await openNodeThreads();
  const keys = keysOf(config);
  const directory = new ReplicaDirectory();
  return {
    directory,
    key: keys.encryptionKey === null ? null : copyKeys(keys)[0]!,
    pageCache: createFrames(pageCacheBytes),
    token: token ?? null,
    platform,
    runtime: { ...runtime, dial: (toOwner || secure || runtime).dial },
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

function removeFiles({ raw }: ReplicaFolder): void {
  raw.close();
  removeQuietly(raw.label);
}

/** An index that includes every acknowledged write. */
async function readIndex(client: Client, timeoutMs: number): Promise<LogIndex> {
  const options = { timeoutMs, waitForLongWrites: true, consistency: 'linearizable' } as const;
  return (await client.queryRaw('SELECT 1', [], options)).index;
}

class Observed implements LocalReplica {
  readonly name: string;
  readonly client: Client;
  readonly release: () => void;
  readonly lease = null;
  readonly pageCacheBytes: number;
  users = 0;
  readonly #files: ObservedFiles;
  readonly #storage: ObserverStorage;
  readonly #logger: Logger;
  readonly #service: ObserverService;
  readonly #inside: ObserverService['internals'];
  /** Null once its checkpoints must not be saved. */
  #saved: SavedReplica | null;
  #lastSaved: CheckpointMeta | null;
  #saving: Promise<void> | null = null;
  /** False until the cluster has confirmed restored data. */
  #isTrusted: boolean;
  /** Set once it has taken a checkpoint because the database became worth saving. */
  #hasGrown = false;
  #closing: Promise<void> | null = null;
  #isClosed = false;

  constructor(
    name: string,
    client: Client,
    release: () => void,
    files: ObservedFiles,
    common: Common,
    { urls, logger }: ObserversOptions,
  ) {
    this.name = name;
    this.client = client;
    this.release = release;
    this.pageCacheBytes = common.limits.pageCacheBytes;
    const { folder, restored } = files;
    this.#files = files;
    this.#saved = files.saved;
    this.#isTrusted = restored === null;
    this.#logger = logger;
    const checksOnRead = restored !== null && this.pageCacheBytes > 0;
    this.#storage = {
      folder,
      identity: createMemoryIdentityStore(),
      snapshots: createSnapshotStore({ folder, checksOnRead }),
      openPages: () => openFileBacking(folder),
      pageCache: common.pageCache,
    };
    if (restored !== null) this.#storage.identity.save(restored.identity);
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
        error: (message, fields) => {
          // A file that is deleted and created again has a new database.
          const isExpected = !this.#isTrusted || message.includes('belongs to another database');
          logAt(isExpected ? 'info' : 'error')(message, fields);
        },
      },
      storage: this.#storage,
      // A mirror is checked against its own record, and belongs to the application instead of a user.
      ignoresLogin: true,
    });
    this.#inside = this.#service.internals;
    this.#lastSaved = this.#storage.snapshots.newest;
  }

  get isRunning(): boolean {
    return !this.#isClosed && this.#service.live().ok && !this.#isDamaged;
  }

  get #isDamaged(): boolean {
    return Boolean(this.#inside.machine.failure ?? this.#storage.snapshots.failure);
  }

  get store(): object | null {
    return this.#isClosed || this.#isDamaged ? null : this.#inside.machine;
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

  /** Restored data may be of another history with the same log indexes, so its hash must equal the cluster's. */
  async verify(timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    while (!this.#isTrusted && !this.#inside.isVerified) {
      const differs = this.#service.observing().counters.repairs > 0;
      if (differs || !this.isRunning || performance.now() > deadline)
        throw new Error('the cluster has not confirmed its hash');
      await sleep(POLL_MS);
    }
    if (this.#isDamaged) throw new Error('it is damaged');
    this.#isTrusted = true;
  }

  hasApplied(index: LogIndex): boolean {
    return this.#inside.hasData && this.#inside.machine.applied.index >= index;
  }

  async whenFresh(index: LogIndex | null, timeoutMs: number): Promise<void> {
    const limits = { timeoutMs, waitForLongWrites: true };
    const minIndex = index ?? (await readIndex(this.client, timeoutMs));
    if (this.hasApplied(minIndex)) return;
    await new Promise<void>((resolve, reject) => {
      this.#service.whenFresh({ ...limits, consistency: 'session', minIndex }, (error) =>
        error ? reject(error) : resolve(),
      );
    });
  }

  /** Whether it is worth saving, and has changed since its last checkpoint. */
  get #hasUnsavedPages(): boolean {
    const { machine, changedIndex, storedIndex } = this.#inside;
    if (!this.#saved || !this.#isTrusted || !this.isRunning || changedIndex <= storedIndex)
      return false;
    const pin = machine.pinPages();
    pin.release();
    return Math.max(pin.pageCount, this.#lastSaved?.pageCount ?? 0) >= MIN_SAVED_PAGES;
  }

  /** Saves a new checkpoint in the background. */
  save(): void {
    if (this.#isClosed) return;
    const isFirst = (this.#storage.snapshots.newest?.pageCount ?? 0) < MIN_SAVED_PAGES;
    if (isFirst && !this.#hasGrown && this.#hasUnsavedPages) {
      // A signal may end the process before a checkpoint is due.
      this.#hasGrown = true;
      this.#inside.store(this.#inside.changedIndex, () => {});
    }
    this.#discardIfFailed();
    this.#saving ??= this.#saveNewest().finally(() => {
      this.#saving = null;
    });
  }

  async #saveNewest(): Promise<void> {
    const { snapshots, identity } = this.#storage;
    if (!this.#saved || !this.#isTrusted || snapshots.newest === this.#lastSaved) return;
    this.#lastSaved = snapshots.newest;
    let checkpoint: ReturnType<typeof snapshots.read> = null;
    try {
      checkpoint = snapshots.read()!;
      await this.#saved.save(checkpoint, identity.load()!);
    } catch (error) {
      const reason = (error as Error).message;
      this.#logger.info('a replica was not saved', { database: this.name, reason });
    } finally {
      checkpoint?.close();
    }
  }

  /** Its successor would fail on the same files. */
  #discardIfFailed(): void {
    if (this.#isClosed || this.isRunning) return;
    this.#saved?.discard();
    this.#saved = null;
  }

  /** For an observer that has failed or is closing. Afterwards, it leaves the saved replica alone. */
  async finishSaving(): Promise<void> {
    this.#discardIfFailed();
    await (this.#closing ?? this.#saving);
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#discardIfFailed();
    const needsCheckpoint = this.#hasUnsavedPages;
    this.#isClosed = true;
    // An observer that has failed takes no last checkpoint.
    if (!needsCheckpoint) this.#inside.fail(new Error('its database was closed'));
    await new Promise((done) => this.#service.shutdown(done));
    await this.#saving;
    await this.#saveNewest();
    removeFiles(this.#files);
  }
}
