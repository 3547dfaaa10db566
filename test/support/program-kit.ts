/** Runs a program of a guide as its readers do: in a folder where the package is installed. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ensureBuilt } from './build.ts';
import type { ServerRuntime } from './runtimes.ts';
import { ROOT } from './source.ts';

/** Starts `code` on a runtime; the returned function kills it and removes its folder. */
export function startProgram(runtime: ServerRuntime, code: string): () => Promise<void> {
  ensureBuilt();
  const folder = emptyProject();
  writeFileSync(join(folder, 'server.ts'), code);
  const [command, ...flags] = runtime.command;
  const child = spawn(command!, [...flags, 'server.ts'], {
    cwd: folder,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  return async () => {
    const gone = once(child, 'exit');
    if (child.exitCode === null) {
      child.kill('SIGKILL');
      await gone;
    }
    rmSync(folder, { recursive: true, maxRetries: 5 });
  };
}

/** Beside the package there is what the guide of Node.js installs. */
export function emptyProject(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-program-'));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules', 'quorlite'));
  for (const name of ['@hono', 'hono']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  }
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  return folder;
}
