/**
 * The contract of the replicated state machine: deterministic, total, and without a clock, randomness or I/O of its own.
 * Applying is reached through a callback, so that it can move to a thread of its own; readers see whole entries only.
 */

import type { Engine, EngineHost, EngineLimits } from '../../wasm/engine.ts';
import type { ScratchPages } from '../../wasm/page-store/scratch.ts';
import type { HashHalves, PageBacking, Pin } from '../../wasm/page-store.ts';
import type {
  CheckpointContent,
  CheckpointCut,
  CheckpointImages,
  CheckpointMeta,
  SectionDelta,
} from '../storage/contract.ts';
import type { Entry, LogIndex, Term } from '../wire/entry.ts';
import type { Steps } from '../wire/long-result.ts';
import type { Membership } from '../wire/membership.ts';
import type { Column, CommandOutcome, StatementResult } from '../wire/result.ts';
import type { BoundValue, Params, SqlValue } from '../wire/value.ts';
import type { EntryThread } from './database/entry-work.ts';
import type { DatabaseExport } from './export.ts';
import type { ApplyTurns } from './pace.ts';
import type { Modules } from './modules.ts';
import type { PendingRead } from './pending-read.ts';

/** What a state machine is opened with. */
export interface StateMachineOptions {
  readonly engine: Engine;
  /** The newest checkpoint, or null to start empty. It is read during `open` and may be closed afterwards. */
  readonly checkpoint: CheckpointContent | null;
  /** What SQL sees in reads: the node's clock and entropy. Entries bring their own. */
  readonly readHost: EngineHost;
  /** Engine heap that all reads may take together; default 256 MiB. */
  readonly readMemoryBytes?: number | undefined;
  /** Bound of the page memory on this node; exceeding it is a crash, never a result. Without `pages`. */
  readonly maxPageBytes: number;
  /** Where pages are that the cache has no room for; without it all of them are in memory. */
  readonly pages?: PagePlaces | undefined;
  /** Where long entries leave others their turn; without it each is applied at once. */
  readonly turns?: ApplyTurns | undefined;
  /** Applies what would take longer than a turn; needs `turns`. The state machine closes it. */
  readonly thread?: EntryThread | undefined;
}

/** What a database larger than its page memory needs. */
export interface PagePlaces {
  /** Bytes of page memory. */
  readonly cacheBytes: number;
  /** Opens the scratch, empty; the state machine closes it. Throws `STORAGE_FAILED`. */
  openBacking(): PageBacking;
  /** Where the newest checkpoint has its pages; null when they cannot be read one by one. */
  images(): CheckpointImages | null;
}

/**
 * Called for each command of an applied entry, in order. `ordinal` counts from 0.
 * `duplicate` tells that the outcome is the kept one of an earlier entry.
 */
export type OutcomeListener = (
  ordinal: number,
  outcome: CommandOutcome,
  duplicate: boolean,
) => void;

/** A read request. */
export interface ReadRequest {
  readonly sql: string;
  readonly params?: Params<BoundValue> | undefined;
  /** The tables that it may touch (`wire/scope.ts`); absent: all. */
  readonly scope?: string | undefined;
  /** Engine time allowed in total, milliseconds; `Infinity` for streams. */
  readonly deadlineMs: number;
  /** Engine time that a call of `next` may spend inside single steps, milliseconds; unlimited unless said. */
  readonly maxStepMs?: number | undefined;
  readonly maxRows: number;
  readonly maxBytes: number;
}

/** Rows of a read, step by step. */
export interface ReadCursor {
  readonly columns: readonly Column[];
  /** Index that the rows are as of. */
  readonly index: LogIndex;
  /** Whether `next` failed because of `maxStepMs`, while there was time left until the deadline. */
  readonly outOfStep?: boolean;
  /**
   * Steps until `maxRows` rows or `sliceMs` of engine time are used; rows are appended to `into`. Returns true at the
   * end. Throws `QuorliteError`. `maxStepMs` takes the place of the request's.
   */
  next(into: SqlValue[][], maxRows: number, sliceMs: number, maxStepMs?: number): boolean;
  /** Must be called in every case; frees the reader. */
  close(): void;
}

/** Which commands of applied entries did nothing: duplicates, commands of unknown sessions, refusals. */
export interface SkippedCommands {
  /** It is known of entries behind this index. */
  readonly since: LogIndex;
  isSkipped(index: LogIndex, ordinal: number): boolean;
  /** Entries up to `index` are not asked for any more. */
  forget(index: LogIndex): void;
}

/** A part of the state as of one index, kept while it is read. */
export interface FrozenState {
  readonly meta: Omit<CheckpointMeta, 'membership'>;
  pageHash(page: number): HashHalves;
  /** Not a copy: valid until the state machine is used again. Null when all zero and never written. */
  page(page: number): Uint8Array | null;
  /** All pairs of the sections that were asked for. */
  readonly sections: readonly SectionDelta[];
  /** Must be called in every case, once or more often. */
  release(): void;
}

/** A read that runs in another thread, over pages that are kept for it. */
export interface DetachedRead {
  /** Index that the rows are as of. */
  readonly index: LogIndex;
  readonly pin: Pin;
  /** Whose pages they are: the same object for all reads of one state. */
  readonly source: object;
  readonly sql: string;
  /** Value i is bound to parameter i + 1. */
  readonly values: readonly BoundValue[];
  readonly limits: EngineLimits;
  /** Must be called in every case; frees the pages. */
  release(): void;
}

/** The schema, for who asks about it beside the reads of clients. */
export interface SchemaSource {
  /** Runs a read; null when it cannot be answered at once. */
  ask(sql: string, params: readonly SqlValue[]): readonly (readonly SqlValue[])[] | null;
  /** The index at which it changed last. */
  changedAt(): LogIndex;
  /** Calls `run` as soon as no entry is being applied: amid one nothing can be asked. */
  whenStill(run: () => void): void;
}

/** The replicated state: applies entries, answers reads, cuts checkpoints. */
export interface StateMachine {
  /** The last applied entry. */
  readonly applied: { readonly index: LogIndex; readonly term: Term };
  /** Replicated clocks as of `applied`. */
  readonly wall: number;
  readonly elapsed: number;
  /** Why it cannot go on: an entry could not be applied, or pages could not be read. Absent or null while it can. */
  readonly failure?: Error | null;
  /** Hash of the pages, from feature level 2 on also of settings and modules: equal on replicas that applied the same entries. */
  databaseHash(): string;
  /** Cluster settings in force. */
  settings(): { readonly [name: string]: number };
  /** Feature level in force (`wire/feature-level.ts`). */
  readonly level: number;
  /**
   * Applies one committed entry (also empty and membership ones, which only move `applied`). Outcomes are delivered
   * before `done`, which may be called before this returns. Until then reads see the state before the entry, and neither
   * `cut` nor `freeze` may be called. `done(error)` means that this node cannot go on (rule C7).
   * `listener` is null when nobody waits here.
   */
  apply(entry: Entry, listener: OutcomeListener | null, done: (error: Error | null) => void): void;
  /**
   * Calls `run` as soon as no turn of applying is to come: between two entries, or with
   * false when the state machine was closed instead.
   */
  whenStill(run: (open: boolean) => void): void;
  /** Checks size, shape and operation code before a command is proposed. Throws `QuorliteError`. Not needed for safety. */
  validate(body: Uint8Array): void;
  /** The next time (in `elapsed`) at which something expires, or Infinity: the leader proposes a tick then. */
  nextExpiry(): number;
  /** Whether a session is open. */
  hasSession(id: number): boolean;

  /** Runs a read that finishes within its first slice, the fast path; null when it did not (then use `openRead`). */
  readNow(
    request: ReadRequest,
  ): { columns: readonly Column[]; rows: SqlValue[][]; index: LogIndex } | null;
  /** The records of modules, for the node's own use; null while there are none. */
  readonly acting?: Pick<
    Modules,
    'recordsIfAny' | 'admitScope' | 'peek' | 'section' | 'nextExpiry'
  > | null;
  /** Runs the operation of a module that reads, on what applied entries have left. Throws `BAD_REQUEST`, `NOT_SUPPORTED`. */
  readModule(
    name: string,
    args: unknown,
  ): {
    /** Of a list over many records: its rows are those that these steps come to. */
    scan?: Steps<StatementResult> | undefined;
    columns: readonly Column[];
    rows: SqlValue[][];
    index: LogIndex;
    pending?: PendingRead | undefined;
  };
  /** Opens a cursor that keeps its snapshot. */
  openRead(request: ReadRequest): ReadCursor;
  /**
   * Checks and binds a read that is to run in another thread, and keeps the pages of this moment for it, in O(1). Throws
   * what `openRead` does. Absent: reads run here.
   */
  detachRead?(request: ReadRequest): DetachedRead;
  /** The pages of this moment, to be written to and thrown away, in O(1). The caller closes them. */
  scratch(): ScratchPages;
  /** Index of the last entry that changed one of these tables (for guards and transactions), by lower-case name. */
  tableChangedAt(table: string): LogIndex;
  /** Tables that a read of `sql` touches, lower-case; for an EXPLAIN '' and the tables that the statement would change. */
  tablesRead(sql: string): string[];

  /** What is asked of the schema about failed statements. Absent: the error alone tells. */
  readonly schema?: SchemaSource | undefined;

  /** Cuts a checkpoint as of `applied`, in O(1). `since` is the index of the checkpoint to build on, 0 for everything. */
  cut(since: LogIndex, membership: Membership): CheckpointCut;
  /**
   * The pages and the named modules' sections as of `applied`, in O(1), for whoever gets no checkpoint of ours. Absent: it
   * cannot be had.
   */
  freeze?(sections: readonly string[]): FrozenState;
  /** What feeding observers must know. Absent: nobody can be fed. */
  readonly skipped?: SkippedCommands;
  /** Tells that the checkpoint at `index` is durable: deltas since then are what the next cut holds. */
  checkpointed(index: LogIndex): void;
  /** The database as a plain SQLite file, as of one index, in slices of pages; `close` releases it. */
  openExport(): DatabaseExport;
  /** Bytes dirty since the last checkpoint, estimates. */
  dirtyBytes(): number;
  /** Numbers for metrics. */
  stats(): { readonly [name: string]: number };
  close(): void;
}
