/** Tests the lock on a directory between runtimes and containers on Linux, with and without the program `flock`. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { buildSync } from 'esbuild';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { NODE, SERVER_RUNTIMES, type ServerRuntime, serverRuntime } from '../support/runtimes.ts';
import { ROOT } from '../support/source.ts';

/** Locks the directory, or a local file of the drivers, and prints the result. Releases it after a line of input. */
const PROGRAM = `
  import { lockFolder } from './src/runtime/servers/lock.ts';
  import { FileLock } from './src/features/drop-in/disk/lock.ts';
  const [path, mode] = process.argv.slice(2);
  if (mode === 'bare') process.env.PATH = path;
  function lockFile() {
    const lock = new FileLock(path);
    if (!lock.acquire(1) || !lock.acquire(2)) throw new Error('busy');
    return { release: () => lock.close() };
  }
  try {
    const lock = path.endsWith('.db') ? lockFile() : lockFolder(path);
    console.log('locked');
    process.stdin.once('data', () => {
      lock.release();
      console.log('released');
    });
  } catch (error) {
    console.log(error.message);
  }`;

const CONTAINER = ['unshare', '-Urn'];
const hasContainers = spawnSync(CONTAINER[0]!, [...CONTAINER.slice(1), 'true']).status === 0;
const hasRuntimes = SERVER_RUNTIMES.every(({ missing }) => missing === '');

let folder = '';
let count = 0;

/** Its path is too long for the address of a socket. */
function newDirectory(): string {
  const path = join(folder, `${count++}-${'long'.repeat(40)}`);
  mkdirSync(path);
  return path;
}

interface Locker {
  readonly pid: number;
  readonly output: string;
  release(): Promise<unknown>;
  kill(): Promise<unknown>;
}

/** A `bare` process finds no `flock`. */
async function lock(
  { command }: Pick<ServerRuntime, 'command'>,
  path: string,
  mode: 'bare' | 'flock',
  prefix: readonly string[] = [],
): Promise<Locker> {
  const [program, ...words] = [...prefix, ...command, join(folder, 'lock.mjs'), path, mode];
  const child = spawn(program!, words, { stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  function kill(): Promise<unknown> {
    child.kill('SIGKILL');
    return exited;
  }
  function release(): Promise<unknown> {
    child.stdin.write('\n');
    return lines.next();
  }
  onTestFinished(async () => void (await kill()));
  return { pid: child.pid!, output: (await lines.next()).value!, release, kill };
}

describe.runIf(process.platform === 'linux')('on Linux', { timeout: 60_000 }, () => {
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-lock-'));
    const stdin = { contents: PROGRAM, resolveDir: ROOT };
    const outfile = join(folder, 'lock.mjs');
    buildSync({ stdin, bundle: true, platform: 'node', format: 'esm', outfile });
  });
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  test.skipIf(!hasRuntimes || !hasContainers)(
    'without flock, each runtime excludes the others in other containers until it is killed',
    async () => {
      const path = newDirectory();
      for (const runtime of [...SERVER_RUNTIMES, NODE]) {
        const holder = await lock(runtime, path, 'bare', CONTAINER);
        expect(holder.output, runtime.name).toBe('locked');
        for (const other of SERVER_RUNTIMES)
          expect((await lock(other, path, 'bare')).output, other.name).toContain('is in use');
        expect((await lock(NODE, path, 'flock')).output).toContain('is in use');
        await holder.kill();
      }
      const last = await lock(NODE, path, 'bare');
      await last.release();
      expect(readdirSync(path)).toEqual(['LOCK']);
    },
  );

  test.skipIf(!hasRuntimes)('a holder that accepts no connections keeps its lock', async () => {
    const path = join(folder, 'busy');
    mkdirSync(path);
    const { pid } = await lock(NODE, path, 'bare');
    process.kill(pid, 'SIGSTOP');
    const address = join(path, readdirSync(path).find((name) => name !== 'LOCK')!);
    for (let isFull = false; !isFull;) {
      const socket = connect(address);
      isFull = await once(socket, 'connect').then(
        () => false,
        () => true,
      );
      socket.destroy();
    }
    expect((await lock(serverRuntime('bun'), path, 'bare')).output).toContain('is in use');
  });

  test.skipIf(!hasRuntimes)('a process without flock respects a file lock', async () => {
    const path = newDirectory();
    const holder = await lock(serverRuntime('bun'), path, 'flock');
    expect(readdirSync(path)).toEqual(['LOCK']);
    expect((await lock(NODE, path, 'bare')).output).toContain('in use');
    await holder.kill();
    expect((await lock(NODE, path, 'bare')).output).toBe('locked');
  });

  test.skipIf(!hasContainers)(
    'it refuses a file lock of another container, which it cannot check',
    async () => {
      const [path, copy] = [newDirectory(), newDirectory()];
      const holder = await lock(NODE, path, 'flock', CONTAINER);
      expect((await lock(NODE, path, 'bare')).output).toMatch(/install flock.*or delete .*LOCK/);
      cpSync(path, copy, { recursive: true });
      expect((await lock(NODE, copy, 'bare')).output).toBe('locked');
      await holder.release();
      expect((await lock(NODE, path, 'bare')).output).toBe('locked');
    },
  );

  test.skipIf(!hasRuntimes)(
    'Deno with few permissions and no flock exclude each other',
    async () => {
      const path = newDirectory();
      const command = serverRuntime('deno').command.with(-1, '-RWE');
      const deno = await lock({ command }, path, 'bare');
      expect(deno.output).toBe('locked');
      expect((await lock(NODE, path, 'bare')).output).toContain('in use');
      await deno.release();
      expect((await lock(NODE, path, 'bare')).output).toBe('locked');
      expect((await lock({ command }, path, 'bare')).output).toContain('in use');
    },
  );

  test.skipIf(!hasRuntimes)("without flock, a driver's local file has one writer", async () => {
    const path = join(newDirectory(), 'local.db');
    const writer = await lock(NODE, path, 'bare');
    expect(writer.output).toBe('locked');
    expect((await lock(serverRuntime('bun'), path, 'bare')).output).toBe('busy');
    await writer.kill();
    expect((await lock(serverRuntime('bun'), path, 'bare')).output).toBe('locked');
  });
});
