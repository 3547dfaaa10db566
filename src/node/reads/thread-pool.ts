/**
 * The pool of reader threads. Threads start on demand and exit when idle, and reads wait for one in
 * FIFO order, with databases taking turns. A thread that is blocked on unconsumed rows does not count towards the concurrency
 * limit.
 *
 * A *large* statement is one that only a thread may compile. It does not count towards that limit
 * either, but each token runs only one at a time. So one token's slow compilations occupy one
 * thread, and delay neither other reads nor the large statements of other tokens.
 */
import type { EngineParts } from '../../../wasm/engine.ts';
import type { ThreadColumns } from '../../../wasm/reader-thread/protocol.ts';
import type { NodeLimits } from '../../config/limits.ts';
import type { Logger } from '../../platform/logger.ts';
import type { ReaderThreads } from '../../platform/reader-threads.ts';
import { threadLost, threadReadError } from '../../state-machine/reads/thread-errors.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import type { Column } from '../../wire/result.ts';
import { overdue, type PooledHandle, type PooledRead } from './pooled-read.ts';
import { ReaderThread } from './reader-thread.ts';
import { Overflow } from './thread-offload.ts';
import { ThreadRows, type ThreadRowsOptions } from './thread-rows.ts';

/** Timeout for a thread to become ready. */
const START_MS = 30_000;
/** An idle thread exits after this long. */
const IDLE_MS = 10_000;

export interface ThreadPoolOptions {
  readonly limits: NodeLimits;
  /** The engine in force. It is read for each read. */
  readonly engine: EngineParts;
  readonly logger: Logger;
  now(): number;
}

interface Job {
  readonly read: PooledRead;
  running: PooledHandle | null;
  over: boolean;
}

interface Member {
  readonly engine: EngineParts;
  readonly thread: ReaderThread;
  job: Job | null;
  idleSince: number;
  /** Whether its last read was a large statement. */
  ranLarge: boolean;
}

export type OpenThreads = (options: ThreadPoolOptions) => ThreadPool;

/**
 * Returns a pool factory for a runtime's threads. Runtimes without threads do not import this module.
 *
 * @example
 * const service = openNode({ ...options, openThreads: threadPoolOver(await openNodeThreads()) });
 */
export function threadPoolOver(threads: ReaderThreads | undefined): OpenThreads | undefined {
  return threads && ((options) => new ThreadPool(threads, options));
}

export class ThreadPool {
  /** Number of threads that crashed or were terminated. */
  crashes = 0;
  /** Number of reads that have started in a thread. */
  started = 0;
  readonly overflow: Overflow;
  readonly #threads: ReaderThreads;
  readonly #options: ThreadPoolOptions;
  readonly #concurrency: number;
  #members: Member[] = [];
  readonly #waiting = new Set<Job>();
  readonly #running = new Set<Job>();
  /** The permanent error that prevents starting threads. */
  #problem: Error | null = null;
  #everReady = false;

  constructor(threads: ReaderThreads, options: ThreadPoolOptions) {
    this.#threads = threads;
    this.#options = options;
    this.overflow = new Overflow(options);
    this.#concurrency = Math.min(options.limits.readerThreads, Math.max(1, threads.processors - 1));
  }

  get isUsable(): boolean {
    return this.#concurrency > 0 && this.#problem === null;
  }

  /** Whether a read would start immediately. */
  get isFree(): boolean {
    return this.isUsable && this.#hasCapacity() && [...this.#waiting].every(isLarge);
  }

  get running(): number {
    return this.#running.size;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /** Number of threads. */
  get size(): number {
    return this.#members.length;
  }

  run(read: PooledRead): PooledHandle {
    const job: Job = { read, running: null, over: false };
    this.#waiting.add(job);
    this.#fill();
    return { more: () => job.running?.more(), stop: () => this.#drop(job) };
  }

  /** Like `run`, for a read whose rows are pulled in batches. */
  stream(options: ThreadRowsOptions): ThreadRows {
    return new ThreadRows(this, options);
  }

  /** Whether a read may start. `large` is the read if it is a large statement. */
  #hasCapacity(large?: Job): boolean {
    if (!this.#members.some(isIdle) && !this.#mayGrow) return false;
    const busy = this.#members.flatMap(({ job, thread }) => (job && !thread.isParked ? [job] : []));
    if (large === undefined) return busy.filter((job) => !isLarge(job)).length < this.#concurrency;
    return !busy.some((job) => isLarge(job) && job.read.token === large.read.token);
  }

  get #mayGrow(): boolean {
    return this.#members.length < 2 * this.#concurrency;
  }

  #fill(): void {
    for (const job of this.#waiting) {
      const large = isLarge(job);
      if (!this.#hasCapacity(large ? job : undefined)) continue;
      const member = this.#memberFor(large);
      if (member === null) return;
      this.#waiting.delete(job);
      this.#endTurn(job);
      member.job = job;
      member.ranLarge = large;
      if (member.thread.isReady) this.#start(member);
    }
  }

  /** Moves the waiting reads of a job's database after those of other databases. */
  #endTurn({ read }: Job): void {
    const same = [...this.#waiting].filter((job) => job.read.database === read.database);
    if (same.length === this.#waiting.size) return;
    for (const job of same) if (this.#waiting.delete(job)) this.#waiting.add(job);
  }

  /** A large statement may get its thread terminated, so it avoids those whose caches serve other reads. */
  #memberFor(large: boolean): Member | null {
    const idle = this.#members.filter(isIdle);
    const alike = idle.find(({ ranLarge }) => ranLarge === large);
    return alike ?? (large && this.#mayGrow ? this.#spawn() : null) ?? idle[0] ?? this.#spawn();
  }

  /** Returns null if the thread cannot be created, for example without shared memory. */
  #spawn(): Member | null {
    const { engine, now } = this.#options;
    try {
      const member: Member = {
        thread: new ReaderThread(this.#threads, engine, {
          now,
          ready: () => {
            this.#everReady = true;
            this.#start(member);
          },
          free: () => this.#freed(member),
          ended: (error) => this.#ended(member, error),
        }),
        engine,
        job: null,
        idleSince: now(),
        ranLarge: false,
      };
      this.#members.push(member);
      return member;
    } catch (error) {
      // The caller has no handle yet, so it is notified on the next tick.
      if (this.#members.length === 0) this.#problem = error as Error;
      return null;
    }
  }

  /** Starts the read that is assigned to the thread. */
  #start(member: Member): void {
    const { job } = member;
    if (job === null || job.over) {
      this.#freed(member);
      return;
    }
    if (member.engine !== this.#options.engine || member.thread.isOutdated) {
      this.#replace(member, job);
      return;
    }
    const { request, events } = job.read;
    const { deadlineMs, maxRows, maxBytes, timeZone } = request;
    const memoryBytes = Math.floor(this.#options.limits.maxReadMemoryBytes / this.#concurrency);
    let columns: readonly Column[] = [];
    try {
      const detached = job.read.detach();
      const bounds = { deadlineMs, maxRows, maxBytes, memoryBytes, timeZone };
      this.#running.add(job);
      this.started++;
      job.running = member.thread.start(detached, bounds, {
        rows: (rows) => events.rows(rows),
        compiled: (found, tables) => events.compiled?.(columnsOf(found), tables),
        ended: (found, error) => {
          columns = columnsOf(found);
          this.#finish(job, error && threadReadError(error, request), columns);
        },
        lost: (error, overtime) => this.#finish(job, threadLost(error, overtime), columns),
      });
    } catch (error) {
      this.#finish(job, asQuorliteError(error, 'not-applied'), columns);
      this.#freed(member);
    }
  }

  /** Gives a read to a new thread, because the engine or the page store was replaced. */
  #replace(old: Member, job: Job): void {
    old.thread.close();
    this.#members = this.#members.filter((other) => other !== old);
    const member = this.#spawn();
    if (member === null) this.#waiting.add(job);
    else Object.assign(member, { job, ranLarge: old.ranLarge });
  }

  #finish(job: Job, error: QuorliteError | null, columns: readonly Column[]): void {
    if (job.over) return;
    job.over = true;
    this.#running.delete(job);
    job.read.events.ended(error, columns);
  }

  #freed(member: Member): void {
    member.job = null;
    member.idleSince = this.#options.now();
    this.#fill();
  }

  #ended(member: Member, error: Error): void {
    const { job, thread } = member;
    this.crashes++;
    this.#members = this.#members.filter((other) => other !== member);
    if (!this.#everReady) {
      this.#disable(error, job);
      return;
    }
    this.#options.logger.warn('reader thread exited', { reason: error.message });
    if (job !== null && !thread.isReady) this.#refuse(job);
    this.#fill();
  }

  /** Disables the pool. Reads fall back to the main thread. */
  #disable(error: Error, job: Job | null = null): void {
    this.#problem = error;
    this.#options.logger.warn(
      'cannot start reader threads: long reads run on the main thread in time slices',
      {
        reason: error.message,
      },
    );
    const jobs = [...this.#waiting];
    this.#waiting.clear();
    if (job !== null) jobs.unshift(job);
    for (const member of this.#members) {
      if (member.job !== null) jobs.push(member.job);
      member.thread.close();
    }
    this.#members = [];
    for (const one of jobs) this.#refuse(one);
  }

  #refuse(job: Job): void {
    if (job.over) return;
    job.over = true;
    this.#running.delete(job);
    job.read.events.unavailable();
  }

  #drop(job: Job): void {
    if (job.over) return;
    job.over = true;
    this.#running.delete(job);
    if (job.running !== null) job.running.stop();
    else this.#waiting.delete(job);
    this.#fill();
  }

  /** Fails reads that timed out, and stops hung or idle threads. */
  expire(): void {
    if (this.#members.length === 0 && this.#waiting.size === 0) return;
    if (this.#problem !== null) {
      this.#disable(this.#problem);
      return;
    }
    const now = this.#options.now();
    for (const job of this.#waiting) {
      if (job.read.until > now) continue;
      this.#waiting.delete(job);
      job.over = true;
      const timeout = new QuorliteError('TIMEOUT', 'timed out waiting for a reader thread');
      job.read.events.ended(timeout, []);
    }
    for (const job of [...this.#running].filter(({ read }) => read.until <= now)) {
      this.#end(job, overdue());
    }
    for (const member of [...this.#members]) this.#watch(member, now);
    this.#fill();
  }

  #watch(member: Member, now: number): void {
    const { thread, job, idleSince } = member;
    if (!thread.isReady) {
      if (job !== null && job.read.until <= now) this.#end(job, overdue());
      if (now - idleSince < START_MS) return;
      thread.close();
      this.#ended(member, new Error('the thread did not start'));
      return;
    }
    thread.watch();
    if (job !== null || now - idleSince < IDLE_MS) return;
    thread.close();
    this.#members = this.#members.filter((other) => other !== member);
  }

  #end(job: Job, error: QuorliteError): void {
    if (job.over) return;
    this.#drop(job);
    job.read.events.ended(error, []);
  }

  /** Terminates all threads without emitting events. */
  close(): void {
    this.#problem = new Error('the pool is closed');
    this.#waiting.clear();
    this.#running.clear();
    for (const { thread } of this.#members) thread.close();
    this.#members = [];
  }
}

function isLarge({ read }: Job): boolean {
  return read.request.compileMode === 'thread';
}

function columnsOf({ names, types }: ThreadColumns): Column[] {
  return names.map((name, i) => ({ name, decltype: types[i] ?? null }));
}

function isIdle({ job }: Member): boolean {
  return job === null;
}
