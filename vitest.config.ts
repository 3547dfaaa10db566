import { availableParallelism } from 'node:os';
import { relative } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** Globs for the test files that match each of the whitespace-separated patterns. */
function tests(patterns: string): string[] {
  return patterns
    .trim()
    .split(/\s+/)
    .map((pattern) => (pattern.endsWith('/') ? `${pattern}**/*.test.ts` : `${pattern}.test.ts`));
}

/** Unit tests that take too long for `npm test`, or need a tool other than Node.js. */
const SLOW_UNIT_TESTS = `
  src/adapters/limited-writes
  src/client/modules/cache/get-or-set
  src/node/replica/apply-thread
  src/runtime/servers/thread-scratch
  src/state-machine/{history,observed,rebuilds,workload}
  src/state-machine/connection/*
  src/state-machine/database/{foreign-keys,fuel,poison,poison-limits,temp-objects}
  src/state-machine/{interactive/replay,modules/changes/rebuild,sessions/deferral}
  src/storage/**/*.{faults,corruption}
  src/storage/page-backing/file
  test/offline/!(writes)
  test/unit/{client-failover,cluster-recover,endless-reads,large-statements,read-fairness}
  test/unit/{reader-thread-bounds,reader-threads,transaction-threads}
  wasm/{sqlite/linear,sqlite/margin,sqlite/temp-files,sqljs/engine,vector/search}
`;

/** A file belongs to the first tier that matches it, so the last tier takes all that remain. */
const TIERS = {
  campaigns: tests('test/{applications,frameworks,site,soak}/'),
  platforms: tests('test/platforms/'),
  compat: tests(
    'test/{bindings,deploy,drivers,orms,package,protocols,sqlite3,tools,upgrade,vector-stores}/',
  ),
  runtimes: tests('test/runtimes/'),
  integration: tests(`
    test/!(docs|faults|offline|scenarios|sim|tidy|unit)/
    test/docs/{clustering,production,snippets}
    test/faults/!(kill)
    src/runtime/node/{mounted,pages}
    test/sim/!(seeds)
    ${SLOW_UNIT_TESTS}
  `),
  core: tests('src/ wasm/ test/'),
};

/** Directories whose tests start processes and browsers. */
const SLOW = /^test\/(runtimes|engines|faults|cluster|package|upgrade|proxy|deploy)\//;

/** Starts the slow files first, so that none of them runs alone at the end. */
class SlowFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isSlow = ({ moduleId, project }: TestSpecification): boolean =>
      SLOW.test(relative(project.config.root, moduleId));
    const sorted = await super.sort(files);
    return [...sorted.filter(isSlow), ...sorted.filter((file) => !isSlow(file))];
  }
}

// Otherwise each of the hundreds of Node.js processes that tests start would load these certificates.
delete process.env['NODE_EXTRA_CA_CERTS'];

export default defineConfig({
  test: {
    // test/kit/process-cluster.ts has port ranges for ten workers.
    maxWorkers: Math.min(availableParallelism(), 10),
    sequence: { sequencer: SlowFirst },
    projects: Object.entries(TIERS).map(([name, include], at) => ({
      test: {
        name,
        include,
        exclude: ['**/node_modules/**', ...Object.values(TIERS).slice(0, at).flat()],
        pool: 'forks',
        setupFiles: ['test/support/property-seed.ts'],
        // Files share their worker's loaded modules, so a test must restore any global that it changes.
        isolate: false,
        testTimeout: 30_000,
        // Hooks build, install and delete packages, which can take minutes on a busy disk.
        hookTimeout: 600_000,
        expect: { poll: { timeout: 20_000 } },
      },
    })),
    coverage: {
      include: ['src/**/*.ts', 'wasm/**/*.ts'],
      reporter: ['text-summary', 'html'],
    },
  },
});
