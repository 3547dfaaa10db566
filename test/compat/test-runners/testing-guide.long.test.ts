/** An application's tests under the real Vitest, Jest and Bun: fake timers, and the samples of the testing guide. */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { startBuiltCluster } from '../../support/built-cluster.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { samples, writeFiles } from '../../support/doc-samples.ts';
import { serverRuntime } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';

const GUIDE = 'docs/guides/testing.md';
const bun = serverRuntime('bun');
const TIMERS = `'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'setImmediate', 'clearImmediate',
  'Date', 'performance', 'hrtime'`;

/** The package is a link, which Vitest would otherwise transform like the project's own code. */
const VITEST_CONFIG = `export default {
  cacheDir: 'cache',
  test: { pool: 'threads', maxWorkers: 1, server: { deps: { external: [/dist.node/] } } },
};`;

beforeAll(ensureBuilt, 300_000);

function createProject(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-runner-'));
  onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/quorlite'));
  symlinkSync(join(ROOT, 'node_modules/vitest'), join(folder, 'node_modules/vitest'));
  copyFileSync(join(import.meta.dirname, 'scenarios.mjs'), join(folder, 'scenarios.mjs'));
  writeFiles(folder, { 'package.json': '{ "type": "module" }', ...files });
  return folder;
}

/** Returns both output streams. Rejects if the command fails. */
async function run(cwd: string, command: readonly string[], variables = {}): Promise<string> {
  const env = {
    PATH: process.env['PATH'],
    NO_COLOR: '1',
    STARTED_AT: String(Date.now()),
    QUORLITE_REPLICATED_FILES: '*.db',
    ...variables,
  };
  const options = { cwd, env, timeout: 200_000, killSignal: 'SIGKILL' as const };
  const { stdout, stderr } = await promisify(execFile)(command[0]!, command.slice(1), options);
  return stdout + stderr;
}

/** A busy machine can make a query slow. Only a fake clock can make it take minutes. */
function expectNoWarning(output: string): void {
  expect(output.replace(/^.*"event":"slow query".*"ms":\d{1,5},.*$/gm, '')).not.toMatch(/warn/i);
}

/** `header` must define `test`, and `timers` with the runner's functions. */
function testFile(header: string, when: string, fakes = '', hasSockets = true): string {
  return `${header}
    import { defineTests } from './scenarios.mjs';
    defineTests({
      test,
      when: '${when}',
      hasSockets: ${hasSockets},
      fake: () => timers.useFakeTimers(${fakes}),
      restore: () => timers.useRealTimers(),
      setSystemTime: (date) => timers.setSystemTime(date),
    });`;
}

function guideTest(imports: string): Record<string, string> {
  const files = samples(['sessions.js', 'sessions.test.js'], GUIDE);
  return {
    ...files,
    'sessions.test.js': files['sessions.test.js']!.replace(/^import .* 'vitest';$/m, imports),
  };
}

test('Vitest', { timeout: 240_000 }, async () => {
  const header = "import { test, vi as timers } from 'vitest';";
  const most = `{ toFake: [${TIMERS}] }`;
  const all = `{ toFake: [${TIMERS}, 'queueMicrotask', 'nextTick'] }`;
  const cwd = createProject({
    ...samples(['sessions.js', 'sessions.test.js'], GUIDE),
    'vitest.config.js': VITEST_CONFIG,
    'import.test.js': testFile(header, 'import', most),
    'use.test.js': testFile(header, 'use', most),
    // These two fakes also reach Node.js's own servers and `fetch`, and stop them.
    'all.test.js': testFile(header, 'start', all, false),
  });
  const output = await run(cwd, [
    process.execPath,
    join(ROOT, 'node_modules/vitest/vitest.mjs'),
    'run',
  ]);
  expect(output).toMatch(/Tests +10 passed/);
  expectNoWarning(output);
});

test('Jest', { timeout: 240_000 }, async () => {
  const header = "import { test, jest as timers } from '@jest/globals';";
  const cwd = createProject({
    ...guideTest(
      "import { afterEach, beforeEach, expect, jest as vi, test } from '@jest/globals';",
    ),
    'jest.config.js': "export default { transform: {}, cacheDirectory: 'cache', watchman: false };",
    'import.test.js': testFile(header, 'import'),
    'use.test.js': testFile(header, 'use'),
  });
  const jest = join(import.meta.dirname, 'node_modules/jest/bin/jest.js');
  const flags = ['--experimental-vm-modules', '--no-warnings'];
  const output = await run(cwd, [process.execPath, ...flags, jest, '--runInBand']);
  expect(output).toMatch(/Tests: +8 passed/);
  expectNoWarning(output);
});

test.skipIf(bun.missing)('Bun', { timeout: 240_000 }, async () => {
  const header = "import { test, jest as timers } from 'bun:test';";
  const cwd = createProject({
    ...guideTest("import { afterEach, beforeEach, expect, jest as vi, test } from 'bun:test';"),
    'import.test.js': testFile(header, 'import'),
    'use.test.js': testFile(header, 'use'),
    'date.test.js': `import { expect, setSystemTime, test } from 'bun:test';
      import { startNode } from 'quorlite';
      test('setSystemTime without fake timers', async () => {
        const node = await startNode({ storage: 'memory', log: 'warn' });
        setSystemTime(new Date('2001-01-01'));
        expect(await node.client.queryValue("SELECT date() > '2002'")).toBe(1);
        await node.shutdown();
      });`,
  });
  // The files of one run would share their modules.
  for (const [file, count] of Object.entries({ import: 3, use: 3, date: 1, sessions: 2 })) {
    const output = await run(cwd, [...bun.command, 'test', `./${file}.test.js`]);
    expect(output).toContain(` ${count} pass`);
    expectNoWarning(output);
  }
});

/** Prints the number of rows after it has added one. */
const COUNT = `import Database from 'quorlite/bun-sqlite';
  const db = new Database(process.argv[2]);
  db.exec('CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)');
  console.log(db.query('SELECT count(*) AS n FROM t').get().n);
  db.close();`;

function shellSample(start: string): string {
  const blocks = fencedBlocks('docs/guides/drop-in/projects.md');
  return blocks.find(({ code }) => code.startsWith(start))!.code;
}

test("the guide's command starts over with a driver's own node", async () => {
  const cwd = createProject({ 'count.js': COUNT, 'data/.keep': '' });
  const variables = { QUORLITE_REPLICATED_FILES: 'data/app.db' };
  const count = () => run(cwd, [process.execPath, 'count.js', 'data/app.db'], variables);
  expect(await count()).toMatch(/^1$/m);
  rmSync(join(cwd, 'data/app.db'));
  expect(await count()).toMatch(/^2$/m);
  await run(cwd, ['sh', '-ec', shellSample('rm -rf .quorlite')]);
  expect(await count()).toMatch(/^1$/m);
});

test("the guide's commands start over with a driver's database in a cluster", async () => {
  const cluster = await startBuiltCluster([{ storage: 'memory' }]);
  onTestFinished(() => cluster.dispose());
  const cwd = createProject({ 'count.js': COUNT, 'data/.keep': '' });
  const variables = { QUORLITE_REPLICATED_FILES: 'data/app.db', QUORLITE_URL: cluster.urls[0] };
  const count = () => run(cwd, [process.execPath, 'count.js', 'data/app.db'], variables);
  expect(await count()).toMatch(/^1$/m);
  const cli = `'${process.execPath}' node_modules/quorlite/dist/node/quorlite.js`;
  const commands = shellSample('npx quorlite databases').replaceAll('npx quorlite', cli);
  await run(cwd, ['sh', '-ec', commands], variables);
  expect(await count()).toMatch(/^1$/m);
});

test.skipIf(bun.missing)("Bun's shell resets a local file", async () => {
  const cwd = createProject({ 'count.js': `await Bun.$\`rm -f test.db\`;\n${COUNT}` });
  const variables = { QUORLITE_REPLICATED_FILES: 'data/app.db', QUORLITE_LOCAL_FILES: 'test.db' };
  const count = () => run(cwd, [...bun.command, 'count.js', 'test.db'], variables);
  expect([await count(), await count()]).toEqual(['1\n', '1\n']);
});
