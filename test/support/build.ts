/** Keeps `dist` up to date for tests that start processes. */
import { execFileSync } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tidy/source.ts';
import { acquire } from './lock.ts';

/** The bundles for browsers, once `ensureBuilt` was called. */
export const BROWSER_FOLDER: string = join(ROOT, 'dist', 'browser');
/** Written by `scripts/build.mjs`, with the time at which it began. */
const STAMP = join(ROOT, 'dist', '.built');

/**
 * Builds unless the last build is newer than every source. Test files run concurrently, so one
 * builds and the others wait.
 */
export function ensureBuilt(): void {
  if (isFresh()) return;
  const release = acquire('build');
  try {
    if (isFresh()) return;
    execFileSync(process.execPath, [join(ROOT, 'scripts', 'build.mjs'), '--no-check'], {
      cwd: ROOT,
      stdio: ['ignore', 'ignore', 'inherit'],
    });
  } finally {
    release();
  }
}

function isFresh(): boolean {
  const built = statSync(STAMP, { throwIfNoEntry: false })?.mtimeMs;
  if (built === undefined) return false;
  return ['src', 'wasm', 'ui', 'scripts'].every((folder) => newest(join(ROOT, folder)) < built);
}

function newest(folder: string): number {
  let latest = 0;
  for (const entry of readdirSync(folder, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile() || entry.name.endsWith('.test.ts')) continue;
    latest = Math.max(latest, statSync(join(entry.parentPath, entry.name)).mtimeMs);
  }
  return latest;
}
