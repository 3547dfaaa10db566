/**
 * Schedules pulls and previews.
 *
 * 1. `#admit` waits until this node is fresh enough.
 * 2. `#dispatch` gives the subjects turns of one request.
 * 3. `#run` opens a snapshot, and does the request's work in time slices.
 * 4. A pull without changes sleeps until its database names its subject, and then starts again.
 */

import type { Node } from '../../../../node/node.ts';
import { SharedPool } from '../../../../node/pools.ts';
import type { TimerHandle } from '../../../../platform/contract.ts';
import { asQuorliteError, type ErrorCode, QuorliteError } from '../../../../util/error.ts';
import type { DatabaseId } from '../../../../wire/databases.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import { MAX_PULL_REQUEST_BYTES } from '../wire/pull.ts';
import type { Done } from './contract.ts';
import type { FeedIndex } from './feed-index.ts';
import type { UserView } from './scopes.ts';
import { SharedDatabase } from './shared-database.ts';
import { RowSnapshot, type Work } from './snapshot.ts';

const MIB = 1024 * 1024;
/** The feed of each database, and the indexes and pending requests of all. */
const ON_SERVER = { feed: 16 * MIB, indexes: 32 * MIB, requests: 256 * MIB } as const;
const ELSEWHERE = { feed: MIB, indexes: 4 * MIB, requests: 16 * MIB } as const;
/** The memory of a request, apart from its body. */
const REQUEST_BYTES = 2048;
const MAX_PER_SUBJECT = 64;
/** Per database, so that a paused one delays no other. Each has a connection. */
const MAX_RUNNING = 8;
/** The lag bound of live queries. */
const LAG_MS = 5000;
/** The index of a database without requests and listeners is dropped after this time. */
const IDLE_MS = 60_000;
const PLAIN_CODES: readonly ErrorCode[] = ['NOT_FOUND', 'MOVED'];

/** Results of `work` that repeat it on a new snapshot: immediately, or after a change. */
export const AGAIN: unique symbol = Symbol();
export const SLEEP: unique symbol = Symbol();
export type Attempt<T> = Work<T | typeof AGAIN | typeof SLEEP>;

export interface QueuedRequest<T> {
  readonly database: DatabaseId;
  readonly subject: string;
  readonly bytes: number;
  /** If this node has not applied it, the read is linearizable. The index may not exist. */
  readonly minIndex: LogIndex;
  readonly waitMs: number;
  readonly worked?: (() => void) | undefined;
  work(view: UserView, maySleep: boolean): Attempt<T>;
}

interface Job {
  readonly request: QueuedRequest<unknown>;
  readonly served: Served;
  readonly lane: Lane;
  done: Done<unknown>;
  state: 'admitting' | 'ready' | 'running' | 'sleeping' | 'finished';
  /** It was woken after its snapshot was opened. */
  isOutdated: boolean;
  /** Set while it may sleep. */
  timer: TimerHandle | null;
  leaveGate?: () => void;
}

/** The requests of a subject in a database. */
interface Lane {
  readonly jobs: Set<Job>;
  isRunning: boolean;
}

interface Served {
  readonly database: SharedDatabase;
  readonly lanes: Map<string, Lane>;
  /** In the order of their turns. */
  readonly ready: Set<Lane>;
  running: number;
  unwatch?: () => void;
  usedAt: number;
}

export class PullQueue {
  readonly #node: Node;
  readonly #sizes: typeof ON_SERVER;
  readonly #pool: SharedPool;
  readonly #served = new Map<DatabaseId, Served>();
  #pending = 0;

  constructor(node: Node) {
    this.#node = node;
    this.#sizes = node.options.server ? ON_SERVER : ELSEWHERE;
    const share = MAX_PULL_REQUEST_BYTES + MAX_PER_SUBJECT * REQUEST_BYTES;
    this.#pool = new SharedPool({ what: 'bytes of pulls', size: this.#sizes.requests, share });
  }

  serve(id: DatabaseId): Served {
    let served = this.#served.get(id);
    if (served === undefined) {
      const indexBytes = (): number => this.#sizes.indexes / this.#served.size;
      const database = new SharedDatabase(this.#node, id, {
        feedBytes: this.#sizes.feed,
        indexBytes,
      });
      served = {
        database,
        lanes: new Map(),
        ready: new Set(),
        running: 0,
        usedAt: this.#node.now(),
      };
      this.#served.set(id, served);
    }
    return served;
  }

  add<T>(request: QueuedRequest<T>, done: Done<T>): () => void {
    const { database, subject, bytes, waitMs } = request;
    const served = this.serve(database);
    const { lanes } = served;
    const lane = lanes.get(subject) ?? { jobs: new Set(), isRunning: false };
    const refusal =
      lane.jobs.size < MAX_PER_SUBJECT
        ? this.#pool.refusal({ owner: subject, database }, bytes + REQUEST_BYTES)
        : new QuorliteError('RATE_LIMITED', `a user may have ${MAX_PER_SUBJECT} concurrent pulls`);
    if (refusal) {
      done(refusal, null);
      return () => {};
    }
    this.#charge(request, 1);
    if (lanes.size === 0)
      served.unwatch = served.database.watch((subjects) => this.#wakeAll(served, subjects));
    const job: Job = {
      request,
      served,
      lane,
      done: done as Done<unknown>,
      state: 'admitting',
      isOutdated: false,
      timer: null,
    };
    lanes.set(subject, lane);
    lane.jobs.add(job);
    if (waitMs > 0) {
      job.timer = this.#node.options.platform.timers.after(waitMs, () => {
        job.timer = null;
        this.#wake(job);
      });
    }
    this.#admit(job);
    return () => {
      job.done = () => {};
      this.#finish(job, null);
    };
  }

  #charge({ subject, database, bytes }: QueuedRequest<unknown>, sign: number): void {
    this.#pending += sign;
    this.#pool.charge({ owner: subject, database }, sign * (bytes + REQUEST_BYTES));
  }

  #admit(job: Job): void {
    const { service, replica } = this.#node;
    const { minIndex, subject, database } = job.request;
    const isBehind = minIndex > replica.stateMachine.applied.index;
    const consistency = isBehind ? 'linearizable' : { maxLagMs: LAG_MS };
    job.state = 'admitting';
    job.leaveGate = service.whenFresh(
      { consistency, timeoutMs: LAG_MS, owner: `sync ${subject}`, runsSqlIn: database },
      (error) => {
        if (error) return this.#finish(job, error);
        job.state = 'ready';
        job.served.ready.add(job.lane);
        this.#dispatch(job.served);
      },
    );
  }

  #dispatch(served: Served): void {
    for (const lane of served.ready) {
      if (served.running >= MAX_RUNNING) return;
      served.ready.delete(lane);
      const job = [...lane.jobs].find(({ state }) => state === 'ready');
      if (job === undefined || lane.isRunning) continue;
      job.state = 'running';
      lane.isRunning = true;
      served.running++;
      const { database } = job.request;
      served.database.whenCurrent((error, feed) => {
        if (error) this.#finish(job, this.#explain(error));
        const work = this.#run(job, feed!);
        const slice = (): void => {
          if (!work.next().done) this.#node.replica.reads.schedule(slice, database);
        };
        slice();
      });
    }
  }

  *#run(job: Job, feed: FeedIndex): Work<void> {
    const { request, served, lane } = job;
    let snapshot: RowSnapshot | undefined;
    let work: Attempt<unknown> | undefined;
    let result: unknown = AGAIN;
    const { maxDeviceRows, maxDeviceBytes } = this.#node.options.limits;
    const view = {
      feed,
      subject: request.subject,
      limits: { rows: maxDeviceRows, bytes: maxDeviceBytes },
    };
    try {
      job.isOutdated = false;
      while (job.state === 'running' && this.isCurrent(feed)) {
        if (snapshot === undefined && feed.machine.awaitsIndexCheck) break;
        snapshot ??= new RowSnapshot(feed.machine);
        work ??= request.work({ ...view, snapshot }, job.timer !== null);
        const step = work.next();
        if (step.done) {
          result = step.value;
          break;
        }
        request.worked?.();
        yield;
      }
    } catch (error) {
      this.#finish(job, this.#explain(snapshot?.pages.explain(error) ?? error));
    }
    work?.return(AGAIN);
    snapshot?.close();
    lane.isRunning = false;
    served.running--;
    served.ready.add(lane);
    if (job.state === 'running') {
      if (result === SLEEP && !job.isOutdated) job.state = 'sleeping';
      else if (result === SLEEP || result === AGAIN) this.#admit(job);
      else this.#finish(job, null, result);
    }
    this.#dispatch(served);
  }

  /** False once an installed snapshot has replaced the state machine, or the database is gone. */
  isCurrent({ machine }: FeedIndex): boolean {
    return this.#node.replica.stateMachine.databases.get(machine.database.id) === machine;
  }

  /** The message of an unexpected error may name unshared tables, so only the log gets it. */
  #explain(thrown: unknown): QuorliteError {
    const error = asQuorliteError(thrown, 'not-applied');
    if (error.retryable || PLAIN_CODES.includes(error.code)) return error;
    this.#node.options.logger.warn('pull failed', { reason: error.message });
    return new QuorliteError(error.code, "the pull failed; the node's log has the reason");
  }

  #wakeAll({ lanes }: Served, subjects: Iterable<string> | null): void {
    for (const subject of [...(subjects ?? lanes.keys())])
      for (const job of [...(lanes.get(subject)?.jobs ?? [])]) this.#wake(job);
  }

  #wake(job: Job): void {
    job.isOutdated = true;
    if (job.state === 'sleeping') this.#admit(job);
  }

  #finish(job: Job, error: QuorliteError | null, result: unknown = null): void {
    if (job.state === 'finished') return;
    const { request, served, lane, timer } = job;
    job.state = 'finished';
    job.leaveGate?.();
    if (timer !== null) this.#node.options.platform.timers.cancel(timer);
    this.#charge(request, -1);
    lane.jobs.delete(job);
    if (lane.jobs.size === 0) served.lanes.delete(request.subject);
    if (served.lanes.size === 0) served.unwatch!();
    served.usedAt = this.#node.now();
    job.done(error, result);
  }

  maintain(): void {
    const node = this.#node;
    for (const [id, served] of this.#served) {
      const { database, lanes, usedAt } = served;
      // A sleeping pull must fail here, so that its device tries another member.
      const isLagging = lanes.size > 0 && (node.replica.reads.lagNow() ?? Infinity) > LAG_MS;
      if (isLagging) this.#wakeAll(served, null);
      if (database.listeners.size > 0 || node.now() - usedAt < IDLE_MS) continue;
      database.close();
      this.#served.delete(id);
    }
  }

  numbers(): { sync_pulls_pending: number; sync_index_bytes: number } {
    let bytes = 0;
    for (const { database } of this.#served.values()) bytes += database.feed?.bytes ?? 0;
    return { sync_pulls_pending: this.#pending, sync_index_bytes: bytes };
  }

  stop(error: QuorliteError): void {
    for (const { database, lanes } of this.#served.values()) {
      database.close();
      for (const { jobs } of [...lanes.values()])
        for (const job of [...jobs]) this.#finish(job, error);
    }
  }
}
