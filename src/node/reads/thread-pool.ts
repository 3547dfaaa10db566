/**
 * When threads for long reads are started and ended, how long an idle one is kept, and which read gets one. Reads wait
 * in order for a free one. A thread whose read sleeps, because nobody takes its rows, gives its turn to another one.
 */
import type { EngineParts } from '../../../wasm/engine.ts';
import type { NodeLimits } from '../../config/limits.ts';
import type { ReaderThreads } from '../../platform/reader-threads.ts';
import type { threadLost, threadReadError } from '../../state-machine/reads/detached.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { Fifo } from '../../wire/fifo.ts';
import type { Column } from '../../wire/result.ts';
import type { overdue } from './overdue.ts';
import { Overflow } from './overflow.ts';
import type { PooledHandle, PooledRead } from './pooled-read.ts';
import { ReaderThread } from './reader-thread.ts';
import { ThreadRows, type ThreadRowsOptions } from './thread-rows.ts';

/** A thread that is not ready after so long will never be, milliseconds. */
const START_MS = 30_000;
/** A thread that had nothing to do for so long ends, milliseconds. */
const IDLE_MS = 10_000;

/** What a pool needs of the node around it. */
export interface ThreadPoolHost {
  readonly limits: NodeLimits;
  readonly engine: EngineParts;
  readonly logger: Logger;
  now(): number;
  /** What is said of reads that fail, in public terms. */
  readonly errorOf: typeof threadReadError;
  readonly lossOf: typeof threadLost;
  readonly overdue: typeof overdue;
}

interface Job {
  readonly read: PooledRead;
  running: PooledHandle | null;
  over: boolean;
}

interface Member {
  readonly thread: ReaderThread;
  job: Job | null;
  idleSince: number;
}

/** Makes the pool of a node. */
export type OpenThreads = (host: ThreadPoolHost) => ThreadPool;

/**
 * Pools over the threads of a runtime. Who has none leaves this module out.
 *
 * @example
 * const service = openNode({ ...options, openThreads: threadPoolOver(await openNodeThreads()) });
 */
export function threadPoolOver(threads: ReaderThreads | undefined): OpenThreads | undefined {
  return threads && ((host) => new ThreadPool(threads, host));
}

/** See the file's comment. */
export class ThreadPool {
  /** Threads that ended by themselves or had to be ended. */
  crashes = 0;
  readonly overflow: Overflow;
  readonly #threads: ReaderThreads;
  readonly #host: ThreadPoolHost;
  readonly #most: number;
  #members: Member[] = [];
  readonly #waiting = new Fifo<Job>();
  readonly #running = new Set<Job>();
  /** Why no thread is started any more: there is no use in trying again. */
  #problem: Error | null = null;
  #everReady = false;

  constructor(threads: ReaderThreads, host: ThreadPoolHost) {
    this.#threads = threads;
    this.#host = host;
    this.overflow = new Overflow(host);
    this.#most = Math.min(host.limits.readerThreads, Math.max(1, threads.processors - 1));
  }

  /** Whether there are threads at all. */
  get isUsable(): boolean {
    return this.#most > 0 && this.#problem === null;
  }

  /** Whether a read would start at once. */
  get isFree(): boolean {
    return this.isUsable && this.#waiting.length === 0 && this.#hasRoom();
  }

  /** Reads that run in threads. */
  get running(): number {
    return this.#running.size;
  }

  /** Reads that wait for one. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Threads that exist. */
  get size(): number {
    return this.#members.length;
  }

  /** Runs a read in a thread, at once or when one is free. */
  run(read: PooledRead): PooledHandle {
    const job: Job = { read, running: null, over: false };
    this.#waiting.push(job);
    this.#fill();
    return { more: () => job.running?.more(), stop: () => this.#drop(job) };
  }

  /** The same for a read whose rows are taken in portions. */
  stream(options: ThreadRowsOptions): ThreadRows {
    return new ThreadRows(this, options);
  }

  #hasRoom(): boolean {
    const busy = this.#members.filter(({ job, thread }) => job !== null && !thread.isParked);
    if (busy.length >= this.#most) return false;
    return this.#members.some(isIdle) || this.#members.length < 2 * this.#most;
  }

  #fill(): void {
    while (this.#waiting.length > 0 && this.#hasRoom()) {
      const member = this.#members.find(isIdle) ?? this.#spawn();
      if (member === null) return;
      member.job = this.#waiting.shift()!;
      if (member.thread.isReady) this.#start(member);
    }
  }

  /** Null when it cannot be made, for want of memory that can be shared, say. */
  #spawn(): Member | null {
    const { engine, now } = this.#host;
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
        job: null,
        idleSince: now(),
      };
      this.#members.push(member);
      return member;
    } catch (error) {
      // Who asked has no handle yet: it is told at the next tick.
      if (this.#members.length === 0) this.#problem = error as Error;
      return null;
    }
  }

  /** Gives the thread the read that waits for it. */
  #start(member: Member): void {
    const { job } = member;
    if (job === null || job.over) {
      this.#freed(member);
      return;
    }
    const { request, events } = job.read;
    const { deadlineMs, maxRows, maxBytes } = request;
    const memoryBytes = Math.floor(this.#host.limits.maxReadMemoryBytes / this.#most);
    let columns: readonly Column[] = [];
    try {
      const detached = job.read.detach();
      const bounds = { deadlineMs, maxRows, maxBytes, memoryBytes };
      this.#running.add(job);
      job.running = member.thread.start(detached, bounds, {
        rows: (rows) => events.rows(rows),
        ended: ({ names, types }, error) => {
          columns = names.map((name, i) => ({ name, decltype: types[i] ?? null }));
          this.#finish(job, error && this.#host.errorOf(error, request), columns);
        },
        lost: (error, overtime) => this.#finish(job, this.#host.lossOf(error, overtime), columns),
      });
    } catch (error) {
      this.#finish(job, asQuorliteError(error, 'not-applied'), columns);
      this.#freed(member);
    }
  }

  #finish(job: Job, error: QuorliteError | null, columns: readonly Column[]): void {
    if (job.over) return;
    job.over = true;
    this.#running.delete(job);
    job.read.events.ended(error, columns);
  }

  #freed(member: Member): void {
    member.job = null;
    member.idleSince = this.#host.now();
    this.#fill();
  }

  #ended(member: Member, error: Error): void {
    const { job, thread } = member;
    this.crashes++;
    this.#members = this.#members.filter((other) => other !== member);
    if (!this.#everReady) {
      this.#breakDown(error, job);
      return;
    }
    this.#host.logger.warn('reader thread exited', { reason: error.message });
    if (job !== null && !thread.isReady) this.#refuse(job);
    this.#fill();
  }

  /** From now on reads run where they came from. */
  #breakDown(error: Error, job: Job | null = null): void {
    this.#problem = error;
    this.#host.logger.warn(
      'cannot start reader threads: long reads run on the main thread in time slices',
      {
        reason: error.message,
      },
    );
    const jobs = this.#waiting.takeAll();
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
    else this.#waiting.filter((other) => other !== job);
    this.#fill();
  }

  /** Ends reads whose time is over, and threads that hang or have nothing to do. Called on ticks. */
  expire(): void {
    if (this.#members.length === 0 && this.#waiting.length === 0) return;
    if (this.#problem !== null) {
      this.#breakDown(this.#problem);
      return;
    }
    const now = this.#host.now();
    for (const job of this.#waiting.takeAll(({ read }) => read.until <= now)) {
      job.over = true;
      const late = new QuorliteError('TIMEOUT', 'timed out waiting for a reader thread');
      job.read.events.ended(late, []);
    }
    for (const job of [...this.#running].filter(({ read }) => read.until <= now)) {
      this.#end(job, this.#host.overdue());
    }
    for (const member of [...this.#members]) this.#watch(member, now);
    this.#fill();
  }

  #watch(member: Member, now: number): void {
    const { thread, job, idleSince } = member;
    if (!thread.isReady) {
      if (job !== null && job.read.until <= now) this.#end(job, this.#host.overdue());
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

  /** Ends all threads; reads in them hear nothing. */
  close(): void {
    this.#problem = new Error('the pool is closed');
    this.#waiting.takeAll();
    this.#running.clear();
    for (const { thread } of this.#members) thread.close();
    this.#members = [];
  }
}

function isIdle({ job }: Member): boolean {
  return job === null;
}
