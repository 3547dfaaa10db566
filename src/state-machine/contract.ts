/**
 * The interface of the replicated state machine. It is deterministic, gives every command an
 * outcome, and has no clock, randomness or I/O of its own. Applying completes by callback, so that
 * it can yield or move to a thread. Readers see only whole entries.
 */

import type {
  CompileMode,
  Engine,
  EngineHost,
  EngineLimits,
  ReadFunctions,
} from '../../wasm/engine.ts';
import type { Frames } from '../../wasm/page-store/cached/frames.ts';
import type { ScratchPages } from '../../wasm/page-store/scratch.ts';
import type { CommitListener } from '../../wasm/page-store/volumes/committed-pages.ts';
import type { HashHalves, PageBacking, Pin, PinKind } from '../../wasm/page-store.ts';
import type { UncheckedRead } from '../../wasm/reader-thread/protocol.ts';
import type {
  CheckpointContent,
  CheckpointCut,
  CheckpointImages,
  CheckpointMeta,
  SectionDelta,
} from '../storage/contract.ts';
import type { QuorliteError } from '../util/error.ts';
import type { IdempotencyKey } from '../wire/command.ts';
import type { DatabaseId, DatabaseInfo } from '../wire/databases.ts';
import type { Entry, LogIndex, Term } from '../wire/entry.ts';
import type { Steps } from '../wire/long-result.ts';
import type { Membership } from '../wire/membership.ts';
import type { Column, StatementResult } from '../wire/result.ts';
import type { BoundValue, Params, SqlValue } from '../wire/value.ts';
import type { EntryDirectory } from './catalog/entry-directory.ts';
import type { EntryThread } from './database/offload.ts';
import type { TrialEnd, TrialRequest } from './database/trial.ts';
import type { TrialThreadOptions } from './database/trial-threads.ts';
import type { DateCorrections } from './date-corrections.ts';
import type { Features } from './features.ts';
import type { DatabaseRecord } from './modules/databases.ts';
import type { Modules } from './modules/dispatch.ts';
import type { PendingRead } from './modules/pending-read.ts';
import type { DatabaseExport } from './reads/export.ts';
import type { OutcomeListener } from './sessions/admission.ts';
import type { Keys } from './sessions/idempotency-keys.ts';
import type { SessionsView } from './sessions/sessions.ts';
import type { ClusterSettings } from './settings/settings.ts';
import type { StateModule } from './state-module.ts';
import type { ProbeSource, Tally } from './statement-probe.ts';
import type { ApplyScheduler } from './time-slicing.ts';

/** The SQL engines of a node. The log decides which one is in force. */
export interface AvailableEngines {
  /** The engine of a new cluster. It also serves reads while the node lacks the engine in force. */
  readonly engine: Engine;
  readonly extraEngines?: readonly Engine[] | undefined;
}

export interface StateMachineOptions extends AvailableEngines {
  readonly features: Features;
  /** The newest checkpoint, or null to start empty. It is read during `open` and may be closed afterwards. */
  readonly checkpoint: CheckpointContent | null;
  /** The clock and randomness that SQL sees in reads. Log entries carry their own. */
  readonly readHost: EngineHost;
  /** JavaScript functions that reads may call. */
  readonly functions?: ReadFunctions | undefined;
  /** Engine heap limit for all reads together; default 256 MiB. */
  readonly readMemoryBytes?: number | undefined;
  /** Limit on page memory when there is no `pages`. Exceeding it is a crash, never a result. */
  readonly maxPageBytes: number;
  /** Limit on the databases besides `main` that have engine instances. Default: 128. */
  readonly maxOpenDatabases?: number | undefined;
  /** Disk storage for pages that do not fit in the cache. Without it, all pages are in memory. */
  readonly pages?: PageStorage | undefined;
  /** Lets long entries yield to the event loop. Without it, entries are applied synchronously. */
  readonly scheduler?: ApplyScheduler | undefined;
  /**
   * Applies entries that would block the event loop; needs `scheduler`. The state machine closes it.
   */
  readonly thread?: EntryThread | undefined;
  /** Opens further threads like `thread`. Without them, trials beside other databases run on the calling thread. */
  readonly trialThreads?: TrialThreadOptions | undefined;
  readonly monitor?: ProbeSource | undefined;
}

/** Storage for a database that is larger than its page cache. */
export interface PageStorage {
  readonly cacheBytes: number;
  /** A cache that other state machines use too. It replaces `cacheBytes`. */
  readonly shared?: Frames | undefined;
  /** Opens an empty scratch backing, which the state machine closes. Throws `STORAGE_FAILED`. */
  openBacking(): PageBacking;
  /** The page files of the newest checkpoint; null if they do not allow random access. */
  images(): CheckpointImages | null;
}

export type { OutcomeListener };

export type ChargeListener = (account: string, steps: number) => void;

export interface ReadRequest {
  readonly sql: string;
  readonly params?: Params<BoundValue> | undefined;
  /** The tables that it may touch (`wire/access/scope.ts`); absent: all. */
  readonly scope?: string | undefined;
  /**
   * Default: `ordinary`. With `inline`, a statement that may be slow to compile throws
   * `ThreadRequired`. `thread` is only for `detachRead`, which then compiles nothing.
   */
  readonly compileMode?: CompileMode | undefined;
  /** The time zone of `'localtime'`, as in `util/time-zone.ts`. Default: UTC. */
  readonly timeZone?: string | undefined;
  /** The database in whose statement totals it counts. Absent for the node's own reads. */
  readonly countsIn?: DatabaseId | undefined;
  /** It throws `indexCheckError` while the database is held. */
  readonly awaitsIndexCheck?: boolean | undefined;
  /** Whether a thread that compiles the statement also reports what `tablesRead` would return. */
  readonly tables?: boolean | undefined;
  /** `readNow` calls it before it returns rows, if it knows all pages that they depend on. See `PageTrace`. */
  readonly onPages?: ((pages: readonly number[]) => void) | undefined;
  /** Engine time allowed in total, milliseconds; `Infinity` for streams. */
  readonly deadlineMs: number;
  /**
   * Engine time that a call of `next` may spend inside single steps, in milliseconds. Default:
   * unlimited.
   */
  readonly maxStepMs?: number | undefined;
  readonly maxRows: number;
  readonly maxBytes: number;
}

export interface ReadCursor {
  readonly columns: readonly Column[];
  /** The log index of the snapshot. */
  readonly index: LogIndex;
  /** Where its owner counts it. See `ReadRequest.countsIn`. */
  readonly tally?: Tally | undefined;
  /** The time spent in `next`. */
  readonly runMs?: number;
  /** Whether `next` failed because of `maxStepMs`, while there was time left until the deadline. */
  readonly outOfStep?: boolean;
  /** See `Pin.exceeds`. */
  exceeds?(maxBytes: number): boolean;
  /**
   * Appends rows to `into` until `maxRows` rows or `sliceMs` of engine time are reached. Returns
   * true after the last row. Throws `QuorliteError`. `maxStepMs` overrides the request's.
   */
  next(into: SqlValue[][], maxRows: number, sliceMs: number, maxStepMs?: number): boolean;
  /** Must always be called, to free the reader. */
  close(): void;
}

/**
 * The commands of applied entries that had no effect: duplicates, commands of unknown sessions, and
 * refusals.
 */
export interface SkippedCommands {
  /** Only entries after this index are covered. */
  readonly since: LogIndex;
  isSkipped(index: LogIndex, ordinal: number): boolean;
  /** Discards the information up to `index`. */
  forget(index: LogIndex): void;
}

/** A snapshot of part of the state at one index. */
export interface FrozenState {
  readonly meta: Omit<CheckpointMeta, 'membership'>;
  pageHash(page: number): HashHalves;
  /** Not a copy: valid until the state machine is used again. Null when all zero and never written. */
  page(page: number): Uint8Array | null;
  /** All pairs of the requested sections. */
  readonly sections: readonly SectionDelta[];
  /** See `Pin.exceeds`. */
  exceeds(maxBytes: number): boolean;
  /** Must always be called. Idempotent. */
  release(): void;
}

/** A read that runs in another thread, over pinned pages. */
export interface DetachedRead {
  /** The log index of the snapshot. */
  readonly index: LogIndex;
  readonly pin: Pin;
  /** Identifies the page store. It is the same object for all reads of one state machine. */
  readonly source: object;
  readonly sql: string;
  /** Value i is bound to parameter i + 1. */
  readonly values: readonly BoundValue[];
  /** Set instead of `values` if the statement has not been compiled. */
  readonly unchecked?: UncheckedRead | undefined;
  readonly limits: EngineLimits;
  /** See `ReadCursor.tally`. */
  readonly tally?: Tally | undefined;
  /** Must always be called, to unpin the pages. */
  release(): void;
}

/** Internal access to the schema, for explaining errors. */
export interface SchemaSource {
  /** Runs a query. Null if it cannot finish immediately. */
  ask(sql: string, params: readonly SqlValue[]): readonly (readonly SqlValue[])[] | null;
  /** The index of the last schema change. */
  changedAt(): LogIndex;
  /** The database's own limit for a cluster setting, unless the cluster's is lower. */
  ownLimit?(setting: string): number | undefined;
  /** Calls `run` as soon as no entry is being applied. During an entry, `ask` returns null. */
  betweenEntries(run: () => void): void;
}

/** The part of a state machine that SQL reads and live queries use. */
export type ReadableState = Pick<
  StateMachine,
  | 'applied'
  | 'level'
  | 'readNow'
  | 'openRead'
  | 'isOutOfReaders'
  | 'detachRead'
  | 'tableChangedAt'
  | 'tablesRead'
  | 'callsLocalFunction'
  | 'stats'
> &
  Partial<Pick<StateMachine, 'onCommittedPages' | 'engineName' | 'awaitsIndexCheck'>>;

/** The databases of a state machine. */
export interface Databases {
  /** Their number, including `main`. */
  readonly count: number;
  /** The number of databases besides `main` that are open. */
  readonly openCount: number;
  /** The size of all pages in use. A page that forks share counts once. */
  readonly storedBytes: number;
  /** The size of the page versions that only snapshots and open transactions need. */
  readonly oldPageBytes: number;
  /** Whether there has ever been a database besides `main`. The pages of a checkpoint are then not a SQLite file. */
  readonly hasPageTables: boolean;
  /** The database of the entry that is being applied, or was applied last. */
  readonly applying: DatabaseId;
  readonly entries: Pick<EntryDirectory, 'next' | 'listener'>;
  /** The databases besides `main` that this entry has written, created, reconfigured or deleted. */
  readonly changed: readonly DatabaseId[];
  /** This state machine's instance of a class in `steps/list.ts`. */
  step<S>(type: new (host: never) => S): S;
  /** Always returns the same object for a database, and undefined while it is absent: deleted, moved away, or incoming. */
  get(id: DatabaseId): StateMachine | undefined;
  /** The error for a call to a database that `get` does not return. */
  absence(id: DatabaseId): QuorliteError;
  /** Also finds a database that has moved away or is incoming. */
  recordOf(database: DatabaseId | string): DatabaseRecord | undefined;
  infoOf(record: DatabaseRecord): DatabaseInfo;
  /** The databases that await the check of their indexes, and that this replica has been asked about, so that calls may be waiting for them. */
  readonly awaitingIndexCheck: readonly DatabaseId[];
  /** False for a database that this replica has not created yet. */
  isDeleted(id: DatabaseId): boolean;
  find(name: string): StateMachine | undefined;
  /** `main` is first. The order of the others is unspecified. It includes those that have moved away or are incoming. */
  all(): StateMachine[];
  /** The earliest `nextExpiry` of the databases besides `main`. */
  nextExpiry(): number;
  /** The databases besides `main` that need a tick by `until`. Records expire only in entries of their own database. */
  expiring(until: number): Iterable<{ readonly key: DatabaseId; readonly at: number }>;
  /** Returns a function that reports whether a reader still holds pages that are replaced or deleted by now. */
  watchOldPages(): () => boolean;
  /** Overwrites the freed pages in the scratch file, in steps. Throws `STORAGE_FAILED`. */
  wipeScratch(): Iterator<void>;
  /** Hash of all databases. It equals `databaseHash` of `main` unless `hasPageTables`. */
  hash(): string;
  /** Like `StateMachine.freeze`, for the pages and sections of a checkpoint. */
  freeze(sections: readonly string[]): FrozenState;
  /** Frees the engine instances of idle databases. `now` is monotonic time. */
  closeIdle(now: number): void;
}

/** The replicated state machine as a whole: entries, clocks, sessions, engines and checkpoints. It belongs to no database. */
export interface ClusterMachine {
  /** The view of the database `main`. */
  readonly main: StateMachine;
  readonly databases: Databases;
  readonly features: Features;
  /** The last applied entry. */
  readonly applied: { readonly index: LogIndex; readonly term: Term };
  /** Replicated clocks as of `applied`. */
  readonly wall: number;
  readonly elapsed: number;
  readonly corrections: Pick<DateCorrections, 'last'>;
  /** Set if an entry could not be applied or pages could not be read. The node must then stop. */
  readonly failure?: Error | null;
  /** The engine in force, or a substitute if `lacksEngine`. A log entry can switch it. */
  readonly engine: Engine;
  /** The name of the engine in force. */
  readonly engineName: string;
  /** Whether this node lacks that engine. It can then serve reads, but an entry with SQL fails with `ENGINE_MISMATCH`. */
  readonly lacksEngine: boolean;
  /** Puts an engine in force without a log entry: before the first entry, or at the start of a new cluster's history. */
  setEngine(name: string): void;
  /** Feature level in force (`wire/feature-level.ts`). */
  readonly level: number;
  /**
   * Applies one committed entry. Empty and membership entries only advance `applied`.
   *
   * Outcomes are delivered before `done`, which may be called synchronously. Until then, reads see
   * the previous state, and `cut` and `freeze` must not be called. An error means that the node
   * must stop (rule C7). `listener` is null if no write on this node waits for the entry.
   */
  apply(entry: Entry, listener: OutcomeListener | null, done: (error: Error | null) => void): void;
  /** For observers: passes over entries of other databases. The clocks never go back, and no record is removed. */
  skipTo(end: Pick<CheckpointMeta, 'index' | 'term' | 'wall' | 'elapsed'>): void;
  /**
   * Calls `run(true)` as soon as no entry is being applied, or `run(false)` if the state machine
   * fails or closes first.
   */
  betweenEntries(run: (open: boolean) => void): void;
  /** Whether a trial would run in a thread. Otherwise it blocks the event loop for each statement. */
  readonly hasThread: boolean;
  /** Starts the apply thread if a coming entry of this size will need it, because reads wait for that entry. */
  expectEntry(bytes: number): void;
  /** Whether the entry that is being applied is a long command. */
  readonly isApplyingLong: boolean;
  readonly keys: Pick<Keys, 'has' | 'countOf' | 'countOfScope'>;
  readonly sessions: SessionsView;
  /** Whether the predecessor that a key names has a final outcome. True if it names none. */
  hasPredecessorRun(key: IdempotencyKey, database: DatabaseId): boolean;
  hasSession(id: number): boolean;
  /** Cuts a checkpoint as of `applied`, in O(1). `since` is the index of the checkpoint to build on, 0 for everything.
   * With `isThorough` it has every record, because an unchanged one may still contain deleted cache entries. */
  cut(since: LogIndex, membership: Membership, isThorough?: boolean): CheckpointCut;
  /** Required for replicating to observers. */
  readonly skipped?: SkippedCommands;
  /**
   * Reports that the checkpoint at `index` is durable, so that the next cut can be a delta from it.
   */
  checkpointed(index: LogIndex): void;
  /** Estimated bytes changed since the last checkpoint. */
  dirtyBytes(): number;
  close(): void;
}

/** One database's view of the state machine, with its reads, trials, settings and modules. */
export interface StateMachine extends ClusterMachine {
  readonly database: DatabaseRecord;
  /** Whether it is absent. Reads and snapshots then throw `Databases.absence`. Those that are open continue. */
  readonly isDeleted: boolean;
  /** Whether its SQL must wait, because another engine may have built one of its indexes. Maintenance is exempt. */
  readonly awaitsIndexCheck: boolean;
  /** Whether the last entry with SQL had to open this database. */
  readonly wasCold: boolean;
  /** Hash of the pages, from feature level 2 on also of settings and modules: equal on replicas that applied the same entries. */
  databaseHash(): string;
  /** Cluster settings in force, lowered to the database's limits. The object changes when they do. */
  settings(): { readonly [name: string]: number };
  /**
   * Starts a trial run of a long write, between two entries. `done` may be called synchronously. A successful trial is
   * adopted by the long command with the same seed. Returns a function that discards the trial.
   */
  trial(request: TrialRequest, done: (end: TrialEnd) => void): () => void;

  /** Checks size, shape and operation code before a command is proposed. Throws `QuorliteError`. Not needed for safety. */
  validate(body: Uint8Array, level?: number): void;
  /** The next time (in `elapsed`) at which something expires, or Infinity: the leader proposes a tick then. */
  nextExpiry(): number;

  /**
   * The fast path for reads. Returns null if the read did not finish in one slice; use `openRead`
   * then.
   */
  readNow(
    request: ReadRequest,
  ): { columns: readonly Column[]; rows: SqlValue[][]; index: LogIndex } | null;
  /** The feature modules, for the node's own use; null until one is used. */
  readonly modules?: Pick<
    Modules,
    'numbering' | 'recordsIfAny' | 'feedBytes' | 'admitScope' | 'peek' | 'section' | 'nextExpiry'
  > | null;
  /** The state of a module, which is created if it was never used. For changing a replayed backup. */
  section(name: string): StateModule | undefined;
  /** Runs a module's read operation on the applied state. Throws `BAD_REQUEST`, `NOT_SUPPORTED`. */
  readModule(
    name: string,
    args: unknown,
    mayLag?: boolean,
  ): {
    /** For a long listing: the slices that produce the actual rows. */
    scan?: Steps<StatementResult> | undefined;
    columns: readonly Column[];
    rows: SqlValue[][];
    index: LogIndex;
    pending?: PendingRead | undefined;
  };
  /** Opens a cursor on a snapshot. */
  openRead(request: ReadRequest): ReadCursor;
  /** Whether `openRead` would throw `OVERLOADED`, because other databases hold the pooled instances. */
  readonly isOutOfReaders?: boolean;
  /**
   * Validates a read for another thread and pins its snapshot, in O(1). Throws like `openRead`. If
   * absent, all reads run locally.
   */
  detachRead?(request: ReadRequest): DetachedRead;
  /** A disposable, writable copy of the current pages, in O(1). The caller closes it. */
  scratch(kind?: PinKind): ScratchPages;
  /** An expirable snapshot of the current pages, in O(1). The caller releases it. */
  pinPages(): Pin;
  /** Reports each page that an entry writes, before the entry commits or fails. Returns a function that stops it. */
  onPageWrite(listener: (page: number) => void): () => void;
  /** Reports the pages of each commit, before `applied` advances. Returns a function that stops it. */
  onCommittedPages(listener: CommitListener): () => void;
  /** Expires the oldest snapshots of clients until the others retain at most `maxBytes` of old pages. */
  expireSnapshots(maxBytes: number): void;
  /** What an overlay needs to continue from the state at `applied`. The caller releases the pin. */
  branch(): {
    readonly pin: Pin;
    readonly settings: ClusterSettings;
    /** The index of each table's last change. '' is the schema. */
    readonly tables: readonly (readonly [name: string, index: LogIndex])[];
  };
  /** Sets the listener for the work that this database's operations charge to an account. The numbers differ between replicas. */
  onCharge(listener: ChargeListener): void;
  /** The number of the database's pages, including free ones. */
  pageCount(): number;
  /** Index of the last entry that may have changed `table`. */
  tableChangedAt(table: string): LogIndex;
  /** From feature level 4: index of the last entry that may have changed any SQL data. */
  lastChangedAt(): LogIndex;
  /**
   * The lower-case tables that a read of `sql` touches. For an EXPLAIN: '' and the tables that the
   * statement would write.
   */
  tablesRead(sql: string): string[];
  /** Whether a read may call one of `functions`. It can then run neither in a thread nor on another node. */
  callsLocalFunction?(sql: string): boolean;

  /** Used to explain failed statements. If absent, errors get no details from the schema. */
  readonly schema?: SchemaSource | undefined;
  /**
   * Snapshots the pages and the named sections at `applied`, in O(1), without taking a checkpoint.
   */
  freeze?(sections: readonly string[]): FrozenState;
  /** The database as a plain SQLite file, as of one index, in slices of pages; `close` releases it. */
  openExport(): DatabaseExport;
  stats(): { readonly [name: string]: number };
}
