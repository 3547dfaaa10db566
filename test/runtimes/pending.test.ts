/** After `shutdown` and `close`, no timer, socket, file or thread is left. */
import { execFile } from 'node:child_process';
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'vitest';
import { ensureBuilt } from '../support/build.ts';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { freePorts, SHORT_LIVED } from '../support/process-cluster.ts';
import { emptyProject } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';

// Bun has no way to list what is pending.
const RUNTIMES = (['node', 'deno'] as const).map(serverRuntime);

// The program mostly waits, so the runtimes overlap.
for (const runtime of RUNTIMES) {
  test
    .skipIf(runtime.missing !== '')
    .concurrent(
      `nothing is pending on ${runtime.name} ${runtime.missing}`,
      { timeout: 120_000 },
      async ({ expect, onTestFinished }) => {
        ensureBuilt();
        const cwd = emptyProject();
        onTestFinished(() => rmSync(cwd, { recursive: true }));
        copyFileSync(new URL('./pending-program.mjs', import.meta.url), join(cwd, 'program.mjs'));
        const sample = fencedBlocks('docs/guides/testing.md').find(({ code }) =>
          /Deno.test/.test(code),
        );
        writeFileSync(join(cwd, 'sample.ts'), sample!.code);
        const [command, ...args] =
          runtime.name === 'deno'
            ? [...runtime.command.slice(0, -2), 'test', '-A', '--no-check', 'sample.ts']
            : [...runtime.command, ...SHORT_LIVED];
        const env = { ...process.env, NO_COLOR: '1', PORTS: (await freePorts(4)).join() };
        const failure = await new Promise((resolve) => {
          execFile(command!, [...args, 'program.mjs'], { cwd, env }, (error, stdout) =>
            resolve(error && `${stdout}${error.message}`),
          );
        });
        expect(failure).toBeNull();
      },
    );
}
