/** Processes of different runtimes share an embedded database, and take it over from a killed owner. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ensureBuilt } from '../support/build.ts';
import { samples, writeFiles } from '../support/doc-samples.ts';
import { emptyProject } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';

const RUNTIMES = (['node', 'bun', 'deno'] as const).map(serverRuntime);

/** Inserts rows and prints their numbers, until its input ends. */
const WRITER = `
  import { startNode } from 'quorlite';
  const name = process.argv[2];
  const node = await startNode({ dataDir: './data', multiProcess: process.argv[3] !== 'alone', log: 'error' });
  await node.client.execute('CREATE TABLE IF NOT EXISTS t (name, n)');
  let isOver = false;
  process.stdin.on('end', () => { isOver = true; }).resume();
  for (let n = 1; !isOver; n++) {
    await node.client.execute('INSERT INTO t VALUES (?, ?)', [name, n], { timeoutMs: 60_000 });
    console.log(String(n));
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  console.log(JSON.stringify(await node.client.query(
    'SELECT name, count(*) AS rows, count(DISTINCT n) AS different, max(n) AS last FROM t GROUP BY name')));
  await node.shutdown();`;

let folder = '';
const children: ChildProcess[] = [];

beforeAll(() => {
  ensureBuilt();
  folder = emptyProject();
  writeFileSync(join(folder, 'writer.js'), WRITER);
});
afterAll(() => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(folder, { recursive: true, maxRetries: 5 });
});

function startWriter(runtime: number, ...args: string[]) {
  const [command, ...flags] = RUNTIMES[runtime]!.command;
  const child = spawn(command!, [...flags, 'writer.js', ...args], { cwd: folder });
  children.push(child);
  const lines: string[] = [];
  let errors = '';
  createInterface(child.stdout).on('line', (line) => lines.push(line));
  child.stderr.on('data', (text) => (errors += text));
  const closed = once(child, 'close');
  async function progress(): Promise<void> {
    const target = lines.length + 5;
    const hasWritten = () => lines.length >= target || errors;
    await expect.poll(hasWritten, { timeout: 60_000 }).toBe(true);
  }
  return { child, lines, closed, progress, errors: () => errors };
}

test.skipIf(RUNTIMES.some(({ missing }) => missing !== ''))(
  'each runtime takes over from a killed owner, and every acknowledged write is applied once',
  async () => {
    let owner = startWriter(2, 'writer0');
    await owner.progress();
    const writers = [owner];
    for (const runtime of [0, 1, 2]) {
      const next = startWriter(runtime, `writer${writers.length}`);
      writers.push(next);
      await next.progress();
      owner.child.kill('SIGKILL');
      await owner.closed;
      await next.progress();
      owner = next;
    }
    const alone = startWriter(1, 'other', 'alone');
    await alone.closed;
    expect(alone.errors()).toMatch(/in use by another node.*multiProcess: true/);

    owner.child.stdin.end();
    expect(await owner.closed).toEqual([0, null]);
    const counts = JSON.parse(owner.lines.pop()!);
    expect(counts).toHaveLength(writers.length);
    for (const [i, { rows, different, last }] of counts.entries()) {
      expect([rows, different]).toEqual([last, last]);
      expect(last).toBeGreaterThanOrEqual(writers[i]!.lines.length);
    }
  },
  180_000,
);

const DENO_PERMISSIONS = '-R -W=./data -E=DATA_DIR,QUORLITE_* -N=127.0.0.1';
const COMMANDS = {
  node: { run: [], test: ['--test'] },
  bun: { run: [], test: ['test', '--isolate'] },
  deno: { run: ['run', ...DENO_PERMISSIONS.split(' ')], test: ['test', '-A', '--no-check'] },
};

for (const { name, missing, command } of RUNTIMES) {
  test.skipIf(missing)(
    `the guide's seed script and tests run beside a server on ${name}`,
    async () => {
      const cwd = emptyProject();
      const files = {
        ...samples(['db.js', 'seed.js'], 'docs/guides/several-processes.md'),
        ...samples(['users.test.js'], 'docs/guides/testing.md'),
      };
      const server = "import './db.js'; console.log('ready');";
      writeFiles(cwd, { ...files, 'other.test.js': files['users.test.js']!, 'server.js': server });
      const { run, test: runTests } = COMMANDS[name as keyof typeof COMMANDS];
      const [program, ...flags] = name === 'deno' ? command.slice(0, -2) : command;
      const options = { cwd, env: { ...process.env, NO_COLOR: '1' } };
      const output = async (...args: string[]) =>
        (await promisify(execFile)(program!, [...flags, ...args], options)).stdout;
      const child = spawn(program!, [...flags, ...run, 'server.js'], {
        cwd,
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      const exited = once(child, 'exit');
      try {
        await Promise.race([once(child.stdout, 'data'), exited]);
        expect(await output(...run, 'seed.js')).toBe('1\n');
        await output(...runTests);
        expect(await output(...run, 'seed.js')).toBe('2\n');
        expect(child.exitCode).toBeNull();
      } finally {
        child.kill('SIGKILL');
        await exited;
        rmSync(cwd, { recursive: true, maxRetries: 5 });
      }
    },
    120_000,
  );
}

test.skipIf(serverRuntime('bun').missing)(
  'on Bun, a process takes over directly after it has joined',
  async () => {
    const cwd = emptyProject();
    // Without the notice of the owner's exit, the takeover would wait for a periodic check, and the call would time out.
    writeFileSync(
      join(cwd, 'app.js'),
      `import { startNode } from 'quorlite';
    const options = { multiProcess: true, reuse: false, log: 'error' };
    const [owner, guest] = [await startNode(options), await startNode(options)];
    await owner.shutdown();
    console.log(await guest.client.queryValue("SELECT 'served'", [], { timeoutMs: 9000 }));
    await guest.shutdown();`,
    );
    try {
      const { stdout } = await promisify(execFile)(serverRuntime('bun').command[0]!, ['app.js'], {
        cwd,
      });
      expect(stdout).toBe('served\n');
    } finally {
      rmSync(cwd, { recursive: true, maxRetries: 5 });
    }
  },
  60_000,
);
