/**
 * Runs the operations on a backup directory one at a time. A file call cannot be cancelled, so on a hung mount each
 * concurrent one would keep another thread of the runtime's pool.
 */

export const MAX_WAITING = 256;
/** While an operation has run for longer than this, all others fail. */
export const STALL_MS = 30_000;

/** Starts an operation, or rejects it with `error`. */
type Waiter = (error?: unknown) => void;

interface Queue {
  readonly waiting: Set<Waiter>;
  stall: Error | null;
}

/** The directories with a running operation. A node opens a new store for each term and for many requests. */
const queues = new Map<string, Queue>();

/** `signal` cancels the operation while it waits. */
export async function inTurn<T>(
  directory: string,
  signal: AbortSignal | undefined,
  operation: () => Promise<T>,
): Promise<T> {
  const queue = queues.get(directory) ?? { waiting: new Set(), stall: null };
  if (queues.has(directory)) await waitIn(queue, signal);
  else queues.set(directory, queue);
  const timer = setTimeout(() => {
    queue.stall = new Error(`the directory has not responded for ${STALL_MS} ms; check its mount`);
    for (const waiter of queue.waiting) waiter(queue.stall);
  }, STALL_MS);
  try {
    return await operation();
  } finally {
    clearTimeout(timer);
    queue.stall = null;
    const [next] = queue.waiting;
    if (next) next();
    else queues.delete(directory);
  }
}

function waitIn({ waiting, stall }: Queue, signal: AbortSignal | undefined): Promise<void> {
  if (stall !== null) throw stall;
  if (waiting.size >= MAX_WAITING)
    throw new Error(`${MAX_WAITING} operations are waiting for the directory; check its mount`);
  return new Promise((resolve, reject) => {
    function abort(): void {
      waiter(signal!.reason);
    }
    function waiter(error?: unknown): void {
      waiting.delete(waiter);
      signal?.removeEventListener('abort', abort);
      if (error === undefined) resolve();
      else reject(error);
    }
    waiting.add(waiter);
    signal?.addEventListener('abort', abort);
  });
}
