/** `quorlite/register` with the real `libsql` and `@libsql/client`: files reach the cluster, and remote URLs do not. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../../src/runtime/servers/running-node.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { NODE, SERVER_RUNTIMES, type ServerRuntime } from '../../../support/runtimes.ts';
import { installPackage } from './install-package.ts';

const timeout = 120_000;
/** The two packages and their dependencies. */
const ORIGINALS = [
  'libsql',
  '@libsql',
  '@neon-rs',
  'detect-libc',
  'js-base64',
  'promise-limit',
  'ws',
];

/** Each way of loading the driver inserts its name. */
const WRITES = `
import { createRequire } from 'node:module';
import { createClient } from '@libsql/client';
import Database from 'libsql';
import PromiseDatabase from 'libsql/promise';

const require = createRequire(import.meta.url);
const { REMOTE, WAYS } = process.env;
const insert = (way) => "INSERT INTO ways VALUES ('" + way + "')";
for (const url of ['file:app.db', REMOTE]) {
  const client = createClient({ url });
  await client.batch(['CREATE TABLE IF NOT EXISTS ways (name)', 'DELETE FROM ways', insert('client')], 'write');
  client.close();
  new Database(url).exec(insert('libsql'));
  await new PromiseDatabase(url).exec(insert('promise'));
}
for (const way of JSON.parse(WAYS)) {
  const Driver = way.startsWith('require ') ? require(way.slice(8)) : (await import(way)).default;
  const result = new Driver('app.db').exec(insert(way));
  if (way.includes('promise') !== result instanceof Promise) throw new Error('wrong API for ' + way);
}
try {
  new Database(REMOTE).exec('SELECT missing');
} catch (error) {
  console.log(error.message);
}`;

let cluster: RunningNode;
/** It has the role of a libSQL server. */
let remote: RunningNode;

beforeAll(async () => {
  ensureBuilt();
  const options = { storage: 'memory', listen: '127.0.0.1:0', log: 'silent' } as const;
  cluster = await startNode(options);
  remote = await startNode(options);
});
afterAll(() => Promise.all([cluster.shutdown(), remote.shutdown()]));

function project(main: string, hasOriginal: boolean): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorlite-libsql-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const modules = join(directory, 'node_modules');
  installPackage(directory);
  for (const name of hasOriginal ? ORIGINALS : [])
    cpSync(join(import.meta.dirname, 'node_modules', name), join(modules, name), {
      recursive: true,
    });
  const dependencies = { quorlite: '*', libsql: '*', '@libsql/client': '*' };
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ dependencies }));
  writeFileSync(join(directory, 'main.mjs'), main);
  return directory;
}

function run(
  runtime: ServerRuntime,
  cwd: string,
  env: NodeJS.ProcessEnv = {},
): Promise<{ stdout: string; stderr: string }> {
  const flag = runtime.name === 'node' ? '--import' : '--preload';
  const [command, ...args] = [
    ...runtime.command,
    flag,
    './node_modules/quorlite/dist/node/register.js',
  ];
  const variables = {
    ...process.env,
    QUORLITE_APPLICATION: 'test',
    QUORLITE_URL: cluster.url,
    QUORLITE_REPLICATED_FILES: 'app.db',
    REMOTE: remote.url,
    ...env,
  };
  return promisify(execFile)(command!, [...args, 'main.mjs'], { cwd, env: variables, timeout });
}

async function waysIn(node: RunningNode, database: string): Promise<unknown[]> {
  const rows = await node.client.database(database).query('SELECT name FROM ways');
  return rows.map((row) => row['name']);
}

describe.each(SERVER_RUNTIMES)('$name $missing', (runtime) => {
  const options = { timeout, skip: runtime.missing !== '' };

  test('a file reaches the cluster, and a remote URL its own server', options, async () => {
    const ways = ['require libsql', 'require libsql/promise'];
    if (runtime.name === 'deno') ways.push('npm:libsql@0.5', 'npm:libsql@0.5/promise');
    if (runtime.name === 'node') {
      const hashed = 'libsql-0123456789abcdef';
      ways.push(
        hashed,
        `${hashed}/promise`,
        `require ${hashed}`,
        './node_modules/libsql/promise.js',
      );
    }
    const prefix = runtime.name.replace(' ', '');
    const env = {
      QUORLITE_DATABASE_PREFIX: prefix,
      WAYS: JSON.stringify(ways),
    };
    const { stdout, stderr } = await run(runtime, project(WRITES, true), env);
    expect(stderr).not.toContain('quorlite:');
    expect(stdout).toContain('no such column: missing');
    const common = ['client', 'libsql', 'promise'];
    expect(await waysIn(cluster, `${prefix}app.db`)).toEqual([...common, ...ways]);
    expect(await waysIn(remote, 'main')).toEqual(common);
  });
});

test('the original opens an embedded replica, with a message', { timeout }, async () => {
  // The client converts only the errors that are instances of the class that it has imported.
  const main = `import { createClient } from '@libsql/client';
    import Database from 'libsql';
    import OriginalError from './node_modules/libsql/sqlite-error.js';
    try {
      createClient({ url: 'file:replica.db', syncUrl: process.env.REMOTE, offline: true });
    } catch (error) {
      console.log(error.message);
    }
    console.log([new OriginalError('', ''), new Error(), null].map((error) => error instanceof Database.SqliteError).join());`;
  const { stdout, stderr } = await run(NODE, project(main, true));
  // The original has asked the server for the database, which a Quorlite node refuses.
  expect(stdout).toMatch(/^Sync\(PullFrame\(404.*\ntrue,false,false$/m);
  expect(stderr.match(/^quorlite: .*/gm)).toEqual([
    expect.stringContaining('replica.db is not replaced because it has the option syncUrl'),
  ]);
  const names = (await cluster.client.databases.list()).map(({ name }) => name);
  expect(names).not.toContain('replica.db');
});

test('a declared file is not passed to the original, and no key is ignored', {
  timeout,
}, async () => {
  const main = `import Database from 'libsql';
    import Alias from 'alias';
    for (const open of [
      () => new Database('app.db', { encryptionKey: 'key' }),
      () => new Database('file:app.db?mode=rwc', { syncUrl: process.env.REMOTE }),
      () => new Alias('app.db'),
      () => new Database('app.db', { remoteEncryptionKey: 'key' }),
      () => new Alias('other.db'),
    ]) try { console.log(open().open); } catch (error) { console.log(error.message); }`;
  const directory = project(main, true);
  const modules = join(directory, 'node_modules');
  cpSync(join(modules, 'libsql'), join(modules, 'alias'), { recursive: true });
  const { stdout, stderr } = await run(NODE, directory);
  expect(stdout.trim().split('\n')).toEqual([
    expect.stringMatching(/app\.db is declared.*remove encryptionKey/),
    expect.stringMatching(/app\.db is declared.*remove syncUrl/),
    expect.stringMatching(/app\.db is declared.*QUORLITE_LOCAL_FILES/),
    expect.stringMatching(/does not encrypt a database with remoteEncryptionKey/),
    'true',
  ]);
  expect(stderr).toContain('quorlite: libsql is not replaced');
  expect(existsSync(join(directory, 'app.db'))).toBe(false);
});

test('without the original, only files can be opened', { timeout }, async () => {
  const main = `import Database from 'libsql';
    for (const args of [['app.db'], [process.env.REMOTE], ['replica.db', { syncUrl: process.env.REMOTE }], ['secret.db', { encryptionKey: 'key' }]])
      try { console.log(new Database(...args).open); } catch (error) { console.log(error.message); }`;
  const { stdout } = await run(NODE, project(main, false));
  expect(stdout.trim().split('\n')).toEqual([
    'true',
    expect.stringMatching(/^A remote URL needs the original libsql package/),
    expect.stringMatching(/^The option syncUrl needs the original libsql package/),
    expect.stringMatching(/^The option encryptionKey needs the original libsql package/),
  ]);
});
