/** Tracks the calls that a hung disk can block, so that `quorlite serve` can end its process in spite of them. */

/** Holds the number of this thread's running call, or 0 between calls. */
let current: Int32Array = new Int32Array(1);
let depth = 0;
let lastNumber = 0;
let busyThreads = 0;

/** Returns a cell in which another thread can read the number of the running call. */
export function shareBlockingCall(): Int32Array {
  current = new Int32Array(new SharedArrayBuffer(4));
  return current;
}

/** Runs synchronous file calls. */
export function blockingCall<T>(work: () => T): T {
  lastNumber = (lastNumber % 1e9) + 1;
  current[0] = lastNumber;
  depth++;
  try {
    return work();
  } finally {
    depth--;
    if (depth === 0) current[0] = 0;
  }
}

/** Counts a worker thread as busy until `work` settles. */
export function trackBusyThread<T>(work: Promise<T>): Promise<T> {
  busyThreads++;
  return work.finally(() => busyThreads--);
}

/** Node.js joins its threads before it exits, and cannot interrupt their system calls. Deno and Bun do not wait. */
export function exitMayBlock(): boolean {
  if ('Deno' in globalThis || 'Bun' in globalThis) return false;
  const pending = process.getActiveResourcesInfo();
  return busyThreads > 0 || pending.some((kind) => /^FSReq|CloseReq|InfoReq/.test(kind));
}
