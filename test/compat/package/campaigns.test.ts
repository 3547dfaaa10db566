/** `npm run campaigns`: its list of jobs, and its runner in a repository with small jobs. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { listJobs } from '../../../scripts/campaigns/jobs.mjs';
import {
  readTestSources,
  seededFiles,
  testsAsInCi,
} from '../../../scripts/campaigns/seeded-tests.mjs';
import { listFiles, ROOT } from '../../support/source.ts';

const COMMAND = ['scripts/campaigns.mjs', '--built', '--jobs=1'];

/** `programs` has the source of each job. */
function repository(programs: Record<string, string>, fields: object = {}): string {
  const root = mkdtempSync(join(tmpdir(), 'quorlite-campaigns-'));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const scripts = ['scripts/campaigns', 'scripts/campaigns.mjs', 'scripts/test-packages.mjs'];
  for (const path of [...scripts, '.gitignore'])
    cpSync(join(ROOT, path), join(root, path), { recursive: true });
  const jobs = Object.entries(programs).map(([name, program]) => ({
    name,
    campaign: name,
    args: ['-e', program],
    ...fields,
  }));
  writeFileSync(
    join(root, 'scripts/campaigns/jobs.mjs'),
    `export const listJobs = ({ seeds }) => ${JSON.stringify(jobs)}.map((job) => ({ ...job, env: { seeds } }));`,
  );
  execFileSync('git', ['init', '--quiet'], { cwd: root });
  return root;
}

function run(cwd: string, ...args: string[]): { status: unknown; stdout: string; ran: string[] } {
  const options = { cwd, encoding: 'utf8' } as const;
  const { status, stdout } = spawnSync(process.execPath, [...COMMAND, ...args], options);
  return { status, stdout, ran: stdout.match(/(?<=\] )\w+ \w+/g) ?? [] };
}

describe.skipIf(process.platform === 'win32')('the runner', () => {
  test('continues past failures, and repeats only what has not passed', () => {
    const root = repository({ a: 'throw 6 * 7', b: 'console.log(" ↓ needs Wine")', c: '0' });
    expect(run(root)).toMatchObject({ status: 1, ran: ['failed a', 'skipped b', 'passed c'] });
    expect(readFileSync(join(root, '.campaigns/a.log'), 'utf8')).toContain('42');
    expect(run(root).ran).toEqual(['failed a', 'skipped b']);
    const stdout = expect.stringContaining('needs Wine');
    expect(run(root, 'b', '--status')).toEqual({ status: 1, stdout, ran: [] });
    expect(run(root, 'c')).toMatchObject({ status: 0, ran: [] });
    expect(run(root, 'unknown').status).toBe(2);
  });

  test('does not count a pass on other code or with other parameters', () => {
    const root = repository({ a: '0' }, { docs: 'none', runsAlone: true });
    run(root);
    writeFileSync(join(root, 'README.md'), '```js\nnew\n```');
    expect(run(root, '--status').status).toBe(0);
    expect(run(root, '--list', '--seeds=2').stdout).toMatch(/^stale +a/);
    writeFileSync(join(root, 'new.ts'), '');
    expect(run(root, '--keep-stale')).toMatchObject({ status: 1, ran: [] });
    expect(run(root)).toMatchObject({ status: 0, ran: ['passed a'] });
  });

  test.each([
    ['samples', 'passed'],
    ['all', 'stale'],
  ])('a job that reads %s of the docs is %s after an edit of prose', (docs, state) => {
    const root = repository({ a: '0' }, { docs });
    const page = 'Intro\n\n<!-- run -->\n```js\nfirst\n```\nProse\n  ```sh\n  second\n  ```\n';
    function stateWith(text: string): string {
      writeFileSync(join(root, 'README.md'), text);
      return run(root, '--list').stdout.split(' ')[0]!;
    }
    writeFileSync(join(root, 'README.md'), page);
    run(root);
    for (const part of ['first', 'second', '<!-- run -->'])
      expect(stateWith(page.replace(part, ''))).toBe('stale');
    writeFileSync(join(root, 'NEW.md'), 'Only prose');
    expect(stateWith(page.replace(/Intro|Prose/g, 'Two\nlines'))).toBe(state);
  });

  test('does not count a job during which a file changed', () => {
    const root = repository({ a: 'fs.rmSync("README.md")', b: '0' }, { docs: 'all' });
    writeFileSync(join(root, 'README.md'), 'old');
    expect(run(root).status).toBe(1);
    writeFileSync(join(root, 'README.md'), 'old');
    expect(run(root, '--list').stdout).toMatch(/^stale +a\nnot run +b/);
  });

  test('ends its job when it is killed, and resumes there', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const connects = 'if (process.env.HANG_ON) net.connect(+process.env.HANG_ON, "127.0.0.1")';
    const cwd = repository({ a: '0', b: connects });
    const env = { ...process.env, HANG_ON: String((server.address() as AddressInfo).port) };
    const runner = spawn(process.execPath, COMMAND, { cwd, env, stdio: 'ignore' });
    const [socket] = await once(server, 'connection');
    runner.kill('SIGKILL');
    await once(socket.resume(), 'close');
    expect(run(cwd)).toMatchObject({ status: 0, ran: ['passed b'] });
  });
});

test('a release waits for every campaign, and those have every test outside CI', () => {
  const jobsOf = (name: string) =>
    parse(readFileSync(join(ROOT, `.github/workflows/${name}.yml`), 'utf8')).jobs;
  expect(jobsOf('release').packages.needs).toContain('campaigns');
  for (const name of ['release', 'ci'])
    expect(jobsOf(name).campaigns.uses).toBe('./.github/workflows/campaigns.yml');
  const jobs = listJobs({ minutes: '1', seeds: '1' });
  const inMatrix = jobsOf('campaigns').campaigns.strategy.matrix.names.join(' ').split(' ');
  expect(new Set(inMatrix)).toEqual(new Set(jobs.map((job) => job.campaign)));
  // scripts/soak.mjs names its own files.
  const paths = ['test/campaigns/soak/', ...jobs.flatMap((job) => job.args)];
  const tests = listFiles(['test/campaigns', 'test/platforms'], (path) => /\.test\.ts$/.test(path));
  expect(tests.filter((file) => !paths.some((path) => file.startsWith(path)))).toEqual([]);
});

test('more-seeds leaves out only tests that cannot differ from CI', () => {
  const source = `
    import { seeds } from "../support/campaign.ts";
    function check() { return SEEDS; }
    const SEEDS = seeds(1);
    test('direct', () => seeds(1));
    describe('suite', () => {
      test('indirect', check);
      test('same', () => 1);
    });
    describe.each(SEEDS)('seeded', () => { test('inner', () => 1); });`;
  expect(testsAsInCi(source)).toEqual(['suite > same']);
  const inOptions = `describe('options', { repeats: check() }, () => {});`;
  for (const shared of [inOptions, 'beforeEach(check);', 'beforeAll(start);', 'let count = 0;'])
    expect(testsAsInCi(source + shared)).toEqual([]);
});

test('more-seeds follows helpers and rerun suites', () => {
  const sources = Object.entries({
    'test/support/inner.ts': 'import "./campaign.ts"',
    'test/support/outer.ts': 'import "./inner.ts"',
    'src/direct.test.ts': 'import "../test/support/campaign.ts"',
    'src/helped.test.ts': 'import "../test/support/campaign.ts"; import "../test/support/outer.ts"',
    'src/plain.test.ts': 'import "./campaign.ts"',
    'src/rerun.test.ts': 'suitesOn(name, load, ["src/direct.test.ts"])',
  }).map(([path, source]) => [path, source.replaceAll('"', "'")] as const);
  expect(seededFiles(new Map(sources))).toEqual([
    { path: 'src/direct.test.ts', isIndirect: false },
    { path: 'src/helped.test.ts', isIndirect: true },
    { path: 'src/rerun.test.ts', isIndirect: true },
  ]);
});

test('more-seeds or long runs every file that leaves something to the campaigns', () => {
  const jobs = listJobs({ minutes: '1', seeds: '1' });
  const run = jobs.filter((job) => job.env?.CAMPAIGN_SEEDS).flatMap((job) => job.args);
  const sources = readTestSources();
  const users = [...sources.keys()].filter((path) =>
    /ciOrCampaign[(<]|\['CAMPAIGN_SEEDS'\]|support\/campaign\.ts';/.test(sources.get(path)!),
  );
  function isRun(user: string): boolean {
    return run.includes(user) || seededFiles(sources, user).some(({ path }) => run.includes(path));
  }
  expect(users.length).toBeGreaterThan(50);
  expect(users.filter((path) => !isRun(path))).toEqual([]);
});
