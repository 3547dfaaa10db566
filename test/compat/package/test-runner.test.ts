/** scripts/test.mjs with the real Vitest, in a project with small test files. */
import { type SpawnSyncReturns, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { writeFiles } from '../../support/doc-samples.ts';
import { ROOT } from '../../support/source.ts';

const COPIED = [
  '.gitignore',
  'scripts/campaigns',
  'scripts/campaigns.mjs',
  'scripts/record-durations.mjs',
  'scripts/support-table.mjs',
  'scripts/test.mjs',
  'scripts/tests',
  'test/support/cpu-time.ts',
];
const PASSES = 'test("passes", () => {});';
const SKIPS = `${PASSES} test.skip("skips", () => {});`;
const INAPPLICABLE = 'wasm/page-store/memory.test.ts';

function project(files: Record<string, string>): string {
  const root = mkdtempSync(join(tmpdir(), 'quorlite-runner-'));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  for (const path of COPIED) cpSync(join(ROOT, path), join(root, path), { recursive: true });
  writeFiles(root, {
    'node_modules/.keep': '',
    'scripts/test-packages.mjs':
      'export const COMPAT_PACKAGES = [], INTEGRATION_PACKAGES = [], installArguments = null, isInstalled = () => true;',
    'vitest.config.mjs': `export default { test: {
      globals: true, maxWorkers: 1, isolate: false, exclude: ['**/excluded.*'], setupFiles: ['test/support/cpu-time.ts'],
    } };`,
    [INAPPLICABLE]: SKIPS,
    ...files,
  });
  symlinkSync(join(ROOT, 'node_modules/vitest'), join(root, 'node_modules/vitest'));
  return root;
}

function run(cwd: string, ...args: string[]): SpawnSyncReturns<string> {
  const env = { PATH: process.env['PATH'], NO_COLOR: '1' };
  return spawnSync(process.execPath, args, { cwd, env, encoding: 'utf8' });
}

function readJson(root: string, path: string) {
  return JSON.parse(readFileSync(join(root, path), 'utf8'));
}

test('a run fails if a file did not run, even if it passed earlier', () => {
  const root = project({
    'src/excluded.test.ts': PASSES,
    '.test-results/src/excluded.test.ts.json': '{ "tests": [{ "status": "passed" }] }',
  });
  const { status, stdout } = run(root, 'scripts/test.mjs', '--built');
  expect(stdout).toContain('src/excluded.test.ts: the file did not run');
  expect(status).toBe(1);
});

test('a run reports the failures of every queue, and its durations can be recorded later', () => {
  const root = project({
    'src/a.background.test.ts': PASSES,
    'src/b.background.test.ts': 'test("fails", () => expect(1).toBe(2));',
    'test/runtimes/c.test.ts': 'throw new Error("cannot load");',
    'src/d.slow.test.ts': 'test("dies", () => process.kill(process.pid, "SIGKILL"));',
    'test/durations.json': '{ "src/b.background.test.ts": 777, "src/deleted.test.ts": 1 }',
  });
  const { stdout } = run(
    root,
    'scripts/test.mjs',
    'integration',
    'test/runtimes/c.test.ts',
    '--built',
  );
  expect(stdout).toContain('FAILED src/b.background.test.ts: fails\nAssertionError');
  expect(stdout).toContain('test/runtimes/c.test.ts: setup or cleanup\n    cannot load');
  expect(stdout).toContain('src/d.slow.test.ts: the file did not run');
  expect(stdout).toMatch(/\n1 passed, 3 failed, 0 skipped\n$/);

  expect(run(root, 'scripts/record-durations.mjs').stdout).toContain('integration: 2 of 3 files');
  const { cpuSeconds } = readJson(root, '.test-results/src/a.background.test.ts.json');
  expect(readJson(root, 'test/durations.json')).toEqual({
    'src/a.background.test.ts': Number(cpuSeconds.toFixed(1)),
    'src/b.background.test.ts': 777,
    'test/runtimes/c.test.ts': expect.any(Number),
  });
});

test('a campaign counts the tests that lack a tool, and not those that do not apply', () => {
  const root = project({
    'src/tool.test.ts': 'test("needs a tool", ({ skip }) => skip());',
    'scripts/campaigns/jobs.mjs': `
      import { REPORTER_FLAGS } from './skips-reporter.mjs';
      export const listJobs = () => [
        { campaign: 'a', name: 'tier', args: ['scripts/test.mjs', '--built'] },
        { campaign: 'a', name: 'files', args: ['node_modules/vitest/vitest.mjs', 'run', ...REPORTER_FLAGS] },
      ];`,
  });
  spawnSync('git', ['init', '--quiet'], { cwd: root });
  expect(run(root, 'scripts/campaigns.mjs', '--built', '--jobs=1').status).toBe(1);
  for (const job of ['tier', 'files']) {
    const { outcome, skipped } = readJson(root, `.campaigns/${job}.json`);
    expect(outcome).toBe('skipped');
    expect(skipped.filter((name: string) => !name.includes('needs a tool'))).toEqual([]);
  }
});
