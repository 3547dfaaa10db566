/** The server runtimes installed on this machine, and the commands that run them. */
import { existsSync, mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MAIN } from './process-cluster.ts';
import { ROOT } from './source.ts';

const MODULES = join(ROOT, 'test', 'runtimes', 'node_modules');

/** A runtime and the command line that runs a script on it. */
export interface ServerRuntime {
  readonly name: 'node' | 'deno' | 'bun';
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

/** The Node.js that runs the tests. */
export const NODE: ServerRuntime = {
  name: 'node',
  column: 'Node.js',
  missing: '',
  says: /^node /,
  command: [process.execPath],
};

export const SERVER_RUNTIMES: readonly ServerRuntime[] = [
  NODE,
  installed('deno', 'Deno', 'deno', /^deno 2\./, ['run', '-A'], denoEnvironment()),
  installed('bun', 'Bun', 'bun', /^bun 1\./),
];

export function serverRuntime(name: ServerRuntime['name']): ServerRuntime {
  return SERVER_RUNTIMES.find((runtime) => runtime.name === name)!;
}

/** The command line that runs the built `quorlite` on a runtime. */
export function quorliteOn(runtime: ServerRuntime): readonly string[] {
  return [...runtime.command, MAIN];
}
