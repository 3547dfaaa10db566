/** Deno for 64-bit ARM under QEMU. ARM and x86 differ in the bits of a NaN and in fused multiplication. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startNode } from '../../src/exports/index.ts';
import { findProgram } from '../support/browser-driver.ts';
import { ensureBuilt } from '../support/build.ts';
import { ROOT } from '../support/source.ts';
import { writeNumbers } from './workload.ts';

const QEMU = findProgram('qemu-aarch64');
const LIBRARIES = '/usr/aarch64-linux-gnu';
const DENO = join(import.meta.dirname, 'node_modules/@deno/linux-arm64-glibc/deno');

const REPLAY = `
  import { startNode } from ${JSON.stringify(join(ROOT, 'dist/node/deno.js'))};
  const node = await startNode({ dataDir: Deno.args[0], log: 'warn', limits: { readerThreads: 0 } });
  const request = { consistency: 'linearizable', timeoutMs: 600_000 };
  const error = await new Promise((resolve) => node.service.whenFresh(request, resolve));
  if (error) throw error;
  console.log(Deno.build.arch, node.service.databaseHash().hash);
  Deno.exit();`;

test.skipIf(QEMU === null || !existsSync(LIBRARIES))(
  'a log with floats, NaN and vectors replays to the same hash on ARM',
  async ({ signal }) => {
    ensureBuilt();
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-arm-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const [dataDir, copy] = [join(folder, 'here'), join(folder, 'arm')];
    const node = await startNode({ dataDir, log: 'silent' });
    onTestFinished(() => node.shutdown());
    await node.client.ready();
    // A node takes a checkpoint when its writes have taken some time.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
    await writeNumbers(node.client).finally(() => clock.mockRestore());
    const { hash } = node.service.databaseHash();
    cpSync(dataDir, copy, { recursive: true });
    // Without a checkpoint, every page is computed from the log.
    expect(readdirSync(copy).filter((name) => name.startsWith('checkpoint'))).toEqual([]);

    const script = join(folder, 'replay.mjs');
    writeFileSync(script, REPLAY);
    const deno = [DENO, 'run', '-A', '--no-config', '--node-modules-dir=manual', script, copy];
    const env = { ...process.env, DENO_DIR: join(folder, 'cache'), DENO_NO_UPDATE_CHECK: '1' };
    const args = ['-cpu', 'cortex-a72', '-L', LIBRARIES, ...deno];
    const { stdout } = await promisify(execFile)(QEMU!, args, { cwd: ROOT, env, signal });
    expect(stdout).toBe(`aarch64 ${hash}\n`);
  },
  900_000,
);
