/** Reader threads by `node:worker_threads`, which Node, Deno and Bun have alike. */
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import type { ReaderThread, ReaderThreads, ThreadEvents } from '../../platform/reader-threads.ts';

/** The threads of this process; undefined where the entry is a source that the runtime cannot run. */
export async function openNodeThreads(): Promise<ReaderThreads | undefined> {
  const entry = await findEntry();
  return entry === null ? undefined : createNodeThreads(entry);
}

/** Threads that run the module at `entry`. */
export function createNodeThreads(entry: URL): ReaderThreads {
  return {
    processors: availableParallelism(),
    start: (events) => startThread(entry, events),
  };
}

async function findEntry(): Promise<URL | null> {
  const beside = entryBeside();
  if (beside === null || existsSync(beside)) return beside;
  // A program of one file has the module inside it.
  const { embeddedFile } = await import('./embedded.ts');
  const text = embeddedFile('reader-thread.js');
  if (text === null) return null;
  return new URL(`data:text/javascript;base64,${Buffer.from(text).toString('base64')}`);
}

/** Beside this module, in the sources as in the build. */
function entryBeside(): URL | null {
  if (!import.meta.url.endsWith('.ts')) return new URL('./reader-thread.js', import.meta.url);
  const { typescript } = process.features as { readonly typescript?: unknown };
  const { deno, bun } = process.versions;
  const runsSources = Boolean(typescript) || deno !== undefined || bun !== undefined;
  return runsSources ? new URL('./reader-thread.ts', import.meta.url) : null;
}

function startThread(entry: URL, events: ThreadEvents): ReaderThread {
  let worker: Worker | null = null;
  let over = false;
  function fail(error: Error): void {
    if (over) return;
    over = true;
    events.failed(error);
  }
  /** What throws where it is called is told later, as everything else is. */
  function attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      setImmediate(() => fail(error as Error));
    }
  }
  attempt(() => {
    worker = new Worker(entry, { name: 'quorlite reader' });
    worker.on('message', (message) => {
      if (!over) events.message(message);
    });
    worker.on('error', fail);
    worker.on('messageerror', fail);
    worker.on('exit', (code) => fail(new Error(`the thread exited with code ${code}`)));
    worker.unref();
  });
  return {
    send: (message, moved) => attempt(() => worker?.postMessage(message, moved)),
    terminate() {
      over = true;
      void worker?.terminate();
    },
  };
}
