/** Reader threads for tests that run the sources. The entry is bundled once, so that no thread has to strip types. */
import { join } from 'node:path';
import { build } from 'esbuild';
import type {
  ReaderThread,
  ReaderThreads,
  ScratchDirectory,
  ThreadEvents,
} from '../../src/platform/reader-threads.ts';
import { createNodeThreads } from '../../src/runtime/servers/reader-threads.ts';
import { ROOT } from './source.ts';

/** Shared by all test files of a process, so it must not be a file that one of them deletes. */
let bundled: Promise<URL> | null = null;

async function bundle(): Promise<URL> {
  const { outputFiles } = await build({
    entryPoints: [join(ROOT, 'src', 'runtime', 'servers', 'reader-thread.ts')],
    write: false,
    bundle: true,
    format: 'esm',
    platform: 'node',
    logLevel: 'error',
  });
  const script = Buffer.from(outputFiles[0]!.contents).toString('base64');
  return new URL(`data:text/javascript;base64,${script}`);
}

/** A thread that a test can terminate. */
export interface TestThread extends ReaderThread {
  /** Terminates the thread as a crash does, and notifies its owner. */
  crash(): void;
}

/** A thread factory that tracks its threads. */
export interface TestThreads extends ReaderThreads {
  /** Threads that run, oldest first. */
  readonly running: readonly TestThread[];
  /** How many were started. */
  readonly started: number;
}

/** Real threads, as many as `processors` allow; `entry` is what they run instead of the reader's own. */
export async function testThreads(processors: number = 3, entry?: URL): Promise<TestThreads> {
  bundled ??= bundle();
  const real = createNodeThreads(entry ?? (await bundled));
  const running: TestThread[] = [];
  let started = 0;
  return {
    processors,
    running,
    get started() {
      return started;
    },
    start(events: ThreadEvents, scratch?: ScratchDirectory) {
      started++;
      const leave = (): void => {
        const at = running.indexOf(watched);
        if (at >= 0) running.splice(at, 1);
      };
      const thread = real.start(
        {
          message: events.message,
          failed(error) {
            leave();
            events.failed(error);
          },
        },
        scratch,
      );
      const watched: TestThread = {
        send: thread.send,
        terminate() {
          leave();
          thread.terminate();
        },
        crash() {
          watched.terminate();
          events.failed(new Error('the test ended this thread'));
        },
      };
      running.push(watched);
      return watched;
    },
  };
}
