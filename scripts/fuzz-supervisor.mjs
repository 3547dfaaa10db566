/**
 * Runs the targets of `test/integration/fuzz` in a supervised thread with a bounded heap, so that hangs, memory
 * exhaustion and uncaught errors become findings.
 */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Trials take milliseconds. The margin is for very busy machines. */
const HANG_MS = 60_000;
const POLL_MS = 100;

/** Preserves each module's `import.meta.url`, and stubs Vitest for the test kit. */
export const SOURCES = {
  name: 'sources',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^vitest$/ }, ({ path }) => ({ path, namespace: 'absent' }));
    onLoad({ filter: /^/, namespace: 'absent' }, () => ({ contents: 'module.exports = {};' }));
    onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      const text = await readFile(path, 'utf8');
      const place = JSON.stringify(pathToFileURL(path).href);
      return { contents: text.replaceAll('import.meta.url', place), loader: 'ts' };
    });
  },
};

/** Bundles `entry`, which calls `serve`, and starts its thread. */
export async function openSupervisor({
  entry = 'test/integration/fuzz/targets.ts',
  heapMb = 512,
  hangMs = () => HANG_MS,
} = {}) {
  const cache = join(root, 'node_modules', '.cache');
  mkdirSync(cache, { recursive: true });
  const folder = mkdtempSync(join(cache, 'fuzz-'));
  const outfile = join(folder, 'targets.mjs');
  await build({
    entryPoints: [join(root, entry)],
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    plugins: [SOURCES],
  });
  let thread = await startThread(outfile, heapMb);
  return {
    targets: thread.targets,
    async run(name, seed) {
      thread ??= await startThread(outfile, heapMb);
      const round = await watchRound(thread, name, seed, hangMs(name));
      if (round.finding === null) return round;
      await thread.worker.terminate();
      thread = null;
      return round;
    },
    async close() {
      await thread?.worker.terminate();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

async function startThread(file, heapMb) {
  const progress = new Int32Array(new SharedArrayBuffer(4));
  const resourceLimits = { maxOldGenerationSizeMb: heapMb, maxYoungGenerationSizeMb: 24 };
  const worker = new Worker(file, { workerData: progress, resourceLimits, execArgv: [] });
  const [targets] = await once(worker, 'message');
  return { worker, progress, targets };
}

function watchRound({ worker, progress }, name, seed, hangMs) {
  return new Promise((resolve) => {
    let seen = { trial: -1, looks: 0 };
    const timer = setInterval(() => {
      const trial = Atomics.load(progress, 0);
      if (trial !== seen.trial) seen = { trial, looks: 0 };
      else if (++seen.looks * POLL_MS > hangMs) found('hang', `no end within ${hangMs} ms`);
    }, POLL_MS);

    function end(round) {
      clearInterval(timer);
      worker.off('message', end).off('error', died);
      resolve(round);
    }
    function found(kind, message) {
      const finding = { kind, message, trial: Atomics.load(progress, 0) };
      end({ intact: 0, accepted: 0, refused: 0, finding });
    }
    function died(error) {
      found(error?.code === 'ERR_WORKER_OUT_OF_MEMORY' ? 'memory' : 'crash', String(error?.stack));
    }

    Atomics.store(progress, 0, -1);
    worker.on('message', end).on('error', died);
    worker.postMessage({ name, seed });
  });
}

/** Formats a finding with the command that reproduces it. */
export function describeFinding(name, seed, { kind, message, trial, input }) {
  return [
    `${name}, seed ${seed}${trial === undefined ? '' : `, trial ${trial}`}: ${kind}`,
    message,
    ...(input ? [`input: ${input}`] : []),
    `repeat it: npm run fuzz -- --target ${name} --seed ${seed}`,
  ].join('\n');
}
