/** Starts worker threads with `node:worker_threads`, on Node, Deno and Bun. */
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { Worker, type WorkerOptions } from 'node:worker_threads';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type {
  ReaderThread,
  ReaderThreads,
  ScratchDirectory,
  ThreadEvents,
} from '../../platform/reader-threads.ts';
import { isPermitted, requirePermission } from '../../util/permissions.ts';
import { blockingCall, trackBusyThread } from './blocking-calls.ts';
import { trackClosing } from './closing.ts';
import { newScratchPlace, removeScratch } from './thread-scratch.ts';

/** Returns undefined if the entry module is missing. */
export async function openNodeThreads(): Promise<ReaderThreads | undefined> {
  const entry = await findEntry();
  return entry === null ? undefined : createNodeThreads(entry);
}

/** Threads that run the module at `entry`. */
export function createNodeThreads(entry: URL): ReaderThreads {
  return {
    processors: availableParallelism(),
    start: (events, scratch) => startThread(entry, events, scratch),
  };
}

/** Lets a node's threads spill into its data directory, if it has one. */
export function withScratch(
  threads: ReaderThreads | undefined,
  {
    storage,
    dataDir,
    encryptionKey,
  }: Pick<ResolvedConfig, 'storage' | 'dataDir' | 'encryptionKey'>,
): ReaderThreads | undefined {
  if (threads === undefined || storage === 'memory') return threads;
  const scratch = { directory: dataDir, isEncrypted: encryptionKey !== null };
  return { processors: threads.processors, start: (events) => threads.start(events, scratch) };
}

async function findEntry(): Promise<URL | null> {
  const beside = entryBeside();
  if (exists(beside)) return beside;
  // A single-file bundle has the module embedded.
  const { embeddedFile } = await import('./embedded-files.ts');
  const text = embeddedFile('reader-thread.js');
  if (text === null) return null;
  return new URL(`data:text/javascript;base64,${Buffer.from(text).toString('base64')}`);
}

/** A compiled Deno program needs no permission for its embedded files, so the permission is checked only after a failure. */
function exists(file: URL): boolean {
  try {
    return existsSync(file);
  } catch (error) {
    requirePermission('read', fileURLToPath(new URL('..', file)));
    throw error;
  }
}

/** The entry module is next to this one, both in the source tree and in the build. */
function entryBeside(): URL {
  if (!import.meta.url.endsWith('.ts')) return new URL('./reader-thread.js', import.meta.url);
  return new URL('./reader-thread.ts', import.meta.url);
}

/**
 * Node.js and Bun read imported files on their thread pool, so a slow entry would wait for that pool. `require` reads them
 * directly, but bypasses custom loaders.
 */
function newWorker(entry: URL, options: WorkerOptions): Worker {
  if ('Deno' in globalThis || entry.protocol !== 'file:') return new Worker(entry, options);
  const path = JSON.stringify(fileURLToPath(entry));
  const script = `try { require(${path}); } catch { import(${JSON.stringify(entry)}); }`;
  return new Worker(script, { ...options, eval: true });
}

function startThread(entry: URL, events: ThreadEvents, place?: ScratchDirectory): ReaderThread {
  const scratch = place && newScratchPlace(place);
  let worker: Worker | null = null;
  let isStopped = false;
  function fail(error: Error): void {
    if (isStopped) return;
    isStopped = true;
    events.failed(error);
  }
  /** Reports synchronous errors asynchronously, like all other thread failures. */
  function attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      setImmediate(() => fail(error as Error));
    }
  }
  attempt(() => {
    // By default, a worker copies the whole environment.
    const env = isPermitted('env') ? undefined : {};
    worker = newWorker(entry, { name: 'quorlite reader', workerData: scratch, env });
    worker.on('message', (message) => {
      if (!isStopped) events.message(message);
    });
    worker.on('error', fail);
    worker.on('messageerror', fail);
    worker.on('exit', (code) => {
      if (scratch) blockingCall(() => removeScratch(scratch));
      fail(new Error(`the thread exited with code ${code}`));
    });
    worker.unref();
  });
  return {
    send: (message, transfer) => attempt(() => worker?.postMessage(message, transfer)),
    terminate() {
      isStopped = true;
      if (worker !== null) trackClosing(trackBusyThread(worker.terminate()));
    },
  };
}
