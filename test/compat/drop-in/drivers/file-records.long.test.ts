/** What the cluster remembers about an application's files, and what another machine makes of it. */

import { execFile } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import type { Client } from '../../../../src/client/contract.ts';
import { Sidecar, stateOf } from '../../../../src/features/drop-in/mirror/sidecar.ts';
import { TOMBSTONES } from '../../../../src/features/import-export/import/sqlite/file-marks.ts';
import type { DatabaseInfo } from '../../../../src/wire/databases.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { replaceable, scratchDirectory } from '../../../support/driver-process.ts';
import {
  describeFiles,
  fileCommand,
  runOnce,
  startApplication,
  startCluster,
  withSqlite,
} from '../../../support/file-application.ts';
import { MAIN } from '../../../support/process-cluster.ts';
import { type ServerRuntime, serverRuntime } from '../../../support/runtimes.ts';

const DECLARED = { QUORLITE_REPLICATED_FILES: '*.db' };
const UNNAMED = { QUORLITE_APPLICATION: undefined };
const KEY = { QUORLITE_ENCRYPTION_KEY: 'ab12'.repeat(16) };
/** Deno also has its own calls for listings. */
const RUNTIMES = ciOrCampaign<ServerRuntime['name'][]>(['deno'], ['node', 'deno', 'bun']).map(
  serverRuntime,
);
const JOURNAL_MODE = `(path) => withFile(path, (db) => db.prepare('PRAGMA journal_mode').get().journal_mode)`;

async function infoOf(client: Client, prefix: string): Promise<DatabaseInfo> {
  return (await client.databases.list({ prefix }))[0]!;
}

function packageNamed(name: string): string {
  const directory = scratchDirectory();
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ name }));
  return directory;
}

describeFiles('the records of files', () => {
  test('an open protects a declared database, if its token may', async () => {
    const secret = { secretApi: 'a-secret-for-the-api', secretRaft: 'a-secret-for-raft-too' };
    const { env, node } = await startCluster(secret);
    const { client } = node;
    const start = async (right: 'observe' | 'pages', more: object = {}) => {
      const { token } = await client.tokens.create(right, {
        rights: [right],
        databases: ['a.db', 'b.db'],
      });
      return startApplication(scratchDirectory(), {
        ...env,
        ...DECLARED,
        ...more,
        QUORLITE_TOKEN: token,
      });
    };
    for (const name of ['a.db', 'b.db']) await client.databases.create(name);
    const writer = await start('pages', { QUORLITE_REPLACEABLE_FILES: 'b.db' });
    await writer.run(`add('a.db', 1); add('b.db', 2)`);
    expect(await infoOf(client, 'a.db')).toMatchObject({ protected: true, file: { prefix: '' } });

    const reader = await start('observe');
    expect(await reader.run(`return values('b.db')`)).toEqual([2]);
    await reader.end();
    expect(reader.stderr).toContain('lacks the pages right, so this process cannot protect');
    expect((await infoOf(client, 'b.db')).protected).toBeUndefined();
  });

  test('messages name the remedy for a file that is missing or under another root', async () => {
    const { env, node } = await startCluster();
    const [one, two] = [scratchDirectory(), scratchDirectory()];
    await node.client.databases.create('empty.db');
    const first = startApplication(one, env);
    await first.run(`fs.mkdirSync('data'); add('data/a.db', 1); add('b.db', 1); fs.rmSync('b.db')`);
    expect(await first.run(`return fs.existsSync('empty.db')`)).toBe(false);
    const { message } = await first.failure(`new DatabaseSync('shipped.db', { readOnly: true })`);
    expect(message).toBe('unable to open database file');
    await first.end();
    expect(first.stderr).toMatch(/empty\.db is reported as missing.*file fetch/);
    expect(first.stderr).not.toContain('QUORLITE_ROOT');

    // The application is in a subdirectory of the new machine's root.
    const second = startApplication(two, { ...env, QUORLITE_ROOT: undefined });
    await second.run(`fs.mkdirSync('app/data', { recursive: true }); add('c.db', 3)`);
    const refusal = await second.failure(`add('app/data/a.db', 2)`);
    expect(refusal.message).toContain(`QUORLITE_ROOT=${join(two, 'app')};`);
    await second.end();
    await fileCommand(one, env, 'fetch', 'empty.db');
    expect(await runOnce(two, env, `return fs.existsSync('empty.db')`)).toBe(true);
  });

  test('a file that was recorded under another root does not get a new database', async () => {
    const { env: cluster, node } = await startCluster();
    const cwd = scratchDirectory();
    const root = join(cwd, 'app');
    const path = JSON.stringify(join(root, 'a.db'));
    const env = { ...cluster, QUORLITE_REPLICATED_FILES: join(root, 'a.db') };
    mkdirSync(root);
    await runOnce(cwd, { ...env, QUORLITE_ROOT: root }, `add(${path}, 1)`);
    for (const name of readdirSync(root)) rmSync(join(root, name), { recursive: true });
    const app = startApplication(cwd, env);
    for (const call of [`add(${path}, 2)`, `values(${path})`, `fs.existsSync(${path})`])
      expect((await app.failure(call)).message, call).toContain(`QUORLITE_ROOT=${root}`);
    expect(await node.client.databases.list({ prefix: 'app' })).toEqual([]);
    const read = `return withFile(${path}, valuesOf)`;
    expect(await runOnce(cwd, { ...env, QUORLITE_ROOT: root }, read)).toEqual([1]);
    for (const name of readdirSync(root)) rmSync(join(root, name), { recursive: true });
    expect(await runOnce(cwd, { ...env, QUORLITE_DATABASE_PREFIX: 'other.' }, read)).toEqual([]);
  });

  test('nor does a file whose path ends like a record, unless both are declared under a certain root', async () => {
    const { env: cluster, node } = await startCluster();
    const declaring = (files: string) => ({
      ...cluster,
      ...UNNAMED,
      QUORLITE_REPLICATED_FILES: files,
    });
    await runOnce(packageNamed('shop'), declaring('a.db'), `add('a.db', 1)`);
    const cwd = scratchDirectory();
    const root = join(cwd, 'app');
    const env = declaring(join(root, 'a.db'));
    renameSync(packageNamed('shop'), root);
    const app = startApplication(cwd, env);
    for (const call of [`add('app/a.db', 2)`, `fs.existsSync('app/a.db')`])
      expect((await app.failure(call)).message, call).toContain(`QUORLITE_ROOT=${root};`);
    expect(await node.client.databases.list({ prefix: 'app' })).toEqual([]);
    const read = `return withFile('app/a.db', valuesOf)`;
    expect(await runOnce(cwd, { ...env, QUORLITE_ROOT: root }, read)).toEqual([1]);
    const both = declaring('**/a.db');
    const openIn = (name: string) =>
      `fs.mkdirSync('${name}'); return withFile('${name}/a.db', valuesOf)`;
    const workspace = startApplication(packageNamed('workspace'), both);
    expect((await workspace.failure(openIn('app'))).message).toContain('may be the file of');
    expect(await runOnce(packageNamed('shop'), both, openIn('one'))).toEqual([]);
    const withRoot = { ...both, QUORLITE_ROOT: '.' };
    expect(await runOnce(packageNamed('workspace'), withRoot, openIn('two'))).toEqual([]);
  });

  test('a second application does not get the database of the first', async () => {
    const { env: cluster, node } = await startCluster();
    const env = { ...cluster, ...UNNAMED };
    const read = `return withFile('a.db', valuesOf)`;
    // A command's record has no application, like those of release 0.7.
    const withMirror = scratchDirectory();
    withSqlite(join(withMirror, 'a.db'), 'CREATE TABLE t (value); INSERT INTO t VALUES (1)');
    await fileCommand(withMirror, env, 'import', 'a.db');
    writeFileSync(join(withMirror, 'package.json'), JSON.stringify({ name: 'wiki' }));
    const shop = packageNamed('shop');
    expect(await runOnce(shop, env, read)).toEqual([1]);
    expect((await infoOf(node.client, 'a.db')).file?.application).toBe('shop');
    for (const cwd of [packageNamed('blog'), scratchDirectory()]) {
      const other = startApplication(cwd, env);
      for (const call of [`add('a.db', 2)`, `fs.existsSync('a.db')`])
        expect((await other.failure(call)).message, call).toContain('QUORLITE_APPLICATION=shop');
    }
    const shared = await startApplication(withMirror, env).failure(`add('a.db', 2)`);
    expect(shared.message).toContain('QUORLITE_APPLICATION=shop');
    const blog = packageNamed('blog');
    expect(await runOnce(blog, { ...env, QUORLITE_DATABASE_PREFIX: 'b.' }, read)).toEqual([]);
    const renamed = { ...env, QUORLITE_APPLICATION: 'shop' };
    expect(await runOnce(packageNamed('store'), renamed, read)).toEqual([1]);
    expect(await runOnce(packageNamed('shop'), env, read)).toEqual([1]);
    const sameFile = `return withFile(${JSON.stringify(join(shop, 'a.db'))}, valuesOf)`;
    const declared = { ...env, QUORLITE_REPLICATED_FILES: shop, QUORLITE_REPLACEABLE_FILES: '' };
    expect(await runOnce(blog, declared, sameFile)).toEqual([1]);
  });

  test('a client without a package name is identified by its root', async () => {
    const { env: cluster } = await startCluster();
    const env = { ...cluster, ...UNNAMED };
    const read = `return withFile('a.db', valuesOf)`;
    const root = realpathSync(scratchDirectory());
    await runOnce(root, env, `add('a.db', 1)`);
    for (const cwd of [scratchDirectory(), packageNamed('blog')]) {
      const { message } = await startApplication(cwd, env).failure(`add('a.db', 2)`);
      expect(message).toContain(`QUORLITE_APPLICATION=${root}`);
    }
    const instance = { ...env, QUORLITE_APPLICATION: root };
    expect(await runOnce(scratchDirectory(), instance, read)).toEqual([1]);
    // As on a new machine.
    for (const name of ['a.db', 'a.db-quorlite']) rmSync(join(root, name), { recursive: true });
    expect(await runOnce(root, env, read)).toEqual([1]);
  });

  test('a single node without a package name opens its files after a move', async () => {
    const [before, after] = [scratchDirectory(), join(scratchDirectory(), 'moved')];
    await runOnce(before, UNNAMED, `add('a.db', 1)`);
    renameSync(before, after);
    expect(await runOnce(after, UNNAMED, `return withFile('a.db', valuesOf)`)).toEqual([1]);
  });

  test('a client that has lost its URL starts no node', async () => {
    const cwd = scratchDirectory();
    const token = { QUORLITE_TOKEN: 'a-token-of-the-cluster' };
    for (const env of [token, { QUORLITE_URL: '' }]) {
      const { message } = await startApplication(cwd, env).failure(`add('a.db', 1)`);
      expect(message).toMatch(/no node was started.*set QUORLITE_URL/s);
    }
    expect(readdirSync(cwd)).not.toContain('.quorlite');
    await runOnce(cwd, { ...token, QUORLITE_DATA_DIR: 'own' }, `add('a.db', 1)`);
  });

  test('a sidecar without its file is hidden and removed with its directory, unless it keeps an original', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    for (const directory of ['plain', 'kept']) {
      mkdirSync(join(cwd, directory));
      new Sidecar(join(cwd, directory, 'a.db')).create();
    }
    writeFileSync(join(cwd, 'kept/a.db-quorlite/original-1.db'), 'data');
    const code = `return ['plain', 'kept'].map((path) => {
      const names = fs.readdirSync(path);
      try { fs.rmdirSync(path); } catch (error) { names.push(error.code); }
      return names;
    })`;
    expect(await runOnce(cwd, env, code)).toEqual([[], ['a.db-quorlite', 'ENOTEMPTY']]);
  });

  test.for(ciOrCampaign([KEY], [{}, KEY]))(
    'WAL mode, file modes and times survive a download and a release, with %j',
    async (key) => {
      const { env: cluster, node } = await startCluster();
      const env = { ...cluster, ...key };
      const [one, two] = [scratchDirectory(), scratchDirectory()];
      withSqlite(
        join(one, 'old.db'),
        'PRAGMA journal_mode = WAL; CREATE TABLE t (value); INSERT INTO t VALUES (1)',
      );
      chmodSync(join(one, 'old.db'), 0o660);
      utimesSync(join(one, 'old.db'), 1000, 1000);
      const first = startApplication(one, env);
      await first.run(`withFile('old.db', valuesOf); fs.renameSync('old.db', 'a.db');
        withFile('b.db', (db) => db.exec('PRAGMA journal_mode = WAL'));
        withFile('c.db', (db) => db.exec('PRAGMA journal_mode = WAL; PRAGMA journal_mode = DELETE'))`);
      await first.end();

      const look = `return [['a.db', 'b.db', 'c.db'].map(${JOURNAL_MODE}), fs.statSync('a.db').mtimeMs]`;
      expect(await runOnce(two, env, look)).toEqual([['wal', 'wal', 'delete'], 1_000_000]);
      expect((await infoOf(node.client, 'a.db')).file).toMatchObject({ root: one });
      await fileCommand(two, key, 'release', 'a.db', '--offline');
      const path = join(two, 'a.db');
      expect(statSync(path)).toMatchObject({ mode: 0o100660, mtimeMs: 1_000_000 });
      expect([...readFileSync(path).subarray(18, 20)]).toEqual([2, 2]);
      expect(withSqlite(path)).toEqual([1]);
    },
  );

  test.for(RUNTIMES.filter(({ missing }) => !missing))(
    'tests and listings of declared files download nothing, on $name',
    async (runtime) => {
      const { env: cluster, node } = await startCluster();
      const env = { ...cluster, QUORLITE_REPLICATED_FILES: 'd/**/*.db' };
      const first = startApplication(scratchDirectory(), env, runtime);
      await first.run(`fs.mkdirSync('d/e', { recursive: true }); for (const name of ['a', 'b', 'e/c']) add('d/' + name + '.db', 1);
        fs.chmodSync('d/a.db', 0o600); fs.utimesSync('d/a.db', 1000, 1000)`);
      await expect
        .poll(async () => (await infoOf(node.client, 'd@a.db')).file)
        .toMatchObject({ mode: 0o600, modifiedAt: 1_000_000 });
      const look = `const call = (value, entry) => (typeof value === 'function' ? value.call(entry) : value);
        const show = (entries) => entries.map((entry) => [entry.parentPath, entry.name, call(entry.isFile, entry)].join()).sort();
        const names = (entries) => entries.map(({ name }) => name).sort();
        const drain = async (read) => { const all = []; for (let entry; (entry = await read()); ) all.push(entry); return names(all) };
        const dirs = [fs.opendirSync('d'), fs.opendirSync('d')];
        const stats = [fs.statSync('d/a.db'), await fs.promises.lstat('d/a.db', { bigint: true }), await (globalThis.Deno ?? fs.promises).stat('d/a.db')];
        await fs.promises.access('d/e/c.db', fs.constants.W_OK);
        const seen = [
          ['d/b.db', 'd/x.db'].map(fs.existsSync),
          stats.map((one) => [one.size, one.mode, +one.mtime, one.mtimeMs, call(one.isFile, one), call(one.isDirectory, one)].join()),
          fs.readdirSync('d', { recursive: true }).sort(),
          show(await fs.promises.readdir('d', { withFileTypes: true, recursive: true })),
          show([...(globalThis.Deno?.readDirSync('d') ?? [])]),
          names(await Array.fromAsync(await fs.promises.opendir('d'))),
          await drain(() => dirs[0].readSync()),
          await drain(() => dirs[1].read()),
        ];
        for (const dir of dirs) dir.closeSync();
        return seen`;
      const cwd = scratchDirectory();
      const app = startApplication(cwd, env, runtime);
      expect(await app.run(look)).toEqual(await first.run(look));
      expect(readdirSync(join(cwd, 'd'), { recursive: true })).toEqual(['e']);

      await app.run(`children.execSync('cp "a.db" ../copy', { cwd: 'd' })`);
      expect(withSqlite(join(cwd, 'copy'))).toEqual([1]);
      expect(existsSync(join(cwd, 'd/b.db'))).toBe(false);
      expect(await app.run(`add('d/b.db', 2); return values('d/b.db')`)).toEqual([1, 2]);
      await app.end();
      // The CLI must not take another runtime's mirror for a changed one.
      const path = join(cwd, 'd/b.db');
      expect(new Sidecar(path).readRecord()!.state).toBe(stateOf(path));
    },
  );

  test('a listing has files of any name, but no other prefix and no unused database', async () => {
    const { env: cluster, node } = await startCluster();
    const long = `${'я'.repeat(20)}.gpkg`;
    await node.client.databases.create('unused.db');
    const env = { ...cluster, ...replaceable('*.db,*.gpkg') };
    const staging = { ...env, QUORLITE_DATABASE_PREFIX: 'staging.' };
    await runOnce(scratchDirectory(), staging, `add('${long}', 1); add('a.db', 2)`);
    const list = `return fs.readdirSync('.').sort()`;
    expect(await runOnce(scratchDirectory(), staging, list)).toEqual(['a.db', 'tmp', long]);
    expect(await runOnce(scratchDirectory(), env, list)).toEqual(['tmp']);
  });

  test('a file keeps its database when the home directory or a link changes', async () => {
    const env = { ...(await startCluster()).env, ...replaceable('data/*.db') };
    const cwd = scratchDirectory();
    const [data, volume] = [join(cwd, 'data'), join(scratchDirectory(), 'volume')];
    await runOnce(cwd, env, `fs.mkdirSync('data'); add('data/a.db', 1); add('data/b.db', 2)`);
    const look = `return fs.readdirSync('data').sort().flatMap((name) => withFile('data/' + name, valuesOf))`;
    rmSync(data, { recursive: true });
    expect(await runOnce(cwd, { ...env, HOME: cwd }, look)).toEqual([1, 2]);
    renameSync(data, volume);
    symlinkSync(volume, data);
    for (const name of ['b.db', 'b.db-quorlite']) rmSync(join(volume, name), { recursive: true });
    expect(await runOnce(cwd, env, look)).toEqual([1, 2]);
  });

  test('a declared file has one database, whatever a link leads to on each machine', async () => {
    const { env: cluster, node } = await startCluster();
    const env = { ...cluster, QUORLITE_REPLICATED_FILES: 'data/*.db' };
    const [one, two] = [scratchDirectory(), scratchDirectory()];
    for (const cwd of [one, two]) symlinkSync(scratchDirectory(), join(cwd, 'data'));
    // If the target is declared, its database is named after that.
    await runOnce(one, { ...cluster, ...replaceable('/**/*.db') }, `add('data/a.db', 1)`);
    await runOnce(one, env, `add('data/a.db', 2); add('data/b.db', 4)`);
    const look = `return fs.readdirSync('data').filter((name) => name !== 'tmp').sort().flatMap((name) => values('data/' + name))`;
    expect(await runOnce(two, env, `add('data/a.db', 3); ${look}`)).toEqual([1, 2, 3, 4]);
    expect(await runOnce(scratchDirectory(), env, look)).toEqual([1, 2, 3, 4]);
    const named = await node.client.databases.list({ prefix: 'data@' });
    expect(named.map(({ name }) => name)).toEqual(['data@b.db']);
  });

  test('a command on a directory includes the declared files that its links lead to', async () => {
    const { env: cluster } = await startCluster();
    const env = { ...cluster, QUORLITE_REPLICATED_FILES: 'a.db,data/*.db' };
    const [one, two] = [scratchDirectory(), scratchDirectory()];
    for (const cwd of [one, two]) symlinkSync(scratchDirectory(), join(cwd, 'data'));
    symlinkSync(join(scratchDirectory(), 'missing.db'), join(two, 'a.db'));
    await runOnce(
      one,
      { ...cluster, ...replaceable('/**/*.sqlite') },
      `add('data/undeclared.sqlite', 0)`,
    );
    await runOnce(one, env, `add('a.db', 1); add('data/b.db', 2)`);
    const both = { files: [{ released: true }, { released: true }] };
    expect(await fileCommand(one, env, 'release', '.', '--offline')).toMatchObject(both);
    expect(await fileCommand(two, env, 'release', '.')).toMatchObject(both);
  });

  test('a tombstone that release 0.5 has left after a refused delete removes no mirror', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    await runOnce(cwd, { ...env, ...DECLARED }, `add('a.db', 1)`);

    // Under another prefix, the mirror is not that of its path's database, so its tombstone is looked up.
    const { id } = await infoOf(node.client, 'a.db');
    const tombstone = () => node.client.cache(TOMBSTONES).get(`${id}`);
    await node.client.cache(TOMBSTONES).set(`${id}`, 1);
    await runOnce(cwd, { ...env, QUORLITE_DATABASE_PREFIX: 'other.' }, `fs.existsSync('a.db')`);
    expect(existsSync(join(cwd, 'a.db'))).toBe(true);
    await promisify(execFile)(process.execPath, [MAIN, 'databases', 'unprotect', 'a.db', node.url]);
    expect(await tombstone()).toBeUndefined();
  });
});
