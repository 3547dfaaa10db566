/**
 * The pool of reader connections: one for immediate reads, and one per open cursor. They share an
 * engine instance, separate from the writer's. If that instance crashes or becomes outdated, the
 * next read gets a new one.
 */
import type {
  Engine,
  EngineHost,
  EngineLimits,
  InstanceClaim,
  Reader,
  ReaderHost,
} from '../../../wasm/engine.ts';
import { Volume } from '../../../wasm/page-store/volumes/volume.ts';
import type { PageStore } from '../../../wasm/page-store.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LocalFunctions } from './local-functions.ts';

const IDLE_READERS = 8;
/** See `Reader.graceMs`. Ending the instance also ends the cursors of other reads, so with those it is the last resort. */
const GRACE_MS = { alone: 50, shared: 1000 } as const;

export interface ReaderOptions {
  readonly host: EngineHost;
  readonly limits: () => EngineLimits;
  /** Engine heap limit for all readers together. */
  readonly memoryBytes: number;
  /** See `InstanceOptions`. */
  readonly isTransient?: boolean | undefined;
  readonly functions?: LocalFunctions | undefined;
  /** The database's limit, which also lowers `GRACE_MS.shared`. */
  readonly readMs?: (() => number | undefined) | undefined;
}

/** An instance and its connections. */
interface Lease {
  readonly host: ReaderHost;
  /** Busy while a cursor is open. Other reads finish before another instance can open. */
  readonly claim: InstanceClaim;
  readonly idle: Reader[];
  instant: Reader | null;
  traced?: Reader;
  cursors: number;
  retired: boolean;
}

/** A connection that a cursor holds. */
export interface TakenReader {
  readonly reader: Reader;
  /** Returns it to the pool. `broken` means that its instance crashed. */
  give(broken: boolean): void;
}

export class ReaderPool {
  #engine: Engine;
  readonly #store: PageStore;
  readonly #options: ReaderOptions;
  #lease: Lease | null = null;
  crashes = 0;

  constructor(engine: Engine, store: PageStore, options: ReaderOptions) {
    this.#engine = engine;
    this.#store = store;
    this.#options = options;
  }

  /** The shared connection for reads that finish synchronously. */
  instant(): Reader {
    const lease = this.#current();
    return (lease.instant ??= this.#openReader(lease, 0));
  }

  /** The same for reads that trace their pages, which would empty the cache of `instant`. */
  traced(): Reader {
    const lease = this.#current();
    return (lease.traced ??= this.#openReader(lease, 0));
  }

  /** Whether the cursors of other databases hold all instances that a pool allows. */
  get isExhausted(): boolean {
    return !this.#lease?.cursors && this.#engine.isExhausted?.('readers') === true;
  }

  /** A dedicated connection for a cursor. Throws `OVERLOADED` while `isExhausted`. */
  take(): TakenReader {
    if (this.isExhausted) throw noInstance();
    const lease = this.#current();
    const reader = lease.idle.pop() ?? this.#openReader(lease, 1);
    lease.cursors++;
    lease.claim.use = 'busy';
    const { epoch } = this.#store;
    return {
      reader,
      give: (broken) => {
        if (--lease.cursors === 0) lease.claim.use = 'idle';
        if (broken) this.retire(lease);
        else if (lease.retired || lease.idle.length >= IDLE_READERS || this.#pinsOthers(epoch))
          reader.close();
        else lease.idle.push(reader);
        if (lease.retired) closeUnused(lease);
      },
    };
  }

  /**
   * A connection whose read saw a commit after `epoch` keeps its pin until the next commit, or until it is closed. In a
   * store with several databases that commit may never come, and the pin retains the old pages of all of them.
   */
  #pinsOthers(epoch: number): boolean {
    const store = this.#store;
    return store.epoch !== epoch && store instanceof Volume && store.hasTable;
  }

  crashed(): void {
    this.crashes++;
    this.retire();
  }

  /** Makes the next read start a new instance. Open cursors retain theirs until they close. */
  retire(lease: Lease | null = this.#lease): void {
    if (lease === null || lease.retired) return;
    lease.retired = true;
    if (lease === this.#lease) this.#lease = null;
    closeUnused(lease);
  }

  /** Open cursors finish on the old engine. */
  setEngine(engine: Engine): void {
    this.retire();
    this.#engine = engine;
  }

  memoryBytes(): number {
    return this.#lease?.host.memoryBytes() ?? 0;
  }

  #current(): Lease {
    this.#options.functions?.refuseNestedRead();
    if (this.#lease?.host.isDead || this.#lease?.host.isOutdated?.()) this.retire();
    if (this.#lease === null) {
      const { host: readHost, limits, functions, isTransient } = this.#options;
      const claim: InstanceClaim = { use: 'idle' };
      const host = this.#engine.openReaders(this.#store, readHost, limits(), {
        claim,
        isTransient,
        functions: functions?.guarded,
      });
      this.#lease = { host, claim, idle: [], instant: null, cursors: 0, retired: false };
    }
    return this.#lease;
  }

  #openReader(lease: Lease, ownCursors: number): Reader {
    const reader = lease.host.openReader();
    reader.graceMs = () =>
      lease.cursors > ownCursors
        ? Math.min(GRACE_MS.shared, Math.max(GRACE_MS.alone, this.#options.readMs?.() ?? Infinity))
        : GRACE_MS.alone;
    reader.setMemoryLimit(this.#options.memoryBytes);
    return reader;
  }
}

function noInstance(): QuorliteError {
  return new QuorliteError(
    'OVERLOADED',
    'the read did not start: too many other databases of this isolate have a long read or a stream open',
    { hint: 'try again shortly, and close streams that are no longer needed' },
  );
}

function closeUnused(lease: Lease): void {
  if (lease.cursors === 0) lease.host.close();
}
