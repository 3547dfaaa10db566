/** Starts the worker thread, without the application's preloaded modules. */
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { QuorliteError } from '../../../util/error.ts';
import { workerEntry } from '../package-files.ts';
import type { WorkerData } from './protocol.ts';

/** An option that loads a module first. The module might open a database, or start the application again. */
const PRELOAD =
  /(?<=^|\s)(?:-r|--require|--import|--(?:experimental[-_])?loader)(?:=|\s+)("(?:\\.|[^"\\])*"|\S+)/g;
/** Yarn's Plug'n'Play resolves packages through preloaded modules. */
const RESOLVER = /\.pnp\.(c?js|loader\.mjs)"?$/;
/** The command-line options that the worker needs. It rejects those that concern the whole process. */
const INHERITED = /^--(experimental-strip-types|no-warnings|disable-warning=.*)$/;

/** Throws `NOT_READY` if the entry module is missing. */
export function startWorker(data: WorkerData): Worker {
  const file = import.meta.url.endsWith('.ts')
    ? new URL('./worker.ts', import.meta.url)
    : new URL('./worker.js', import.meta.url);
  const entry = workerEntry(file);
  // A blocked thread would not receive the worker's `error` event.
  if (entry === null) {
    throw new QuorliteError(
      'NOT_READY',
      `a file of the package is missing: ${fileURLToPath(file)}`,
      {
        retryable: false,
        hint: 'reinstall quorlite; in a bundler, mark it as external',
      },
    );
  }
  const { env } = data.settings;
  const start = (options: string): Worker =>
    new Worker(entry, {
      name: 'quorlite',
      workerData: data,
      // Buffers of pages are then freed sooner.
      resourceLimits: { maxYoungGenerationSizeMb: 24 },
      transferList: [data.port],
      execArgv: process.execArgv.filter((option) => INHERITED.test(option)),
      env: { ...env, NODE_OPTIONS: options },
    });
  const options = withoutPreloads(env['NODE_OPTIONS'] ?? '');
  try {
    return start(options);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_WORKER_INVALID_EXEC_ARGV') throw error;
    // Node.js rejects an edited NODE_OPTIONS that has an option of the whole process. Those apply to the worker anyway.
    const inherited = options.split(/\s+/).filter((option) => INHERITED.test(option));
    return start([...(options.match(PRELOAD) ?? []), ...inherited].join(' '));
  }
}

function withoutPreloads(options: string): string {
  return options.replace(PRELOAD, (option, module) => (RESOLVER.test(module) ? option : ''));
}
