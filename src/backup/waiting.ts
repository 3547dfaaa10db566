/** How backups wait: pauses that end with a signal, a few things at a time, and reading ahead. */

import type { Timers } from '../platform/contract.ts';

/** For what belongs to no node. */
const SYSTEM: Pick<Timers, 'after' | 'cancel'> = {
  after: (ms, callback) => setTimeout(callback, ms) as unknown as number,
  cancel: (timer) => clearTimeout(timer as number),
};

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `run` when the signal fires, and throws if it has; returns how to withdraw. Node warns of more than ten listeners, so they share one. */
export function whenAborted(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal === undefined) return () => {};
  signal.throwIfAborted();
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) {
    signal.addEventListener('abort', () => {
      for (const each of all) each();
    });
  }
  listeners.set(signal, all.add(run));
  return () => void all.delete(run);
}

/** Resolves after `ms`; rejects with the signal's reason. */
export function pause(
  ms: number,
  signal?: AbortSignal,
  timers: typeof SYSTEM = SYSTEM,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const withdraw = whenAborted(signal, () => {
      timers.cancel(timer);
      reject(signal?.reason);
    });
    const timer = timers.after(ms, () => {
      withdraw();
      resolve();
    });
  });
}

/** Runs at most `count` pieces of work at a time, in the order in which they came. */
export function semaphore(count: number): <T>(work: () => Promise<T>) => Promise<T> {
  const waiting: (() => void)[] = [];
  let free = count;
  return async (work) => {
    if (free > 0) free--;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      return await work();
    } finally {
      if (waiting.length > 0) waiting.shift()!();
      else free++;
    }
  };
}

/** What `load` gives for each item, in order, with `width` under way. A failure is thrown when its turn has come. */
export async function* readAhead<T, R>(
  items: Iterable<T> | AsyncIterable<T>,
  width: number,
  load: (item: T) => Promise<R>,
): AsyncGenerator<R> {
  const loading: Promise<R>[] = [];
  for await (const item of items) {
    const result = load(item);
    result.catch(() => {});
    if (loading.push(result) >= width) yield await loading.shift()!;
  }
  while (loading.length > 0) yield await loading.shift()!;
}

/** Everything that `items` gives. */
export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** What `work` gives, unless it takes longer than `ms`: then it goes on, and `late` is thrown. */
export function within<T>(
  timers: Timers,
  ms: number,
  work: Promise<T>,
  late: () => Error,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = timers.after(ms, () => reject(late()));
    work.then(resolve, reject).finally(() => timers.cancel(timer));
  });
}
