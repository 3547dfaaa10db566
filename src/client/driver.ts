/**
 * The interface that embedded and remote clients implement differently. Everything above it is
 * shared (`client.ts`).
 */

import type { BackupRequest } from '../node/backup-contract.ts';
import type {
  AdminRequest,
  ClusterStatus,
  Consistency,
  Metric,
  NodeService,
} from '../node/contract.ts';
import type { StatementList, StatementsRequest } from '../node/statements-contract.ts';
import type { Deadline } from '../util/deadline.ts';
import type { QuorliteError } from '../util/error.ts';
import type { Grant, Right } from '../wire/access/grant.ts';
import type { ByteWriter } from '../wire/bytes.ts';
import type { DatabaseId } from '../wire/databases.ts';
import type { ExportForm } from '../wire/export-format.ts';
import type { MigrationRef } from '../wire/required-migration.ts';
import type { Column, CommandOutcome } from '../wire/result.ts';
import type { DatabaseRef } from '../wire/stream/requests.ts';
import type { Params, SqlValue } from '../wire/value.ts';
import type { CacheChoice } from './live/contract.ts';

/** The signal and deadline of a call, with defaults applied. */
export interface CallLimits extends Deadline {
  readonly signal: AbortSignal | undefined;
  /** The span of the call, as a W3C `traceparent`, optionally followed by a space and a `tracestate`. */
  readonly trace?: string | undefined;
  /** Overrides the driver's database. A driver that cannot reach it must reject the call. */
  readonly target?: DatabaseRef | undefined;
}

/** The consistency of a read, with defaults applied. */
export interface Freshness {
  readonly consistency: Consistency;
  readonly minIndex: number | undefined;
}

/** A validated read. */
export interface DriverQuery extends Freshness {
  /** The statement, or the name of a module's operation. */
  readonly sql: string;
  /** Whether `sql` names a module operation. */
  readonly call?: boolean | undefined;
  readonly params: Params | undefined;
  /** See `ModuleOperation`. */
  readonly listens?: true | undefined;
  /** The timeout of this long poll is the caller's own, so no transfer extends it. */
  readonly hasDeadline?: boolean | undefined;
  readonly cache?: CacheChoice | undefined;
  /** See `QueryRequest.isUnlimited`. */
  readonly isUnlimited?: boolean | undefined;
  /** Called before the read is repeated because a lagging node had resolved its name to an earlier database. */
  readonly onReplaced?: (() => void) | undefined;
}

/** The unconverted result of a read. */
export interface DriverResult {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly SqlValue[])[];
  readonly index: number;
  readonly lagMs: number | null;
}

/** A streaming read. `close` cancels it. */
export interface DriverStream {
  readonly columns: readonly Column[];
  /** The next batch of rows, which may be empty, or null at the end. */
  next(): Promise<readonly (readonly SqlValue[])[] | null>;
  close(): void;
}

/** The outcome of a write. In offline mode it is provisional, and the cluster's outcome follows. */
export type WriteOutcome = CommandOutcome & { readonly confirmed?: Promise<CommandOutcome> };

/**
 * The transport between a `Client` and a node, embedded or remote. Applications do not call it
 * directly.
 */
export interface Driver extends Pick<NodeService, 'peek'> {
  /** The database of calls that name none, if one was selected. */
  readonly database?: string | undefined;
  /** Whether it stays with one node unless that fails. */
  readonly isSticky?: boolean | undefined;
  /** Returns the id of the call's database. */
  findDatabase?(limits: CallLimits): Promise<DatabaseId | undefined>;
  /** Returns a log index at which the call's database has the migration, or null. */
  findMigration?(migration: MigrationRef, limits: CallLimits): Promise<number | null>;
  /** Whether `write` and `query` convert a Date and a `WholeNumber` to the cluster's formats, which saves reading its status. */
  readonly convertsParams?: (() => boolean) | undefined;
  /** The rights of its credentials, including implied ones. Absent or null if it has all. */
  rights?(limits: CallLimits): Promise<readonly Right[] | null>;
  /** Those rights, and the databases and tables that they cover. Absent or null if it has all. */
  grant?(limits: CallLimits): Promise<Grant | null>;
  /**
   * Runs a write exactly once. Errors, including those that `operation` throws, are passed to
   * `done`. `code` is the first byte that `operation` writes.
   */
  write(
    operation: (out: ByteWriter) => void,
    limits: CallLimits,
    done: (outcome: WriteOutcome) => void,
    code: number,
  ): void;
  /** Runs a read to completion. May call `done` synchronously. */
  query(
    query: DriverQuery,
    limits: CallLimits,
    done: (error: QuorliteError | null, result: DriverResult | null) => void,
  ): void;
  stream(query: DriverQuery, limits: CallLimits): Promise<DriverStream>;
  export(freshness: Freshness, limits: CallLimits, form: ExportForm): AsyncIterable<Uint8Array>;
  ready(limits: CallLimits): Promise<void>;
  status(limits: CallLimits): Promise<ClusterStatus>;
  settings(limits: CallLimits): Promise<{ readonly [name: string]: number }>;
  metrics(limits: CallLimits): Promise<readonly Metric[]>;
  admin(request: AdminRequest, limits: CallLimits): Promise<ClusterStatus>;
  statements(request: StatementsRequest, limits: CallLimits): Promise<StatementList>;
  backup<T>(request: BackupRequest, limits: CallLimits): Promise<T>;
  snapshot(limits: CallLimits): Promise<{ readonly index: number }>;
  /** Sleeps, for example between two attempts. */
  pause(ms: number, signal: AbortSignal | undefined): Promise<void>;
  /** Calls `respond` now, or sometimes in the next event-loop iteration, so that a loop of refused calls cannot block it. */
  readonly pace?: ((respond: () => void) => void) | undefined;
  /** In a Worker, calls `forget` some time after the current request has ended. Returns a cancel function. */
  readonly onRequestEnd?: ((forget: () => void) => () => void) | undefined;
  /** Monotonic time in milliseconds. */
  monotonicMs(): number;
  /** A number from 0 (inclusive) to 1 (exclusive), for jitter. */
  random(): number;
  close(): Promise<void>;
  /** Present on the driver of a database handle, which closes before the shared query cache does. */
  isClosed?(): boolean;
}

/** The key under which a client exposes its driver to Quorlite's own code. It survives a spread of the client. */
export const DRIVER: unique symbol = /* @__PURE__ */ Symbol.for('quorlite.driver');
