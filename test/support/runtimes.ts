/** The server runtimes installed on this machine, and the commands that run them. */
import { existsSync, mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { MAIN } from './process-cluster.ts';
import { ROOT } from './source.ts';

const MODULES = join(ROOT, 'test', 'runtimes', 'node_modules');

/** A `PATH` with Node.js 24 first, because Wrangler does not run on Node.js 20. */
export const WRANGLER_PATH: string = [join(MODULES, '.bin'), process.env['PATH']].join(delimiter);

/** A runtime and the command line that runs a script on it. */
export interface ServerRuntime {
  readonly name: 'node' | 'node 24' | 'deno' | 'bun';
  /** Its column of the support table. */
  readonly column: string;
  /** Why it cannot be tested here; '' when it can. */
  readonly missing: string;
  /** How `GET /v1/version` names it. */
  readonly says: RegExp;
  readonly command: readonly string[];
}

/** Gives Deno a separate compile cache, to leave the user's cache untouched. */
function denoEnvironment(): readonly string[] {
  const cache = join(tmpdir(), 'quorlite-deno');
  mkdirSync(cache, { recursive: true });
  return ['env', `DENO_DIR=${cache}`, 'DENO_NO_UPDATE_CHECK=1'];
}

function installed(
  name: ServerRuntime['name'],
  column: string,
  bin: string,
  says: RegExp,
  flags: readonly string[] = [],
  before: readonly string[] = [],
): ServerRuntime {
  const path = join(MODULES, '.bin', bin);
  const missing = existsSync(path) ? '' : '(needs npm ci in test/runtimes)';
  return { name, column, missing, says, command: [...before, path, ...flags] };
}

/** Node 20 (the one that runs the tests), Node 24, Deno and Bun. */
export const SERVER_RUNTIMES: readonly ServerRuntime[] = [
  { name: 'node', column: 'Node 20', missing: '', says: /^node /, command: [process.execPath] },
  installed('node 24', 'Node 24', 'node', /^node 24\./),
  installed('deno', 'Deno', 'deno', /^deno 2\./, ['run', '-A'], denoEnvironment()),
  installed('bun', 'Bun', 'bun', /^bun 1\./),
];

/** One version of each runtime, for code that does not depend on the version of Node.js. */
export const DISTINCT_RUNTIMES: readonly ServerRuntime[] = SERVER_RUNTIMES.filter(
  ({ name }) => name !== 'node 24',
);

export function serverRuntime(name: ServerRuntime['name']): ServerRuntime {
  return SERVER_RUNTIMES.find((runtime) => runtime.name === name)!;
}

/** The command line that runs the built `quorlite` on a runtime. */
export function quorliteOn(runtime: ServerRuntime): readonly string[] {
  return [...runtime.command, MAIN];
}
