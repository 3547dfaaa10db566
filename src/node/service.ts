/**
 * The `NodeService` of a cluster member: the entry point of every request. It passes writes to
 * `writes/proposals.ts` and reads to `reads/read-gate.ts`.
 *
 * Before that, it refuses what this node cannot serve, diverts the calls of volatile caches to their own Raft group, and
 * gives each write a session or a key, so that it can be resent. All other requests go to the component that owns them.
 */

import { randomId } from '../platform/contract.ts';
import type { SchemaSource, StateMachine } from '../state-machine/contract.ts';
import { withHistory } from '../state-machine/history/guards.ts';
import type { DurableCaches } from '../state-machine/modules/cache/state.ts';
import { deadlineOf, startCountdown } from '../util/deadline.ts';
import { amendError, asQuorliteError, QuorliteError } from '../util/error.ts';
import { type CommandHeader, KEY_HASH_BYTES } from '../wire/command.ts';
import {
  type DatabaseId,
  type DatabaseInfo,
  databaseReplaced,
  invalidDatabaseName,
  isDatabaseDeleted,
  isDatabaseName,
  MAIN_ID,
  noSuchDatabase,
} from '../wire/databases.ts';
import { GET, isVolatile, TOUCH, VOLATILE_CODES } from '../wire/modules/cache.ts';
import { LIST, SET_READ_ONLY } from '../wire/modules/databases.ts';
import { COMMIT_CODE, STEP_CODE } from '../wire/operation.ts';
import { type CommandOutcome, failureOf } from '../wire/result.ts';
import { admitWrite } from './admit-write.ts';
import type { BackupPart } from './backup-contract.ts';
import type {
  AdminRequest,
  AppliedChange,
  Callback,
  ClusterStatus,
  ClusterSummary,
  FreshRequest,
  Health,
  LogPage,
  LogRequest,
  Metric,
  NameRequest,
  NodeService,
  QueryRequest,
  QueryResult,
  QueryStream,
  WriteRequest,
} from './contract.ts';
import { databaseWatchers } from './database-watchers.ts';
import { isAhead, machineOf } from './in-database.ts';
import { Node } from './node.ts';
import type { NodeOptions } from './node-options.ts';
import { AppliedListeners } from './observers/applied-listeners.ts';
import type { NodeFeeds } from './observers/feed.ts';
import type { FeedSource } from './observers/feed-contract.ts';
import { PARTS } from './parts.ts';
import { ADMIN } from './pools.ts';
import { CacheTouches } from './reads/cache-touches.ts';
import { ModuleReads } from './reads/module-reads.ts';
import { formatId } from './reports/format-id.ts';
import { readLogPage } from './reports/log-page.ts';
import { nodeMetrics } from './reports/metrics.ts';
import { liveness, readiness } from './reports/status.ts';
import { askMembers } from './running-statements.ts';
import { handOver, shutdownNode } from './shutdown.ts';
import { Compaction } from './space/compaction.ts';
import type { CompactionReport, CompactRequest } from './space/contract.ts';
import type { StatementList, StatementsRequest } from './statements-contract.ts';
import type { VolatilePart } from './volatile/contract.ts';
import { afterVolatileSwitch } from './volatile/copy-switch.ts';
import { copyOperation } from './writes/encode-command.ts';
import { isCatchingUp, isPremature } from './writes/premature.ts';

type WriteDone = (outcome: CommandOutcome) => void;

/** One try to start a write. */
interface Attempt {
  readonly request: WriteRequest;
  /** Admission may wrap it. A later attempt continues with the wrapped callback. */
  done: WriteDone;
  readonly isFirst: boolean;
  /** Whether the write may still wait for this node to catch up. */
  readonly mayWait: boolean;
}

/** Opens the storage, recovers and starts. Throws `CORRUPT`, `STORAGE_FAILED`, `CONFIG_INVALID`. */
export function openNode(options: NodeOptions): NodeService {
  return openInspectedNode(options).service;
}

/** Like `openNode`, but also exposes the node's internals, for servers, the simulator and the demo. */
export function openInspectedNode(options: NodeOptions): {
  readonly service: NodeService;
  readonly inside: Node;
} {
  const node = new Node(options, PARTS);
  const service = new Service(node);
  node.service = service;
  node.start();
  return { service, inside: node };
}

class Service implements NodeService {
  readonly #node: Node;
  /** Callbacks that wait for the shutdown. */
  readonly #ending: ((error: Error | null) => void)[] = [];
  #hasEnded = false;
  /** The error of the completed shutdown, if any. */
  #endError: Error | null = null;
  readonly #applied: AppliedListeners;
  /** Created by the first module read. */
  #moduleReads: ModuleReads | null = null;
  /** Created by the first read of a durable cache. */
  #touches: CacheTouches | null = null;
  #feeds: NodeFeeds | null = null;
  #compaction: Compaction | null = null;

  constructor(node: Node) {
    this.#node = node;
    node.session.postpone = (error, request, done) =>
      isPremature(node, error) ? this.#writeWhenFresh(request, done) : undefined;
    this.#applied = new AppliedListeners(node.options, databaseWatchers(node), (database) =>
      this.#machine(database),
    );
  }

  get id(): number {
    return this.#node.options.node;
  }

  get url(): string {
    return this.#node.options.url;
  }

  get replica(): number {
    return this.#node.self;
  }

  get inside(): Node {
    return this.#node;
  }

  get backups(): BackupPart | undefined {
    return this.#node.backups;
  }

  #machine(database?: DatabaseId): StateMachine {
    return machineOf(this.#node.replica.stateMachine, database);
  }

  findDatabase(name: string, wait: NameRequest, done: Callback<DatabaseId>): () => void {
    const find = (): DatabaseId | null => this.#machine().databases.find(name)?.database.id ?? null;
    const known = find();
    if (known !== null) {
      done(null, known);
      return nothing;
    }
    if (!isDatabaseName(name)) {
      done(invalidDatabaseName(), null);
      return nothing;
    }
    const findHere = (error: QuorliteError | null): void => {
      const id = find();
      const { databases } = this.#machine();
      const hidden = databases.recordOf(name);
      if (id !== null) done(null, id);
      else done(error ?? (hidden ? databases.absence(hidden.id) : noSuchDatabase(name)), null);
    };
    // This node may lag, so only a linearizable read shows that the database does not exist.
    const fresh = { ...wait, consistency: 'linearizable' } as const;
    // The access of a token is checked in the local catalog.
    const mayAskLeader = (wait.isRemote || wait.failover) && (wait.owner ?? ADMIN) === ADMIN;
    if (!mayAskLeader) return this.whenFresh(fresh, findHere);
    const list = { ...fresh, call: true, sql: LIST.name, params: [name, '', 1] };
    return this.#hereOrOnLeader(list, findHere, (error, result) => {
      if (error) return done(error, null);
      const [first]: DatabaseInfo[] = JSON.parse(result!.rows[0]![0] as string);
      if (first?.name === name) done(null, first.id);
      else done(noSuchDatabase(name), null);
    });
  }

  /** Calls `here` like `whenFresh`, unless the leader runs the query first. */
  #hereOrOnLeader(
    request: QueryRequest,
    here: (error: QuorliteError | null) => void,
    done: Callback<QueryResult>,
  ): () => void {
    const refusal = this.#refuseRead(request);
    if (!refusal) return this.#node.replica.reads.whenFresh(request, here, 'query', done);
    here(refusal);
    return nothing;
  }

  now(): number {
    return this.#node.replica.clock.now();
  }

  // Writes. Each of these methods that starts one returns a function that aborts it.

  write(request: WriteRequest, respond: WriteDone): () => void {
    const done = request.database ? this.#reportingReplaced(request, respond) : respond;
    const attempt: Attempt = { request, done, isFirst: true, mayWait: true };
    return this.#try(attempt) ?? this.#writeWhenFresh(request, attempt.done);
  }

  /** Starts or fails the write. Returns null instead if it must wait until this node has caught up. */
  #try(attempt: Attempt): (() => void) | null {
    const { request } = attempt;
    try {
      return this.#start(attempt);
    } catch (thrown) {
      const error = this.#explain(thrown);
      if (attempt.mayWait && isPremature(this.#node, error)) return null;
      const mayHaveFullWindow = error.code === 'OVERLOADED' && !isDeduplicated(request);
      if (mayHaveFullWindow && request.code === COMMIT_CODE) return this.#commitWithKey(attempt);
      attempt.done({ ok: false, index: 0, error });
      return nothing;
    }
  }

  /** Like `#try`, but throws a refusal. Nothing was accepted then. */
  #start(attempt: Attempt): (() => void) | null {
    const node = this.#node;
    const { request } = attempt;
    const { code } = request;
    if (node.shuttingDown) {
      const failure = this.#failure;
      if (failure !== undefined) throw amendError(failure, { outcome: 'not-applied' });
      throw new QuorliteError('SHUTTING_DOWN', 'this node is shutting down');
    }
    if (node.removedAt !== null) throw removed();
    if (node.pristine && node.joining.refusal) throw node.joining.refusal;
    const isVolatileWrite = code >= VOLATILE_CODES;
    if (request.isRemote && (isVolatileWrite || code === SET_READ_ONLY.code)) {
      const abort = node.peering?.relay.write(request, attempt.done);
      if (abort) return abort;
      if (isVolatileWrite && attempt.mayWait && this.#awaitsVolatileReplica) return null;
    }
    if (isVolatileWrite) return this.#volatile(true).write(request, attempt.done);
    if (code === SET_READ_ONLY.code && attempt.isFirst)
      attempt.done = afterVolatileSwitch(node, request, attempt.done);
    admitWrite(node, request);
    attempt.done = node.options.storage.guard?.admit(request, code, attempt.done) ?? attempt.done;
    this.#touches?.flush(request.database);
    return this.#submit(request, attempt.done);
  }

  #explain(refusal: unknown): QuorliteError {
    return this.#node.featureLevels.explain(asQuorliteError(refusal, 'not-applied'));
  }

  #submit(request: WriteRequest, done: WriteDone): () => void {
    const { session, replica } = this.#node;
    const needsNodeSession = !isDeduplicated(request) && request.code !== STEP_CODE;
    if (needsNodeSession) {
      const handle = session.write(request, done);
      return () => session.abandon(handle, aborted);
    }
    const header = this.#headerOf(request);
    const write = replica.proposals.submit(request, header, done);
    return () => replica.proposals.abandon(write, aborted);
  }

  #headerOf({ session, key }: WriteRequest): CommandHeader {
    if (!session) return { session: 0, sequence: 0, acknowledged: 0, key };
    const { id, sequence, acknowledged, order } = session;
    return { session: id, sequence, acknowledged, order, key };
  }

  /**
   * A lagging node may resolve a name to a database that was deleted and created again, so `NOT_FOUND` would be wrong.
   * The write does not follow the name, which may now belong to another tenant.
   */
  #reportingReplaced({ database, timeoutMs }: WriteRequest, done: WriteDone): WriteDone {
    const name = this.#machine().databases.get(database!)?.database.name;
    if (name === undefined) return done;
    return (outcome) => {
      const failure = failureOf(outcome);
      if (!failure || !isDatabaseDeleted(failure)) return done(outcome);
      this.whenFresh({ consistency: 'linearizable', timeoutMs }, (error) => {
        const isMissing = !error && !this.#machine().databases.find(name);
        done(isMissing ? outcome : { ok: false, index: outcome.index, error: databaseReplaced() });
      });
    };
  }

  /** Writes that wait for this commit's lock can fill the window of the node's session, so a key deduplicates it instead. */
  #commitWithKey({ request, done }: Attempt): () => void {
    const { entropy } = this.#node.options.platform;
    const key = `${randomId(entropy)} ${randomId(entropy)}`;
    const hash = new Uint8Array(KEY_HASH_BYTES);
    const keyed = { ...request, key: { scope: '', key, hash } };
    try {
      return this.#start({ request: keyed, done, isFirst: false, mayWait: false })!;
    } catch (thrown) {
      done({ ok: false, index: 0, error: this.#explain(thrown) });
      return nothing;
    }
  }

  /**
   * Tries again when this node has caught up, and knows the current feature level and settings. The write of a remote
   * client is also tried when the leader's status arrives.
   */
  #writeWhenFresh(given: WriteRequest, done: WriteDone): () => void {
    const node = this.#node;
    const leftMs = startCountdown(given, () => this.now());
    const operation = copyOperation(given.operation);
    let abort: (() => void) | undefined;
    const refuse = (error: QuorliteError): void => {
      abort = nothing;
      done({ ok: false, index: 0, error: amendError(error, { outcome: 'not-applied' }) });
    };
    const retry = (mayWait: boolean): void => {
      const request = { ...given, operation, timeoutMs: leftMs() };
      const attempt: Attempt = { request, done, isFirst: false, mayWait };
      abort = this.#try(attempt) ?? this.#writeWhenFresh(request, attempt.done);
    };
    let unwatch = nothing;
    if (given.isRemote && !node.viewOfLeader) {
      unwatch = node.watchers.until(
        () => node.viewOfLeader ?? undefined,
        () => {
          leave();
          retry(true);
        },
      );
    }
    const leave = this.whenFresh({ consistency: 'linearizable', ...deadlineOf(given) }, (error) => {
      unwatch();
      if (error) refuse(error);
      else retry(false);
    });
    return () => {
      unwatch();
      leave();
      if (abort) abort();
      else refuse(aborted('not-applied'));
    };
  }

  // Reads.

  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const refusal = this.#refuseRead(request);
    if (refusal) {
      done(refusal, null);
      return nothing;
    }
    const { reads, isBelowFloor } = this.#node.replica;
    if (!request.call) return reads.query(request, done);
    // An old state may lack the operation, and a linearizable read waits for the floor.
    const call = isBelowFloor ? ({ ...request, consistency: 'linearizable' } as const) : request;
    return this.#queryModule(call, done);
  }

  /** For a call, `request.sql` names the operation. */
  #queryModule(request: QueryRequest, done: Callback<QueryResult>): () => void {
    let moduleReads: ModuleReads;
    try {
      if (isVolatile(request.sql)) return this.#queryVolatile(request, done);
      moduleReads = this.#readsOfModules();
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
      return nothing;
    }
    const { guard } = this.#node.options.storage;
    return moduleReads.run(request, (error, result) => {
      const expired = !request.sql.startsWith('query.') && guard?.refuseExpired();
      if (expired) return done(expired, null);
      const hasReadCache = result && request.sql === GET.name;
      if (hasReadCache) this.#cacheTouches()?.noteGet(request.params, request.database);
      if (!error) return done(null, result);
      const isTooEarly = error.code === 'NOT_SUPPORTED' && isPremature(this.#node, error);
      if (isTooEarly) done(new QuorliteError('NOT_READY', 'this node has not caught up yet'), null);
      else done(this.#node.featureLevels.explain(error), result);
    });
  }

  /** A node that is catching up lets the leader run the read, or waits until it can run it itself. */
  #queryVolatile(request: QueryRequest, done: Callback<QueryResult>): () => void {
    const isStale = request.consistency === 'stale';
    const readHere = (): (() => void) => this.#volatile(!isStale).query(request, done);
    const { availability, volatile } = this.#node;
    const isLocal = isStale && volatile?.group.isMember;
    if (isLocal || !(availability.isCatchingUp || this.#awaitsVolatileReplica)) return readHere();
    let stop = nothing;
    const here = (error: QuorliteError | null): void => {
      if (error) {
        done(error, null);
        return;
      }
      try {
        stop = readHere();
      } catch (thrown) {
        done(asQuorliteError(thrown, 'not-applied'), null);
      }
    };
    const leave = this.#hereOrOnLeader({ ...request, consistency: 'linearizable' }, here, done);
    return () => {
      leave();
      stop();
    };
  }

  /** A starting node joins the volatile group only after it has caught up with the main log. */
  get #awaitsVolatileReplica(): boolean {
    return !this.#node.volatile?.group.isMember && isCatchingUp(this.#node);
  }

  /** Volatile caches use no storage, so they would not notice that another instance has it. */
  #volatile(mustBeCurrent: boolean): VolatilePart {
    const replaced = mustBeCurrent && this.#node.options.storage.guard?.confirmInstance();
    if (replaced) throw replaced;
    return this.#node.openVolatile();
  }

  peek(
    cache: string,
    key: string,
    inMemory: boolean,
    database?: DatabaseId,
  ): string | Uint8Array | null | undefined {
    const { replica, volatile } = this.#node;
    const isStarting = replica.applyWaiters.applied < (replica.reads.deps.firstIndex ?? 0);
    if (replica.stopped || isStarting) return undefined;
    const machine = this.#machine(database);
    if (inMemory) return volatile?.peek(cache, key, true, database);
    if (this.#node.options.storage.guard?.refuseExpired()) return undefined;
    const value = machine.modules?.peek(cache, key);
    if (value) this.#cacheTouches()?.noteRead(cache, key, database);
    return value;
  }

  #cacheTouches(): CacheTouches | null {
    if (this.#node.shuttingDown) return null;
    this.#touches ??= new CacheTouches(this.#node, {
      operation: TOUCH,
      store: (database) =>
        (this.#machine(database).modules?.section('cache') as DurableCaches | undefined)?.store,
      write: (request, done) => this.write(request, done),
    });
    return this.#touches;
  }

  #readsOfModules(): ModuleReads {
    const { replica, options } = this.#node;
    this.#moduleReads ??= new ModuleReads({
      gate: replica.reads,
      watchers: databaseWatchers(this.#node),
      platform: options.platform,
      availability: this.#node.availability,
      whenAwake: (run, database) => {
        const machine = database ? this.#machine().databases.get(database) : this.#machine();
        if (machine) replica.proposals.whenAwake(machine, run);
        else run();
      },
      stateMachine: (database) => this.#machine(database),
    });
    return this.#moduleReads;
  }

  whenFresh(request: FreshRequest, done: (error: QuorliteError | null) => void): () => void {
    const refusal = this.#refuseRead(request);
    if (refusal) {
      done(refusal);
      return nothing;
    }
    const { reads } = this.#node.replica;
    if (request.inTurnOf) return reads.whenFreshInTurn(request, done);
    return reads.whenFresh(request, done);
  }

  /** A node that was removed, or has paused replication, serves only stale reads. */
  #refuseRead({ consistency }: FreshRequest): QuorliteError | null {
    const { removedAt, disk, pristine, joining } = this.#node;
    if (pristine && joining.refusal) return joining.refusal;
    if (consistency === 'stale') return null;
    if (removedAt !== null) return removed();
    if (disk.isPaused) return disk.pausedError();
    return null;
  }

  stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    const refusal = this.#refuseRead(request);
    if (refusal) {
      done(refusal, null);
      return nothing;
    }
    return this.#node.replica.reads.stream(request, done);
  }

  // Status, administration and metadata.

  ready(timeoutMs: number, done: (error: QuorliteError | null) => void): () => void {
    const { options, watchers } = this.#node;
    return watchers.untilTimeout<QuorliteError | null>(
      () => this.#failure ?? this.#node.joining.refusal ?? (this.readiness().ok ? null : undefined),
      {
        timers: options.platform.timers,
        ms: timeoutMs,
        late: () => new QuorliteError('NO_QUORUM', this.readiness().reasons.join('; ')),
      },
      done,
    );
  }

  hasLongWrite(): boolean {
    return this.#node.replica.areWritesDelayed;
  }

  status(): ClusterStatus {
    return this.#node.status();
  }

  summary(): ClusterSummary {
    const { raft } = this.#node.replica;
    const leader = raft.membership.members.find(({ replica }) => replica === raft.leader);
    return { clusterId: formatId(this.#node.identity.cluster), leader: leader?.node ?? null };
  }

  leaderStatus(timeoutMs: number, done: (status: ClusterStatus | null) => void): void {
    const { replica, requests } = this.#node;
    const { role, leader } = replica.raft;
    if (role === 'leader') done(this.status());
    else if (leader === 0 || this.#node.shuttingDown) done(null);
    else {
      requests.ask(leader, { op: 'status' }, timeoutMs, (error, status) => {
        done(error === null ? (status as ClusterStatus) : null);
      });
    }
  }

  log(request: LogRequest): LogPage {
    return readLogPage(this.#node.replica, request);
  }

  feed(database: DatabaseId = MAIN_ID): FeedSource {
    this.#feeds ??= this.#node.options.peerCode().openFeeds(this.#node);
    return this.#feeds.of(database);
  }

  settings(database?: DatabaseId): { readonly [name: string]: number } {
    const isMissing = database && isAhead(this.#machine(), database);
    return this.#machine(isMissing ? MAIN_ID : database).settings();
  }

  admin(request: AdminRequest, timeoutMs: number, done: Callback<ClusterStatus>): void {
    this.#node.admin.run(request, this.#node.now() + timeoutMs, done);
  }

  statements(request: StatementsRequest, timeoutMs: number, done: Callback<StatementList>): void {
    askMembers(this.#node, request, timeoutMs, done);
  }

  checkpoint(done: Callback<{ index: number; bytes: number }>, timeoutMs?: number): void {
    this.#node.checkpointer.take(done, timeoutMs);
  }

  compact(request: CompactRequest, done: Callback<CompactionReport>): void {
    this.#compaction ??= new Compaction(this.#node, this.write.bind(this));
    this.#compaction.ask(request, done);
  }

  openExport(
    _tables?: readonly string[],
    database?: DatabaseId,
  ): ReturnType<StateMachine['openExport']> {
    const pages = this.#machine(database).openExport();
    if (database) pages.schedule = (job) => this.#node.replica.reads.schedule(job, database);
    return pages;
  }

  schema(database: DatabaseId = MAIN_ID): SchemaSource | undefined {
    return this.#machine().databases.get(database)?.schema;
  }

  tablesRead(sql: string, database?: DatabaseId, known?: readonly string[]): readonly string[] {
    // This node may not have the database of a read that another node has served.
    const machine = known
      ? this.inside.replica.stateMachine.databases.get(database ?? MAIN_ID)
      : this.#machine(database);
    const tables = known ?? machine!.tablesRead(sql);
    return machine ? withHistory(tables, machine, this.summary().clusterId) : tables;
  }

  databaseHash(database?: DatabaseId): { readonly index: number; readonly hash: string } {
    return { index: this.#machine().applied.index, hash: this.#machine(database).databaseHash() };
  }

  live(): Health {
    return liveness(this.#node);
  }

  readiness(): Health {
    return readiness(this.#node);
  }

  metrics(): readonly Metric[] {
    return nodeMetrics(this.#node);
  }

  /** The error that stopped the node, if any. */
  get #failure(): QuorliteError | undefined {
    const { failure } = this.#node;
    if (failure === null) return undefined;
    const message = `this node has stopped: ${failure.message}`;
    return new QuorliteError('STORAGE_FAILED', message, { outcome: 'unknown', cause: failure });
  }

  whenFailed(run: (error: QuorliteError) => void): () => void {
    return this.#node.stopWatchers.until(() => this.#failure, run);
  }

  onApplied(
    listener: (change: AppliedChange) => void,
    tables: readonly string[] | null,
    database?: DatabaseId,
  ): () => void {
    return this.#applied.add(listener, tables, database);
  }

  // Shutdown.

  handOver(done: () => void): void {
    handOver(this.#node, done);
  }

  shutdown(done: (error: Error | null) => void): void {
    this.#applied.close();
    this.#moduleReads?.close();
    this.#touches?.close();
    if (this.#hasEnded) {
      done(this.#endError);
      return;
    }
    this.#ending.push(done);
    const isUnderWay = this.#ending.length > 1;
    if (isUnderWay) return;
    shutdownNode(this.#node, (error) => {
      this.#hasEnded = true;
      this.#endError = error;
      for (const each of this.#ending.splice(0)) each(error);
    });
  }
}

function nothing(): void {}

/** Whether the caller has made the write safe to resend. */
function isDeduplicated({ session, key }: WriteRequest): boolean {
  return Boolean(session || key);
}

function removed(): QuorliteError {
  return new QuorliteError('NOT_READY', 'this node was removed from the cluster');
}

function aborted(outcome: 'unknown' | 'not-applied'): QuorliteError {
  return new QuorliteError('ABORTED', 'the caller aborted the request', { outcome });
}
