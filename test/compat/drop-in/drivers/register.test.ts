/** `quorlite/register` on each runtime, in a project that has the built package but none of the original drivers. */

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../../src/runtime/servers/running-node.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { REPLACEABLE } from '../../../support/driver-process.ts';
import { freePorts } from '../../../support/process-cluster.ts';
import { NODE, SERVER_RUNTIMES, type ServerRuntime } from '../../../support/runtimes.ts';
import { installPackage } from './install-package.ts';

const timeout = 120_000;
const PRELOAD = { node: '--import', bun: '--preload', deno: '--preload' };

/** Prints the ways of loading a driver that do not give Quorlite's. */
const LOADS = `
import Better from 'better-sqlite3';
import sqlite3 from 'sqlite3';
import { DatabaseSync } from 'node:sqlite';
import { Database } from 'bun:sqlite';
import required from './required.cjs';
import OurBetter from 'quorlite/better-sqlite3';
import ourSqlite3 from 'quorlite/sqlite3';
import { DatabaseSync as OurSync } from 'quorlite/node-sqlite';
import { Database as OurBun } from 'quorlite/bun-sqlite';

const ours = [OurBetter, ourSqlite3, OurSync, OurBun];
const ways = {
  import: [Better, sqlite3, DatabaseSync, Database],
  'import()': [
    (await import('better-sqlite3')).default,
    (await import('@louislam/sqlite3')).default,
    (await import('node:sqlite')).DatabaseSync,
    (await import('bun:sqlite')).Database,
  ],
  require: required,
  getBuiltinModule: [
    OurBetter,
    ourSqlite3,
    process.getBuiltinModule('node:sqlite').DatabaseSync,
    process.getBuiltinModule('bun:sqlite').Database,
  ],
};
// With module hooks, Deno evaluates an entry point once for import and once for require.
const identity = (one) => (globalThis.Deno ? String(one?.Database ?? one) : one);
const wrong = Object.entries(ways).flatMap(([way, found]) =>
  ours.flatMap((one, at) => (one !== undefined && identity(found[at]) === identity(one) ? [] : [way + ' ' + at])));
console.log(JSON.stringify(wrong));`;

const REQUIRED = `module.exports = [
  require('better-sqlite3'),
  require('@vscode/sqlite3').verbose(),
  require('node:sqlite').DatabaseSync,
  require('bun:sqlite').Database,
];`;

/** Creates its table only if the file is missing, and counts its runs. Each check has its own directory. */
const COUNTS = `
import fs, { existsSync, statSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { promisify } from 'node:util';
import Database from 'better-sqlite3';

const checks = [
  (path) => existsSync(path),
  (path) => statSync(new URL(path, import.meta.url)).isFile(),
  (path) => access(path).then(() => true),
  (path) => promisify(fs.lstat)(path).then((stats) => stats.isFile()),
  (path) => globalThis.Bun?.file(path).exists() ?? globalThis.Deno?.stat(path).then(() => true) ?? fs.existsSync(path),
];
const found = { 'app.db': new Set(), 'other.db': new Set() };
let runs;
for (const [at, check] of checks.entries()) {
  for (const [name, results] of Object.entries(found))
    results.add(await (async () => check(at + '/' + name))().catch((error) => (error.code === 'ENOENT' ? false : error.message)));
  fs.mkdirSync(String(at), { recursive: true });
  const isNew = !existsSync(at + '/app.db');
  const db = new Database(at + '/app.db');
  if (isNew) db.exec('CREATE TABLE runs (id INTEGER PRIMARY KEY)');
  runs = db.prepare('INSERT INTO runs DEFAULT VALUES').run().lastInsertRowid;
}
console.log(JSON.stringify([runs, ...Object.values(found).map((results) => [...results])]));`;

let node: RunningNode;

beforeAll(async () => {
  ensureBuilt();
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
});
afterAll(() => node.shutdown());

/** Deno resolves a static import only if the package is a dependency, so it gets ones that cannot load. */
function project(runtime: ServerRuntime, main: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorlite-register-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const installed = runtime.name === 'deno' ? ['better-sqlite3', 'sqlite3'] : [];
  const dependencies = Object.fromEntries(['quorlite', ...installed].map((name) => [name, '*']));
  const modules = join(directory, 'node_modules');
  installPackage(directory);
  for (const name of installed) {
    mkdirSync(join(modules, name));
    writeFileSync(join(modules, name, 'package.json'), JSON.stringify({ name, version: '1.0.0' }));
    writeFileSync(join(modules, name, 'index.js'), "throw new Error('the addon is not compiled');");
  }
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ dependencies }));
  writeFileSync(join(directory, 'main.mjs'), main);
  writeFileSync(join(directory, 'required.cjs'), REQUIRED);
  return directory;
}

/** The last line of output, as JSON. The program must end by itself. */
async function run(
  runtime: ServerRuntime,
  cwd: string,
  env: NodeJS.ProcessEnv = {},
  flags: readonly string[] = [
    PRELOAD[runtime.name],
    runtime.name === 'deno' ? './node_modules/quorlite/dist/node/register.js' : 'quorlite/register',
  ],
): Promise<unknown> {
  const [command, ...args] = [...runtime.command, ...flags, 'main.mjs'];
  const options = { cwd, env: { ...process.env, ...REPLACEABLE, ...env }, timeout };
  const { stdout } = await promisify(execFile)(command!, args, options);
  return JSON.parse(stdout.trim().split('\n').at(-1)!);
}

describe.each(SERVER_RUNTIMES)('$name $missing', (runtime) => {
  const options = { timeout, skip: runtime.missing !== '' };

  test('replaces every driver, and starts nothing', options, async () => {
    const directory = project(runtime, LOADS);
    const before = readdirSync(directory);
    expect(await run(runtime, directory)).toEqual([]);
    expect(readdirSync(directory)).toEqual(before);
  });

  test('a file exists on a second machine if the cluster has its database', options, async () => {
    const env = {
      QUORLITE_URL: node.url,
      QUORLITE_DATABASE_PREFIX: runtime.name,
    };
    expect(await run(runtime, project(runtime, COUNTS), env)).toEqual([1, [false], [false]]);
    expect(await run(runtime, project(runtime, COUNTS), env)).toEqual([2, [true], [false]]);
  });

  if (runtime.name !== 'node') return;

  test('also loads with --require and NODE_OPTIONS', options, async () => {
    const directory = project(runtime, LOADS);
    expect(await run(runtime, directory, {}, ['--require', 'quorlite/register'])).toEqual([]);
    const env = { NODE_OPTIONS: '--import quorlite/register' };
    expect(await run(runtime, directory, env, [])).toEqual([]);
  });

  test('the first start stores the code cache, and the next one keeps it', options, async () => {
    const directory = project(runtime, COUNTS);
    const folder = join(directory, 'node_modules/quorlite/dist/node');
    const caches = (): string[] =>
      readdirSync(folder)
        .filter((name) => name.endsWith('.cache'))
        .map((name) => join(folder, name));
    for (const path of caches()) rmSync(path);
    const env = { NODE_DISABLE_COMPILE_CACHE: '' };
    expect(await run(runtime, directory, env)).toEqual([1, [false], [false]]);
    const written = caches().map((path) => statSync(path).mtimeMs);
    expect(written).toHaveLength(1);
    expect(await run(runtime, directory, env)).toEqual([2, [true], [false]]);
    expect(caches().map((path) => statSync(path).mtimeMs)).toEqual(written);
  });

  test("the worker's script can require each package that it lacks", options, async () => {
    const main = `import { readFileSync } from 'node:fs';
      import { createRequire } from 'node:module';
      const script = new URL('node_modules/quorlite/dist/node/driver-script.js', import.meta.url);
      // The build wraps long lines, also inside strings.
      const text = readFileSync(script, 'utf8').replaceAll('\\\\\\n', '');
      const names = [...text.matchAll(/\\brequire\\(\\s*"([^"]+)"/g)].map(([, name]) => name);
      const optional = ['bufferutil', 'utf-8-validate'];
      for (const name of names) if (!optional.includes(name)) createRequire(script)(name);
      console.log(names.includes('croner'));`;
    expect(await run(runtime, project(runtime, main))).toBe(true);
  });
});

test('a member joins its cluster when the driver loads, before any database is open', {
  timeout,
}, async () => {
  const runtime = NODE;
  const url = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  const main = `import 'better-sqlite3';
    while (!(await fetch('${url}/readyz').then(({ ok }) => ok, () => false)))
      await new Promise((resolve) => setTimeout(resolve, 50));
    console.log(true);`;
  expect(await run(runtime, project(runtime, main), { QUORLITE_NODES: `1=${url}` })).toBe(true);
});

test('without a cluster, a check of a database file fails, and other checks work', {
  timeout,
}, async () => {
  const runtime = NODE;
  const main = `import { existsSync } from 'node:fs';
    const check = (path) => { try { return existsSync(path); } catch (error) { return error.codeName; } };
    console.log(JSON.stringify(['app.db', 'app.txt', 'main.mjs'].map(check)));`;
  const [port] = await freePorts(1);
  const env = {
    QUORLITE_URL: `http://127.0.0.1:${port}`,
    QUORLITE_TIMEOUT_MS: '300',
    QUORLITE_REPLICATED_FILES: 'app.db',
  };
  expect(await run(runtime, project(runtime, main), env)).toEqual(['SQLITE_BUSY', false, true]);
});
