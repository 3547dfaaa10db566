/** The versions of npm with which installing and releasing must work. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { ROOT } from '../../support/source.ts';

export const NPM_VERSIONS: readonly string[] = ['11.19.1', '12.2.3'];

/** Deno and Bun. */
const RUNTIMES = join(ROOT, 'test', 'runtimes', 'node_modules', '.bin');

/** Installs npm in `directory`, and returns a `PATH` that has it and the runtimes. */
export function pathWithNpm(version: string, directory: string): string {
  const flags = ['--prefix', directory, '--ignore-scripts', '--no-audit', '--loglevel=error'];
  execFileSync('npm', ['install', `npm@${version}`, ...flags]);
  return [join(directory, 'node_modules', '.bin'), RUNTIMES, process.env['PATH']].join(':');
}
