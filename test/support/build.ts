/** Keeps `dist` up to date for tests that start processes. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { acquire } from './lock.ts';
import { ROOT } from './source.ts';

/** The bundles for browsers, once `ensureBuilt` was called. */
export const BROWSER_FOLDER: string = join(ROOT, 'dist', 'browser');
/** Written by `scripts/build.mjs`, with the time at which it began. */
const STAMP = join(ROOT, 'dist', '.built');
const SOURCES = ['src', 'wasm', 'ui', 'scripts'];
/** Test tiers install packages and build below `scripts`, which must not make `dist` stale. */
const NOT_SOURCES = /^(node_modules|dist)$|\.test\.ts$/;

/**
 * Builds unless the last build is newer than every source. Test files run concurrently, so one
 * builds and the others wait.
 */
export function ensureBuilt(): void {
  buildIfStale('build', STAMP, SOURCES, () => runScript('scripts/build.mjs', '--no-check'));
}

/** Whether `dist` is up to date and has declaration files, as it would be published. */
export function isBuiltWithTypes(): boolean {
  return isFresh(STAMP, SOURCES) && readFileSync(STAMP, 'utf8') === 'with types';
}

/** Returns the directory of an up-to-date build of the demo, which all test files share. */
export function builtDemo(): string {
  const folder = join(ROOT, 'node_modules', '.cache', 'quorlite', 'demo');
  const sources = [...SOURCES, 'browser-demo', 'docs'];
  // The build writes this file last.
  const stamp = join(folder, '.nojekyll');
  buildIfStale('demo', stamp, sources, () => {
    // The build refuses a directory that an interrupted build has left.
    rmSync(folder, { recursive: true, force: true });
    runScript('browser-demo/build.mjs', '--out', folder);
  });
  return folder;
}

function buildIfStale(
  lock: string,
  stamp: string,
  sources: readonly string[],
  build: () => void,
): void {
  if (isFresh(stamp, sources)) return;
  const release = acquire(lock);
  try {
    if (!isFresh(stamp, sources)) build();
  } finally {
    release();
  }
}

function runScript(...args: string[]): void {
  execFileSync(process.execPath, args, { cwd: ROOT, stdio: ['ignore', 'ignore', 'inherit'] });
}

function isFresh(stamp: string, sources: readonly string[]): boolean {
  const built = statSync(stamp, { throwIfNoEntry: false })?.mtimeMs;
  if (built === undefined) return false;
  return sources.every((folder) => newest(join(ROOT, folder)) < built);
}

function newest(folder: string): number {
  let latest = 0;
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    if (NOT_SOURCES.test(entry.name)) continue;
    const path = join(folder, entry.name);
    latest = Math.max(latest, entry.isDirectory() ? newest(path) : statSync(path).mtimeMs);
  }
  return latest;
}
