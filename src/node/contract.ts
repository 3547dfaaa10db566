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
import type { DecodedOperation } from '../wire/operation.ts';
import type { Column, CommandOutcome } from '../wire/result.ts';
import type { Params, SqlInput, SqlValue } from '../wire/value.ts';
import type { BackupPart, BackupStatus } from './backup-contract.ts';
import type { FeedSource } from './observers/feed-contract.ts';
import type { Watchers } from './watchers.ts';

/** How fresh a read must be. */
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

/** One member as `GET /v1/cluster` shows it. */
export interface MemberStatus {
  readonly id: number;
  /** Replica ids are shown as strings of 14 hexadecimal digits. */
  readonly replica: string;
  readonly url: string;
  readonly role: 'leader' | 'follower' | 'learner' | 'candidate' | 'unknown';
  readonly voter: boolean;
  /** Known to the leader only; null elsewhere. */
  readonly matchIndex: LogIndex | null;
  readonly lagMs: number | null;
  readonly reachable: boolean;
  /** A learner that is not reachable because it sleeps, until there is something new or somebody asks it. */
  readonly asleep?: boolean | undefined;
  /** What people should know of its data: damage that was set aside, a disk too small for a snapshot. */
  readonly note?: string | undefined;
}

/** The feature level: what the entries of the log may do, so that releases can run beside each other. */
export interface FeatureStatus {
  /** In force. */
  readonly level: number;
  /** The newest one that this node's release can apply. */
  readonly newest: number;
  /** What a higher level waits for; '' when it waits for nothing. */
  readonly waiting: string;
}

/** The cluster as this node sees it. */
export interface ClusterStatus {
  /** 14 hexadecimal digits, '' before founding. */
  readonly clusterId: string;
  /** Number of the leader, null when unknown. */
  readonly leader: number | null;
  readonly leaderUrl: string | null;
  readonly term: Term;
  readonly index: LogIndex;
  readonly node: number;
  readonly replica: string;
  readonly role: 'leader' | 'follower' | 'learner' | 'candidate' | 'observer' | 'unknown';
  readonly members: readonly MemberStatus[];
  /** A sentence about what the node waits for, '' when it serves. */
  readonly waiting: string;
  /** How clients write a Date here, null until the node knows it; absent: `iso`, the node is of the first release. */
  readonly dates?: DateForm | null | undefined;
  /** Absent: the node is of the first release. */
  readonly features?: FeatureStatus | undefined;
  /** Absent: this node has no `backup` in its configuration. */
  readonly backup?: BackupStatus | undefined;
}

/** The part of the status that every answer carries. */
export interface ClusterSummary {
  readonly clusterId: string;
  /** Number of the leader, null when unknown. */
  readonly leader: number | null;
}

/** Health with reasons. */
export interface Health {
  readonly ok: boolean;
  readonly reasons: readonly string[];
}

/** What the leader is asked to do to the cluster; any node forwards it. */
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

/** More of the log was applied here. */
export interface AppliedChange {
  readonly index: LogIndex;
  /** The tables asked for that may have changed, lower-case; null when everything may have (a snapshot came in). */
  readonly tables: readonly string[] | null;
}

/**
 * Calls `listener` when more was applied, with `tables` only when one of them may have changed; returns a function that
 * withdraws it. Throws `BAD_REQUEST`.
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
   * Loads what answers `log`, `feed` and `metrics`, which throw `NOT_READY` before, where it is not here yet. Absent: it is
   * here.
   */
  loadRest?(): Promise<void>;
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

/** One sample for Prometheus. */
export interface Metric {
  /** Such as `quorlite_raft_commit_index`. */
  readonly name: string;
  readonly type: 'counter' | 'gauge';
  /** The histogram of which it is a bucket, the sum or the count. */
  readonly histogram?: string | undefined;
  /** What it is, for people; '' until `metric-texts.ts` has filled it in. */
  readonly help: string;
  readonly value: number;
  readonly labels?: { readonly [name: string]: string } | undefined;
}
