/**
 * Background syncs on threads that do nothing else. The runtime's own pool is shared with the application, and a few
 * blocked calls fill it (decision 0073).
 */
import { fdatasync, fsync } from 'node:fs';
import { clearTimeout, setTimeout } from 'node:timers';
import type { Worker } from 'node:worker_threads';
import { trackBusyThread } from './blocking-calls.ts';
import { startScriptThread } from './script-thread.ts';

/** Per disk: enough for a log, a spare segment, a checkpoint and a received snapshot. */
const MAX_THREADS = 4;
/** A sync waits this long for a busy thread before another one starts. It is below `SLOW_SYNC_MS`. */
const GROW_MS = 10;
const IDLE_MS = 60_000;

/** A preload from `NODE_OPTIONS` also runs here, and must not end the thread. */
const SCRIPT = `
process.on('uncaughtException', () => {});
parentPort.on('message', ({ fd, isDirectory }) => {
  let failure = null;
  try {
    if (isDirectory) fs.fsyncSync(fd);
    else fs.fdatasyncSync(fd);
  } catch ({ code, message }) {
    failure = { code, message };
  }
  parentPort.postMessage({ failure });
});
parentPort.postMessage({ failure: null });`;

/** The first report means that the thread has started, and each later one ends a sync. */
interface Report {
  readonly failure?: { readonly code: string; readonly message: string } | null;
}

interface Sync {
  readonly fd: number;
  readonly isDirectory: boolean;
  done(error: Error | null): void;
}

interface Thread {
  readonly worker: Worker;
  state: 'starting' | 'idle' | Sync;
  idleTimer?: NodeJS.Timeout;
}

const disks = new Map<number, SyncThreads>();

/** Each disk has its own threads, so that one which hangs does not delay the others. */
export function syncThreadsOf(device: number): SyncThreads {
  const threads = disks.get(device) ?? new SyncThreads();
  disks.set(device, threads);
  return threads;
}

export class SyncThreads {
  readonly #threads = new Set<Thread>();
  /** Bounded by the open files, whose owners wait for their syncs. */
  readonly #waiting: Sync[] = [];
  #growTimer: NodeJS.Timeout | undefined;
  /** When a thread may start, which is later after a failure. Deno's threads cannot share descriptors. */
  #startAfter: number = 'Deno' in globalThis ? Infinity : -Infinity;

  /** `fd` must stay open until `done` is called, which is never synchronously. */
  sync(fd: number, done: Sync['done'], isDirectory: boolean = false): void {
    const synced = new Promise<Error | null>((resolve) => {
      this.#waiting.push({ fd, isDirectory, done: resolve });
    });
    // Outside of the promise, so that an exception is not turned into a rejection.
    void trackBusyThread(synced).then((error) => process.nextTick(done, error));
    this.#dispatch();
  }

  #dispatch(): void {
    let isStarting = false;
    for (const thread of this.#threads) {
      if (thread.state === 'starting') isStarting = true;
      if (thread.state !== 'idle' || this.#waiting.length === 0) continue;
      thread.state = this.#waiting.shift()!;
      clearTimeout(thread.idleTimer);
      thread.worker.ref();
      thread.worker.postMessage({ fd: thread.state.fd, isDirectory: thread.state.isDirectory });
    }
    if (this.#waiting.length === 0) this.#cancelGrowth();
    else if (this.#threads.size === 0) this.#grow();
    else if (!isStarting && this.#threads.size < MAX_THREADS)
      this.#growTimer ??= setTimeout(() => this.#grow(), GROW_MS);
  }

  #cancelGrowth(): void {
    clearTimeout(this.#growTimer);
    this.#growTimer = undefined;
  }

  /** Starts a thread. If that is impossible, the waiting syncs use the runtime's pool. */
  #grow(): void {
    this.#cancelGrowth();
    const worker = performance.now() < this.#startAfter ? null : startScriptThread(SCRIPT);
    if (worker === null) {
      for (const { fd, isDirectory, done } of this.#waiting.splice(0)) {
        const sync = isDirectory ? fsync : fdatasync;
        sync(fd, done);
      }
      return;
    }
    const thread: Thread = { worker, state: 'starting' };
    let cause: unknown;
    worker.on('message', (report: Report | null) => this.#reported(thread, report?.failure));
    worker.on('error', (error) => (cause = error));
    worker.on('exit', () => this.#exited(thread, cause));
    // The syncs may finish on the other threads, and nothing then waits for this one.
    if (this.#threads.size > 0) worker.unref();
    this.#threads.add(thread);
  }

  #reported(thread: Thread, failure: Report['failure']): void {
    // The message is a preload's.
    if (failure === undefined) return;
    const { state, worker } = thread;
    if (typeof state === 'object') state.done(failure && Object.assign(new Error(), failure));
    thread.state = 'idle';
    thread.idleTimer = setTimeout(() => this.#retire(thread), IDLE_MS).unref();
    worker.unref();
    this.#dispatch();
  }

  #retire(thread: Thread): void {
    this.#threads.delete(thread);
    void thread.worker.terminate();
  }

  #exited(thread: Thread, cause: unknown): void {
    if (!this.#threads.delete(thread)) return;
    this.#startAfter = performance.now() + IDLE_MS;
    // A second sync could succeed although the first has failed (rule D3).
    if (typeof thread.state === 'object')
      thread.state.done(new Error('a thread exited during a sync', { cause }));
    this.#dispatch();
  }
}
