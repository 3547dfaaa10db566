import { availableParallelism } from 'node:os';
import { join, relative, sep } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import durations from './test/durations.json' with { type: 'json' };

const SECONDS: { readonly [path: string]: number } = durations;

/** Starts the slow files first, so that none of them runs alone at the end. */
class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const secondsOf = ({ moduleId, project }: TestSpecification): number =>
      SECONDS[relative(project.config.root, moduleId).replaceAll(sep, '/')] ?? 0;
    return files.toSorted((a, b) => secondsOf(b) - secondsOf(a));
  }
}

/**
 * Tests allocate much and run most code only briefly, and every core has a worker. So V8 collects garbage less often, and
 * optimizes only the hottest code.
 */
const V8_FLAGS = [
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--no-parallel-scavenge',
  '--no-flush-bytecode',
  '--wasm-tiering-budget=50000000',
  // By default, every 64 MB of WebAssembly memories causes a full collection.
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=1024',
];

// Otherwise each of the hundreds of Node.js processes that tests start would load these certificates.
// The campaigns keep them, because their tests install packages, possibly from a private mirror.
if (process.env['CAMPAIGN_SLOT'] === undefined) delete process.env['NODE_EXTRA_CA_CERTS'];
// Those processes share their compiled code.
process.env['NODE_COMPILE_CACHE'] ??= join(import.meta.dirname, 'node_modules/.cache/compiled');

export default defineConfig({
  test: {
    // scripts/test.mjs selects a tier by its paths.
    include: ['{src,wasm,test}/**/*.test.ts'],
    exclude: ['**/node_modules/**'],
    // test/support/process-cluster.ts has port ranges for ten workers.
    maxWorkers: Math.min(availableParallelism(), 10),
    sequence: { sequencer: SlowFirst },
    pool: 'forks',
    execArgv: V8_FLAGS,
    setupFiles: [
      'test/support/cpu-time.ts',
      'test/support/property-seed.ts',
      'test/support/equal-bytes.ts',
      'test/support/thread-heaps.ts',
      'test/support/inline-exports.ts',
      'test/support/no-file-hooks.ts',
      'test/support/restore-environment.ts',
      'test/support/stalls.ts',
    ],
    // Files share their worker's loaded modules, so a test must restore any global that it changes.
    isolate: false,
    // Transforming the sources takes longer than most test files.
    fsModuleCache: true,
    // Clearing them before each test would also clear those of concurrent tests.
    clearMocks: false,
    // It only detects a hang. A busy machine makes a test several times slower.
    testTimeout: 90_000,
    // Hooks build, install and delete packages, which can take minutes on a busy disk.
    hookTimeout: 600_000,
    expect: { poll: { timeout: 20_000 } },
    coverage: {
      include: ['src/**/*.ts', 'wasm/**/*.ts'],
      reporter: ['text-summary', 'html'],
    },
  },
});
