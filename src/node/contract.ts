/**
 * The interface of a running node, used by the APIs and by embedded and remote clients. All
 * operations complete by callback; promises are used only from the client outwards.
 */

import type { ClusterMachine, SchemaSource } from '../state-machine/contract.ts';
import type { DatabaseExport } from '../state-machine/reads/export.ts';
import type { DateForm } from '../util/date-text.ts';
import type { Deadline } from '../util/deadline.ts';
import type { ErrorCode, QuorliteError } from '../util/error.ts';
import type { ByteWriter } from '../wire/bytes.ts';
import type { IdempotencyKey } from '../wire/command.ts';
import type { DatabaseId } from '../wire/databases.ts';
import type { LogIndex, ReplicaId, Term } from '../wire/entry.ts';
import type { MembershipEntry } from '../wire/membership.ts';
import type { NumberBinding } from '../wire/number-binding.ts';
import type { DecodedOperation } from '../wire/operation.ts';
import type { Column, CommandOutcome } from '../wire/result.ts';
import type { Params, SqlInput, SqlValue } from '../wire/value.ts';
import type { WriteOrder } from '../wire/write-order.ts';
import type { BackupPart, BackupStatus } from './backup-contract.ts';
import type { FeedSource } from './observers/feed-contract.ts';
import type { PullSource } from './pull-contract.ts';
import type { CompactionReport, CompactRequest, EncryptionStatus } from './space/contract.ts';
import type { StatementList, StatementsRequest } from './statements-contract.ts';
import type { Watchers } from './watchers.ts';

/**
 * The consistency level of a read.
 *
 * - `linearizable` (default): sees every write that was acknowledged before the read started.
 * - `session`: sees at least the log index `minIndex`, which gives a client read-your-writes consistency.
 * - `stale`: reads the node's current state without contacting the leader.
 * - `{ maxLagMs }`: reads the node's current state, and fails if it may lag the leader by more than `maxLagMs`.
 */
export type Consistency = 'linearizable' | 'session' | 'stale' | { readonly maxLagMs: number };

/** The position of a write in its client's session. */
export interface ClientSession {
  readonly id: number;
  readonly sequence: number;
  readonly acknowledged: number;
  readonly order?: WriteOrder | undefined;
}

/** Without `session` and `key`, the write is deduplicated by the node's own session. */
export interface WriteRequest extends Deadline {
  /** Default: `main`. */
  readonly database?: DatabaseId | undefined;
  /** The operation, encoded, or a function that encodes it (it may throw `BAD_REQUEST`). */
  readonly operation: Uint8Array | ((out: ByteWriter) => void);
  /** Which operation it is: the first byte of its encoding. The node admits and routes the write by it. */
  readonly code: number;
  /** The client's session, which must have been opened with `openSession`. */
  readonly session?: ClientSession | undefined;
  readonly key?: IdempotencyKey | undefined;
  /** The caller's span, as a W3C `traceparent`, optionally followed by a space and a `tracestate`. */
  readonly trace?: string | undefined;
  /** The caller's token and the tables that it may access (`wire/access/scope.ts`). */
  readonly scope?: string | undefined;
  /** Lowers the step budget of the write's trial run, if it turns out to be long. */
  readonly maxSteps?: number | undefined;
  /** It comes from a token without the `admin` right, and may not use the reserve of the write queue. */
  readonly isOfToken?: boolean | undefined;
  /** Its caller does not read this node's replica directly, so a node that is catching up responds before it has applied the write. */
  readonly isRemote?: boolean | undefined;
}

/** Identifies the source of reads, such as a connection. It is compared by identity. */
export interface ReadClient {
  /** Bytes of responses that the client has not consumed yet. */
  readonly bufferedBytes: number;
}

/** The required consistency of a read, and how long to wait for it. */
export interface FreshRequest extends Deadline {
  readonly consistency: Consistency;
  /** The read waits until this index is applied locally. */
  readonly minIndex?: LogIndex | undefined;
  /**
   * The id of the cluster that `minIndex` belongs to. Another cluster fails with
   * `CLUSTER_MISMATCH`.
   */
  readonly history?: string | undefined;
  /** The token whose share of the node's pools the read uses. Default: `ADMIN`. */
  readonly owner?: string | undefined;
  /** For `whenFresh`: the callback does the work of a read, so it takes its turn among those of this database. */
  readonly inTurnOf?: DatabaseId | undefined;
  /** For `whenFresh`: the caller runs SQL in this database, so it also waits while that is held. */
  readonly runsSqlIn?: DatabaseId | undefined;
  /** For `whenFresh`: the caller only needs a quorum's confirmation of the leader, and waits for no entry to be applied. */
  readonly readsNothing?: boolean | undefined;
}

/** How long to wait for the name of a database. For a remote caller, a node that is catching up asks the leader. */
export type NameRequest = Omit<FreshRequest, 'consistency'> & Pick<WriteRequest, 'isRemote'>;

export interface QueryRequest extends FreshRequest {
  /** Lets a sole voter complete a linearizable query before `query` returns. It needs a clock that advances while code runs. */
  readonly mayRunNow?: boolean | undefined;
  /** Default: `main`. */
  readonly database?: DatabaseId | undefined;
  /** The statement, or the name of a module's operation. */
  readonly sql: string;
  readonly params?: Params<SqlInput> | undefined;
  /** `sql` names a module operation. */
  readonly call?: boolean | undefined;
  /** An operator's read, which the database's `readMs` does not limit. It requires the `admin` right. */
  readonly isUnlimited?: boolean | undefined;
  /** See `ReadRequest.timeZone`. Only the node's own clients set it, and the other processes that share its directory. */
  readonly timeZone?: string | undefined;
  /** The node's own read, which also runs while the database is held. */
  readonly isMaintenance?: boolean | undefined;
  /** The caller also needs the tables that the query reads. */
  readonly tables?: boolean | undefined;
  /** See `WriteRequest.trace`. */
  readonly trace?: string | undefined;
  /** Defaults from the node's limits; `Infinity` for streams. */
  readonly maxRows?: number | undefined;
  readonly maxBytes?: number | undefined;
  /**
   * The tables that the query may access (`wire/access/scope.ts`). `deadlineMs` lowers the node's limit on
   * engine time.
   */
  readonly scope?: string | undefined;
  readonly deadlineMs?: number | undefined;
  /** For live queries. It receives the pages of a read that finishes within one slice. */
  readonly onPages?: ((pages: readonly number[]) => void) | undefined;
  /** Clients get equal shares of the node, however many reads each sends. */
  readonly client?: ReadClient | undefined;
  /** The name of the caller's token, for the list of running statements. */
  readonly token?: string | undefined;
  /** The id of the caller's stored token. A leader that runs the read for a follower checks that it is still valid. */
  readonly tokenId?: string | undefined;
  /** The caller completes the result from this node's state, so no other node may run the read. */
  readonly staysHere?: true | undefined;
}

export interface QueryResult {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly SqlValue[])[];
  readonly index: LogIndex;
  /** Upper bound of the rows' lag behind the leader; null if unknown. */
  readonly lagMs: number | null;
  /**
   * Set if they were requested and another node ran the query. Its schema may be newer than the one
   * `tablesRead` uses.
   */
  readonly tables?: readonly string[] | undefined;
}

/** A stream of rows. `next` must not be called again before its callback. */
export interface QueryStream {
  readonly columns: readonly Column[];
  readonly index: LogIndex;
  /**
   * Returns up to `maxRows` rows. `done` is true at the end or after an error, and the stream is
   * then closed.
   */
  next(
    maxRows: number,
    callback: (error: QuorliteError | null, rows: SqlValue[][], done: boolean) => void,
  ): void;
  close(): void;
}

/** A member of the cluster, as returned by `GET /v1/cluster`. */
export interface MemberStatus {
  /** The node id. */
  readonly id: number;
  /** The replica id, as 14 hexadecimal digits. It changes when the node restarts with an empty data directory. */
  readonly replica: string;
  /** The URL that the member advertises. */
  readonly url: string;
  /** The member's Raft role, as known to the reporting node. */
  readonly role: 'leader' | 'follower' | 'learner' | 'candidate' | 'unknown';
  /** Whether the member votes and counts towards the quorum. */
  readonly voter: boolean;
  /**
   * The last log index that the member is known to store. Only the leader knows it for other members, once they have
   * responded to it; otherwise null.
   */
  readonly matchIndex: LogIndex | null;
  /** An upper bound on the replication lag in milliseconds, or null if unknown. */
  readonly lagMs: number | null;
  /** Whether the reporting node is connected to the member. */
  readonly reachable: boolean;
  /** The reporting node's link to the member. Absent without a connection, and for the node itself. */
  readonly link?:
    | {
        /** The round trip in milliseconds, without time spent in queues. */
        readonly rttMs: number;
        /** The throughput when the link was last the bottleneck, or null if it never was. */
        readonly bytesPerSecond: number | null;
        /** How to change the reporting node's settings that do not suit the link. */
        readonly advice: readonly string[];
      }
    | undefined;
  /** The member's option `leaderPriority`. Absent if it is 0, or the member is unreachable. */
  readonly leaderPriority?: number | undefined;
  /** True for a hibernating learner. It is unreachable until new log entries or a request wake it. */
  readonly asleep?: boolean | undefined;
  /** True if the member's disk has less free space than its limit `minFreeBytes`. */
  readonly diskFull?: boolean | undefined;
  /**
   * A warning about the member's storage, such as damaged data that was set aside or a disk too small for a snapshot.
   */
  readonly note?: string | undefined;
}

/**
 * The feature level of the cluster. It determines how log entries are applied, so that different releases can run
 * together.
 */
export interface FeatureStatus {
  /** The current feature level. */
  readonly level: number;
  /** The highest feature level that this node's release supports. */
  readonly newest: number;
  /** What prevents a higher level, or an empty string. */
  readonly waiting: string;
}

/** The SQL engines of the cluster. Each is named `name/version/hash`. */
export interface EngineStatus {
  /** The engine in force. */
  readonly current: string;
  /** The engine in force and all others that a member has. Observers report none. */
  readonly available: readonly {
    readonly name: string;
    /** The ids of the members that lack it or are unreachable. A switch requires that there are none. */
    readonly missingOn: readonly number[];
  }[];
  /** What prevents the upgrade to the engine that the reporting node is configured with, or an empty string. */
  readonly waiting: string;
  /** The ids of up to 100 databases with a wrong index from another engine that was not rebuilt. Only the leader reports them. */
  readonly staleIndexes?: readonly number[];
  /** The same for stored generated columns whose values the engine in force computes differently. */
  readonly staleColumns?: readonly number[];
}

/** The state of the cluster as seen by one node. */
export interface ClusterStatus {
  /** The cluster id, as 14 hexadecimal digits. Empty before bootstrap. */
  readonly clusterId: string;
  /** The node id of the leader, or null if no leader is known. */
  readonly leader: number | null;
  /** The URL of the leader, or null if no leader is known. */
  readonly leaderUrl: string | null;
  /** The current Raft term. */
  readonly term: Term;
  /** The last log index that the reporting node has applied. */
  readonly index: LogIndex;
  /** The id of the reporting node. */
  readonly node: number;
  /** The replica id of the reporting node, as 14 hexadecimal digits. */
  readonly replica: string;
  /** The role of the reporting node. */
  readonly role: 'leader' | 'follower' | 'learner' | 'candidate' | 'observer' | 'unknown';
  /** All voters and learners, ordered by node id. */
  readonly members: readonly MemberStatus[];
  /** Why the node is not ready, or an empty string if it is ready. */
  readonly waiting: string;
  /** The format in which clients write a `Date`, or null until the node knows it. */
  readonly dates: DateForm | null;
  /** How the D1 and Prisma adapters bind whole numbers, or null until the node knows it. */
  readonly numbers: NumberBinding | null;
  /** The feature level. */
  readonly features: FeatureStatus;
  /** The SQL engines. Absent for a token that has only the `sync` right. */
  readonly engines?: EngineStatus | undefined;
  /** The state of the backups. Absent if the node has no `backup` option. */
  readonly backup?: BackupStatus | undefined;
  /** The encryption at rest of the reporting node. Absent if it has none. */
  readonly encryption?: EncryptionStatus | undefined;
  /** The ids of up to 100 databases in which the daily cleaning has left deleted data. Only the leader reports them. */
  readonly unerased?: readonly number[] | undefined;
  /** True while writes wait for a long write, or for data that is moving over a slow link between nodes. Otherwise absent. */
  readonly longWrite?: boolean | undefined;
}

/** The part of the status that is included in every response. */
export interface ClusterSummary {
  readonly clusterId: string;
  /** The leader's node id, or null if unknown. */
  readonly leader: number | null;
}

/** The result of a health check. */
export interface Health {
  /** Whether the check passed. */
  readonly ok: boolean;
  /** The reasons for a failure, and any warnings. */
  readonly reasons: readonly string[];
}

/** Options of a membership change. */
export interface MemberChangeFlags {
  /**
   * Makes the change even if its result has no reachable majority. Writes then fail until enough voters are reachable.
   */
  readonly force?: boolean | undefined;
  /** Only checks the change: it fails as the change would, and otherwise returns the unchanged status. */
  readonly dryRun?: boolean | undefined;
}

/** A membership change. It fails with `BAD_REQUEST` if its result has no reachable majority. */
export type MemberRequest = MemberChangeFlags &
  (
    | {
        readonly op: 'addMember';
        readonly id: number;
        readonly url: string;
        readonly voter: boolean;
      }
    | { readonly op: 'removeMember'; readonly id: number }
    | { readonly op: 'promote'; readonly id: number }
    | { readonly op: 'demote'; readonly id: number }
  );

/** A membership change, leadership transfer or engine switch. Any node accepts it and forwards it to the leader. */
export type AdminRequest =
  | MemberRequest
  | { readonly op: 'switchEngine'; readonly engine: string; readonly dryRun?: boolean | undefined }
  | { readonly op: 'transfer'; readonly to?: number | undefined };

/** Selects a range of the log. */
export interface LogRequest {
  /**
   * The first index, raised to the oldest retained one. By default, the newest `limit` entries are
   * returned.
   */
  readonly from?: LogIndex | undefined;
  /** Maximum number of entries. Fewer are returned if they are large. */
  readonly limit: number;
  /** Returns the newest committed entries up to this index instead, with all their commands. */
  readonly searchUpTo?: LogIndex | undefined;
}

/** A decoded command of a log entry. */
export interface LogCommand {
  /** Its origin: a client session, a request with an idempotency key, or a node. */
  readonly from: 'session' | 'key' | 'node';
  /** Null if it cannot be decoded, in which case every replica rejected it. */
  readonly operation: DecodedOperation | null;
  /** Set for a long write. Its first attempt, in an earlier entry, had no effect. */
  readonly long?: true | undefined;
  /** Set for the record of a long write that failed on the leader. Its operation is a tick. */
  readonly failed?: ErrorCode | undefined;
}

/** A decoded log entry. */
export interface LogEntry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: 'empty' | 'commands' | 'membership' | 'level' | 'engine';
  /** The database of its commands. Absent for `main` and for entries of the cluster. */
  readonly databaseId?: DatabaseId | undefined;
  /** The name of that database, or `#ID` if it was deleted. */
  readonly database?: string | undefined;
  /** Size of the whole record. */
  readonly bytes: number;
  readonly slow: boolean;
  /** The time that SQL saw, in Unix milliseconds; null for entries without commands. */
  readonly wallMs: number | null;
  /** The total number of commands. `commands` may hold only the first ones. */
  readonly commandCount: number;
  readonly commands: readonly LogCommand[];
  readonly membership: MembershipEntry | null;
  /** The new feature level, for entries of kind `level`. */
  readonly level?: number | undefined;
  /** The new engine, for entries of kind `engine`. */
  readonly engine?: string | undefined;
}

/** A range of a node's log. */
export interface LogPage {
  /** Ascending. */
  readonly entries: readonly LogEntry[];
  /** The first retained index. `last` is `first - 1` if the log is empty. */
  readonly first: LogIndex;
  readonly last: LogIndex;
  /** Highest index known to be committed. */
  readonly commit: LogIndex;
  /** Last index applied here. */
  readonly applied: LogIndex;
  /** In a search: the index of the newest entry that set the date back. */
  readonly correctedAt?: LogIndex | undefined;
}

/** The argument of an `onApplied` listener, which is called after the node has applied new log entries. */
export interface AppliedChange {
  /** The last applied log index. */
  readonly index: LogIndex;
  /**
   * The watched tables that may have changed, in lower case. Null if any table may have changed, as after a snapshot.
   */
  readonly tables: readonly string[] | null;
}

/**
 * Calls `listener` after the node has applied new log entries. With `tables`, calls it only if one of those tables
 * may have changed. Returns a function that removes the listener. Throws `BAD_REQUEST` for invalid arguments.
 */
export type OnApplied = (
  listener: (change: AppliedChange) => void,
  tables?: readonly string[],
) => () => void;

/** Called once. */
export type Callback<T> = (error: QuorliteError | null, value: T | null) => void;

/** Hands back calls while a node cannot serve. */
export interface OutageWatch {
  /** The error with which to hand back a new write or linearizable read, or null. */
  refusal(deadline: Deadline): QuorliteError | null;
  /** Calls `end` repeatedly while the call should be handed back. Returns a function that stops that. */
  watch(deadline: Deadline, end: (error: QuorliteError) => void): () => void;
}

/** A member's state machine, and the watchers that are notified when it changes. */
export interface MemberState {
  readonly replica: {
    readonly stateMachine: ClusterMachine;
    readonly slowLink?: string;
  };
  /** The leader's recent status, while this node is catching up. */
  readonly viewOfLeader?: ClusterStatus | null;
  readonly watchers: Watchers;
  readonly availability?: OutageWatch | undefined;
  /** Absent if the runtime serves no shared data. */
  readonly pulls?: PullSource | undefined;
  /** While a runtime has set this, callers without the `admin` right get its error. */
  refuseNonAdmins?: (() => QuorliteError) | undefined;
  readonly timeouts?: { readonly quorumRttMs: number; readonly storeMs?: number };
  /**
   * While the node catches up or waits for a long entry, asks the leader whether the local tokens are current. Otherwise returns
   * false without calling `done`.
   */
  confirmTokens?(timeoutMs: number, done: (error: QuorliteError | null) => void): boolean;
  /** Unlike the whole status, it is cheap enough for every call. */
  formatStatus?(): FormatStatus;
}

/** The part of the status that decides how a client encodes parameters. */
export type FormatStatus = Pick<ClusterStatus, 'waiting' | 'dates' | 'numbers'>;

/** A running node. */
export interface NodeService {
  readonly id: number;
  readonly url: string;
  readonly replica: ReplicaId;
  /** The database that an observer follows, and serves in place of `main`. */
  readonly databaseName?: string | undefined;
  /** Set by `inDatabase`. Without it, the `database` of each call defaults to `main`. */
  readonly databaseId?: DatabaseId | undefined;
  /**
   * Resolves a name, synchronously if this node knows it. Otherwise the node catches up before it reports `NOT_FOUND`.
   * Absent where there is only one database. Returns a cancel function.
   */
  findDatabase?(name: string, wait: NameRequest, done: Callback<DatabaseId>): () => void;
  /** Present on members. Access control looks up tokens in it. */
  readonly inside?: MemberState | undefined;
  /** Absent if no backup is configured. */
  readonly backups?: BackupPart | undefined;
  /**
   * Monotonic milliseconds, cheap enough to call per request, because calls in one loop iteration
   * may share a reading.
   */
  now?(): number;
  /** Runs a write. Returns a function that aborts the wait; the write may still take effect. */
  write(request: WriteRequest, done: (outcome: CommandOutcome) => void): () => void;
  /**
   * Runs a read. A `stale` read that fits into one slice calls back synchronously. Returns a cancel
   * function.
   */
  query(request: QueryRequest, done: Callback<QueryResult>): () => void;
  /**
   * Waits until the local state has the requested consistency, for reads that bypass SQL. Returns a
   * cancel function.
   */
  whenFresh(request: FreshRequest, done: (error: QuorliteError | null) => void): () => void;
  /**
   * A synchronous `stale` read of one cache key. Returns null for a miss, and undefined if the
   * caller must use `query`. Throws `BAD_REQUEST`.
   */
  peek?(
    cache: string,
    key: string,
    isVolatile: boolean,
    database?: DatabaseId,
  ): string | Uint8Array | null | undefined;
  /** Opens a stream of rows. */
  stream(request: QueryRequest, done: Callback<QueryStream>): () => void;
  /** Waits until a leader is known and this node can serve. With `restarts`, an observer's download restarts the timeout. */
  ready(
    timeoutMs: number,
    done: (error: QuorliteError | null) => void,
    restarts?: boolean,
  ): () => void;
  /** Whether there is fresh evidence that a long write runs on the leader, is being applied here, or is crossing a slow link. */
  hasLongWrite?(): boolean;
  status(): ClusterStatus;
  /**
   * A cheap subset of `status()`, which the API reads for every request. If absent, use `status()`.
   */
  summary?(): ClusterSummary;
  /**
   * The leader's status, which includes the progress of all members. Null if no leader is known or
   * it does not respond within `timeoutMs`.
   */
  leaderStatus?(timeoutMs: number, done: (status: ClusterStatus | null) => void): void;
  /** Lists log entries for operators. */
  log?(request: LogRequest): LogPage;
  /** The source for replicating to observers. Always returns the same object. */
  feed?(database?: DatabaseId): FeedSource;
  settings(database?: DatabaseId): { readonly [name: string]: number };
  /** Completes within `timeoutMs`. After a `TIMEOUT` the change may still take effect. */
  admin(request: AdminRequest, timeoutMs: number, done: Callback<ClusterStatus>): void;
  /** Lists the running statements of all members, or cancels one. */
  statements(request: StatementsRequest, timeoutMs: number, done: Callback<StatementList>): void;
  /** Takes a checkpoint now. After a `TIMEOUT` the checkpoint may still complete. */
  checkpoint(done: Callback<{ index: LogIndex; bytes: number }>, timeoutMs?: number): void;
  /** Starts a compaction of the whole cluster, or reports on it. Absent on observers. */
  compact?(request: CompactRequest, done: Callback<CompactionReport>): void;
  /**
   * Opens the database as a SQLite file, to be read in chunks. `tables` names all tables that the
   * caller will use.
   */
  openExport(tables?: readonly string[], database?: DatabaseId): DatabaseExport;
  /** The schema, for explaining failed statements. */
  schema?(database?: DatabaseId): SchemaSource | undefined;
  /** The `tables` of a guard for a read: those that it accesses, in lower case. `known` is `QueryResult.tables`. */
  tablesRead(sql: string, database?: DatabaseId, known?: readonly string[]): readonly string[];
  databaseHash(database?: DatabaseId): { readonly index: LogIndex; readonly hash: string };
  live(): Health;
  readiness(): Health;
  metrics(): readonly Metric[];
  /**
   * Calls `run` once when the node stops because of a failed disk or a broken invariant, or
   * immediately if it already has. Returns a cancel function. If absent, poll `live()`.
   */
  whenFailed?(run: (error: QuorliteError) => void): () => void;
  /**
   * Calls `listener` after entries were applied, once per short interval; a `stale` read then sees
   * them. With `tables` (lower case), only if one of them may have changed. Returns a function that
   * removes the listener.
   */
  onApplied(
    listener: (change: AppliedChange) => void,
    tables: readonly string[] | null,
    database?: DatabaseId,
  ): () => void;
  /**
   * Transfers leadership, if this node leads and has a successor. The node keeps serving. Absent if
   * it can never lead.
   */
  handOver?(done: () => void): void;
  /**
   * Transfers leadership, drains requests, flushes the log and stops. Repeated calls get the same
   * result.
   */
  shutdown(done: (error: Error | null) => void): void;
}

/** One Prometheus sample. */
export interface Metric {
  /** The metric name, such as `quorlite_raft_commit_index`. */
  readonly name: string;
  /** The Prometheus metric type. */
  readonly type: 'counter' | 'gauge';
  /** The name of the histogram, if this sample is one of its buckets, its sum or its count. */
  readonly histogram?: string | undefined;
  /** A description of the metric. */
  readonly help: string;
  /** The current value, in the unit that the name indicates. */
  readonly value: number;
  /** The label values by name. */
  readonly labels?: { readonly [name: string]: string } | undefined;
}
