/**
 * What a running node offers to the API and to clients, embedded or remote. Everything completes by callback; promises
 * begin at the client.
 */

import type { SchemaSource, StateMachine } from '../state-machine/contract.ts';
import type { DatabaseExport } from '../state-machine/export.ts';
import type { ByteWriter } from '../wire/bytes.ts';
import type { IdempotencyKey } from '../wire/command.ts';
import type { DateForm } from '../wire/date-text.ts';
import type { LogIndex, ReplicaId, Term } from '../wire/entry.ts';
import type { QuorliteError } from '../wire/error.ts';
import type { MembershipEntry } from '../wire/membership.ts';
import type { NumberBinding } from '../wire/number-binding.ts';
import type { DecodedOperation } from '../wire/operation.ts';
import type { Column, CommandOutcome } from '../wire/result.ts';
import type { Params, SqlInput, SqlValue } from '../wire/value.ts';
import type { BackupPart, BackupStatus } from './backup-contract.ts';
import type { FeedSource } from './observers/feed-contract.ts';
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

/** A write. Without `session` and `key` it takes a sequence of the node's own session. */
export interface WriteRequest {
  /** The operation, encoded, or a function that encodes it (it may throw `BAD_REQUEST`). */
  readonly operation: Uint8Array | ((out: ByteWriter) => void);
  /** The first byte that such a function writes, where it is an operation of a module or a step of a transaction. */
  readonly code?: number | undefined;
  /** The client's own session (opened before with `openSession`). */
  readonly session?:
    | { readonly id: number; readonly sequence: number; readonly acknowledged: number }
    | undefined;
  readonly key?: IdempotencyKey | undefined;
  /** The caller's span, as a W3C `traceparent`. */
  readonly trace?: string | undefined;
  /** Its token, and the tables that it may touch (`wire/scope.ts`). */
  readonly scope?: string | undefined;
  /** How long to wait for an answer; afterwards `TIMEOUT` with an honest outcome. */
  readonly timeoutMs: number;
}

/** Who asks for reads, such as a connection: the same object for all that it asks. */
export interface ReadClient {
  /** Bytes of answers that it has not taken yet. */
  readonly bufferedBytes: number;
}

/** How fresh an answer must be, and how long to wait for that. */
export interface FreshRequest {
  readonly consistency: Consistency;
  /** Not before this index is applied here (with `session`: the floor). */
  readonly minIndex?: LogIndex | undefined;
  /** The history (cluster id) that `minIndex` belongs to; another one is `CLUSTER_MISMATCH`. */
  readonly history?: string | undefined;
  readonly timeoutMs: number;
}

/** A read. */
export interface QueryRequest extends FreshRequest {
  /** The statement, or the name of a module's operation. */
  readonly sql: string;
  readonly params?: Params<SqlInput> | undefined;
  /** It is an operation of a module. */
  readonly call?: boolean | undefined;
  /** The tables that it reads are wanted, too. */
  readonly tables?: boolean | undefined;
  /** As of a write. */
  readonly trace?: string | undefined;
  /** Defaults from the node's limits; `Infinity` for streams. */
  readonly maxRows?: number | undefined;
  readonly maxBytes?: number | undefined;
  /** The tables that it may touch (`wire/scope.ts`), and less engine time than the node's limit. */
  readonly scope?: string | undefined;
  readonly deadlineMs?: number | undefined;
  /** Clients share a node evenly, whatever each of them asks for at once. */
  readonly client?: ReadClient | undefined;
}

/** What a read gave. */
export interface QueryResult {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly SqlValue[])[];
  readonly index: LogIndex;
  /** How far behind the leader the rows may be, milliseconds; null when unknown. */
  readonly lagMs: number | null;
  /** Where they were wanted, and `tablesRead` cannot tell: another node has answered, whose schema may be newer. */
  readonly tables?: readonly string[] | undefined;
}

/** Rows as they come. `next` is called again only after the callback. */
export interface QueryStream {
  readonly columns: readonly Column[];
  readonly index: LogIndex;
  /** At most `maxRows` rows; `done` true at the end (the stream is closed then, also after an error). */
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
   * The last log index that the member is known to store. Only the leader knows it for other members; otherwise null.
   */
  readonly matchIndex: LogIndex | null;
  /** An upper bound on the replication lag in milliseconds, or null if unknown. */
  readonly lagMs: number | null;
  /** Whether the reporting node is connected to the member. */
  readonly reachable: boolean;
  /** True for a hibernating learner. It is unreachable until new log entries or a request wake it. */
  readonly asleep?: boolean | undefined;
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
  /**
   * The format in which clients write a `Date`, or null until the node knows it. Nodes of release 0.1 omit it and use
   * `iso`.
   */
  readonly dates?: DateForm | null | undefined;
  /**
   * How the D1 and Prisma adapters bind whole numbers, or null until the node knows it. Nodes before release 0.3 omit it
   * and use `integer`.
   */
  readonly numbers?: NumberBinding | null | undefined;
  /** The feature level. Nodes of release 0.1 omit it. */
  readonly features?: FeatureStatus | undefined;
  /** The state of the backups. Absent if the node has no `backup` option. */
  readonly backup?: BackupStatus | undefined;
}

/** The part of the status that every answer carries. */
export interface ClusterSummary {
  readonly clusterId: string;
  /** Number of the leader, null when unknown. */
  readonly leader: number | null;
}

/** The result of a health check. */
export interface Health {
  /** Whether the check passed. */
  readonly ok: boolean;
  /** The reasons for a failure, and any warnings. */
  readonly reasons: readonly string[];
}

/** A membership change or leadership transfer. Any node accepts it and forwards it to the leader. */
export type AdminRequest =
  | { readonly op: 'addMember'; readonly id: number; readonly url: string; readonly voter: boolean }
  | { readonly op: 'removeMember'; readonly id: number }
  | { readonly op: 'promote'; readonly id: number }
  | { readonly op: 'transfer'; readonly to?: number | undefined };

/** Which entries of the log are asked for. */
export interface LogRequest {
  /** Index of the first one, or of the first that is still kept; absent: the newest `limit` entries. */
  readonly from?: LogIndex | undefined;
  /** Most entries in the answer, which is cut sooner when they are large. */
  readonly limit: number;
}

/** One command of an entry, read. */
export interface LogCommand {
  /** Who sent it: a client with a session, a request with an idempotency key, or a node. */
  readonly from: 'session' | 'key' | 'node';
  /** Null when its bytes make no sense: every replica refused it. */
  readonly operation: DecodedOperation | null;
}

/** One entry of the log, read. */
export interface LogEntry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: 'empty' | 'commands' | 'membership' | 'level';
  /** Size of the whole record. */
  readonly bytes: number;
  readonly slow: boolean;
  /** What SQL saw as the time, milliseconds since 1970; null for entries without commands. */
  readonly wallMs: number | null;
  /** How many commands there are; `commands` holds the first of them. */
  readonly commandCount: number;
  readonly commands: readonly LogCommand[];
  readonly membership: MembershipEntry | null;
  /** The feature level that it raises the cluster to; absent for entries of other kinds. */
  readonly level?: number | undefined;
}

/** A part of a node's log. */
export interface LogPage {
  /** Ascending. */
  readonly entries: readonly LogEntry[];
  /** First index that is still kept, and the last one; `last` is one less than `first` when the log is empty. */
  readonly first: LogIndex;
  readonly last: LogIndex;
  /** Highest index known to be committed. */
  readonly commit: LogIndex;
  /** Last index applied here. */
  readonly applied: LogIndex;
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

/** The state of a member, and who tells of its changes. */
export interface MemberState {
  readonly replica: { readonly stateMachine: StateMachine };
  readonly watchers: Watchers;
}

/** A running node. */
export interface NodeService {
  readonly id: number;
  readonly url: string;
  readonly replica: ReplicaId;
  /** Of a member: its gate looks up tokens there. */
  readonly inside?: MemberState | undefined;
  /** Absent: none are configured. */
  readonly backups?: BackupPart | undefined;
  /**
   * Monotonic milliseconds, cheap enough for every call: those of one turn of the loop may share a reading. Absent: ask
   * a clock.
   */
  now?(): number;
  /** Runs a write; returns a function that gives up waiting (the write may still happen). */
  write(request: WriteRequest, done: (outcome: CommandOutcome) => void): () => void;
  /** Runs a read to its end; `stale` reads that fit one slice call back before this returns. */
  query(request: QueryRequest, done: Callback<QueryResult>): () => void;
  /**
   * Calls back when what this node shows is as fresh as was asked for, or with the reason why it cannot be: for what is read
   * here without SQL. Returns how to give up.
   */
  whenFresh(request: FreshRequest, done: (error: QuorliteError | null) => void): () => void;
  /**
   * What a `stale` read finds below a key of a cache, at once; null for nothing, undefined when `query` has to be asked. Throws
   * `BAD_REQUEST`.
   */
  peek?(cache: string, key: string, isVolatile: boolean): string | Uint8Array | null | undefined;
  /** Opens a stream of rows. */
  stream(request: QueryRequest, done: Callback<QueryStream>): () => void;
  /** Waits until a leader is known and this node can serve. */
  ready(timeoutMs: number, done: (error: QuorliteError | null) => void): () => void;
  status(): ClusterStatus;
  /** The same as in `status()`, at no cost: the API asks once per request. Absent: `status()` is asked. */
  summary?(): ClusterSummary;
  /**
   * The cluster as its leader sees it, who knows how far the others are. Null when it cannot be asked: no leader is
   * known, or it does not answer within `timeoutMs`. Absent: only the own view is there.
   */
  leaderStatus?(timeoutMs: number, done: (status: ClusterStatus | null) => void): void;
  /** A part of this node's log, for people who look into it. Absent: it cannot be looked into. */
  log?(request: LogRequest): LogPage;
  /** What observers are fed from; the same object each time. Absent: this node feeds nobody. */
  feed?(): FeedSource;
  settings(): { readonly [name: string]: number };
  /** Answers within `timeoutMs`, at the latest with `TIMEOUT`: what was begun may still be finished. */
  admin(request: AdminRequest, timeoutMs: number, done: Callback<ClusterStatus>): void;
  /**
   * Takes a checkpoint now; answers its index. After `timeoutMs`, when it is given, the answer is `TIMEOUT`: the
   * checkpoint may still be finished.
   */
  checkpoint(done: Callback<{ index: LogIndex; bytes: number }>, timeoutMs?: number): void;
  /** The database as a plain SQLite file, chunk by chunk; null at the end. `tables`: all that will be taken of it. */
  openExport(tables?: readonly string[]): DatabaseExport;
  /** What is asked of the schema about failed statements; absent: their errors alone tell. */
  schema?(): SchemaSource | undefined;
  /** Tables that a read touches, lower-case, for guarded transactions. */
  tablesRead(sql: string): readonly string[];
  databaseHash(): { readonly index: LogIndex; readonly hash: string };
  live(): Health;
  readiness(): Health;
  /** All metrics by name: numbers, in the units that the names say. */
  metrics(): readonly Metric[];
  /**
   * Calls back once when the node has stopped by itself (a failed disk, a broken invariant), at once when it has
   * already. Returns a function that withdraws it. Absent: `live()` says so.
   */
  whenFailed?(run: (error: QuorliteError) => void): () => void;
  /**
   * Calls `listener` after more was applied here, at most once for all that came within a moment; a `stale` read shows it.
   * With `tables`, lower-case, only when one of them may have changed. Returns a function that withdraws it.
   */
  onApplied(
    listener: (change: AppliedChange) => void,
    tables: readonly string[] | null,
  ): () => void;
  /**
   * Lets another node lead, when this one does and somebody can; everything is served meanwhile, and afterwards. Absent: this
   * node never leads.
   */
  handOver?(done: () => void): void;
  /** Hands leadership over, drains, flushes and stops. Whoever asks again hears how it ended. */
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
