/** Start-up and clean-up code cannot destroy a database. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import {
  type DriverProcess,
  NO_DECLARATIONS,
  scratchDirectory,
} from '../../../support/driver-process.ts';
import {
  runOnce,
  startApplication,
  startCluster,
  withSqlite,
} from '../../../support/file-application.ts';
import { type ServerRuntime, serverRuntime } from '../../../support/runtimes.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 120_000 });

const CREATE = 'CREATE TABLE t (value, padding); INSERT INTO t VALUES (1, 0)';
/** Deno and Bun also have their own file calls. */
const RUNTIMES = ciOrCampaign<ServerRuntime['name'][]>(
  ['deno', 'bun'],
  ['node', 'deno', 'bun'],
).map(serverRuntime);

/** Each would destroy `d/e/store`, whether or not this machine has the file. */
const DESTRUCTIVE = [
  `fs.unlinkSync('d/e/store')`,
  `await fs.promises.rm('d', { recursive: true, force: true })`,
  `fs.renameSync('d', 'old')`,
  `fs.renameSync('d/e/store', 'old')`,
  `fs.renameSync('seed/e/store', 'd/e/store')`,
  `fs.copyFileSync('seed/e/store', 'd/e/store')`,
  `fs.cpSync('seed', 'd', { recursive: true })`,
  `await fs.promises.cp('seed/e', 'd/e', { recursive: true, filter: () => true })`,
  `fs.writeFileSync('link', '')`,
  `await pipeline(fs.createReadStream('seed/e/store'), fs.createWriteStream('d/e/store'))`,
  `await (globalThis.Bun?.file('d/e/store').delete() ?? globalThis.Deno?.remove('d', { recursive: true }) ?? fs.rmSync('d/e/store'))`,
  `await (globalThis.Bun?.write('link', '') ?? globalThis.Deno?.writeTextFile('link', '') ?? fs.openSync('link', 'w'))`,
];

function machine(): string {
  const cwd = scratchDirectory();
  for (const name of ['d/e', 'seed/e']) mkdirSync(join(cwd, name), { recursive: true });
  for (const name of ['d/kept', 'seed/added']) writeFileSync(join(cwd, name), '');
  withSqlite(join(cwd, 'seed/e/store'), CREATE);
  symlinkSync('d/e/store', join(cwd, 'link'));
  return cwd;
}

async function expectRefusals(app: DriverProcess, cwd: string): Promise<void> {
  for (const call of DESTRUCTIVE)
    expect(await app.failure(call), call).toMatchObject({ code: 'EPERM' });
  const backup = `const db = new DatabaseSync(':memory:'); insert(db, 0); await (await import('node:sqlite')).backup(db, 'link')`;
  expect((await app.failure(backup)).message).toContain('EPERM');
  expect(readdirSync(join(cwd, 'd'))).toEqual(['e', 'kept']);
}

describe('declared files', () => {
  test.for(RUNTIMES.filter(({ missing }) => !missing))(
    'are protected before their import, after it and on a new machine, on $name',
    async (runtime) => {
      const cwd = machine();
      const env = { QUORLITE_REPLICATED_FILES: 'd/*/store', QUORLITE_DATA_DIR: join(cwd, 'node') };
      cpSync(join(cwd, 'seed/e/store'), join(cwd, 'd/e/store'));
      const app = startApplication(cwd, env, runtime);
      await expectRefusals(app, cwd);
      for (const call of [`fs.truncateSync('link')`, `fs.appendFileSync('link', 'x')`])
        expect(await app.failure(call), call).toMatchObject({ code: 'EPERM' });
      await app.run(`self.file = fs.openSync('link', 'r+')`);
      await app.failure(`fs.writeSync(self.file, 'x')`);
      await app.run(`fs.closeSync(self.file); add('d/e/store', 2)`);
      await expectRefusals(app, cwd);
      await app.end();

      const elsewhere = machine();
      const other = startApplication(elsewhere, env, runtime);
      await expectRefusals(other, elsewhere);
      expect(readdirSync(join(elsewhere, 'd/e'))).toEqual([]);
      expect(await other.run(`return [fs.existsSync('d/e/store'), values('d/e/store')]`)).toEqual([
        true,
        [1, 2],
      ]);
    },
  );

  test('keep the journal of a file that is not imported, and the link that leads to it', async () => {
    const cwd = machine();
    symlinkSync('seed/e', join(cwd, 'data'));
    writeFileSync(join(cwd, 'data/store-wal'), 'commits');
    const app = startApplication(cwd, { QUORLITE_REPLICATED_FILES: 'data/store' });
    for (const call of [
      `fs.rmSync('data/store-wal')`,
      `fs.unlinkSync('data')`,
      `fs.renameSync('data', 'old')`,
    ])
      expect(await app.failure(call), call).toMatchObject({ code: 'EPERM' });
  });

  test('do not become local through a link', async () => {
    const cwd = scratchDirectory();
    for (const name of ['1/tenants', '2', 'volume', 'common'])
      mkdirSync(join(cwd, name), { recursive: true });
    symlinkSync('1', join(cwd, 'current'));
    symlinkSync('2', join(cwd, 'next'));
    symlinkSync('../common', join(cwd, '1/data'));
    symlinkSync('../../volume', join(cwd, '1/tenants/large'));
    const app = startApplication(cwd, {
      QUORLITE_ROOT: join(cwd, 'current'),
      QUORLITE_DATA_DIR: join(cwd, 'node'),
      QUORLITE_REPLICATED_FILES: 'a.db,data/a.db,tenants/*/a.db',
      QUORLITE_LOCAL_FILES: '/**',
    });
    const refusal = (path: string): Promise<string> =>
      app.run(`try { add('${path}', 1); return 'opened' } catch (error) { return error.message }`);
    await app.run(`add('current/data/a.db', 1); add('current/tenants/large/cache.db', 1)`);
    expect.soft(await refusal('current/tenants/large/a.db')).toContain('symbolic link');
    renameSync(join(cwd, 'next'), join(cwd, 'current'));
    expect.soft(await refusal('current/a.db')).toContain('restart the application');
    await app.end();
  });

  test('can be seeded, replaced if so declared, and found by a child without a driver', async () => {
    const { env: cluster, node } = await startCluster();
    const env = {
      ...cluster,
      QUORLITE_REPLICATED_FILES: 'd',
      QUORLITE_REPLACEABLE_FILES: 'd/demo.db',
    };
    const cwd = machine();
    await node.client.databases.create('d@e@a.db');
    const code = `fs.copyFileSync('seed/e/store', 'd/new'); fs.renameSync('d/new', 'd/e/a.db'); add('d/e/a.db', 2);
      add('d/demo.db', 3); fs.rmSync('d/demo.db'); fs.rmSync('d/kept'); return [values('d/e/a.db'), fs.readdirSync('d')]`;
    expect(await runOnce(cwd, env, code)).toEqual([[1, 2], ['e']]);

    const parent = `fs.mkdirSync('sub');
      const code = "['../d/e', '../d/f'].map((path) => require('fs').existsSync(path)).join()";
      return children.execFileSync(process.execPath, [...process.execArgv, '-p', code], { cwd: 'sub', encoding: 'utf8' })`;
    expect(await runOnce(scratchDirectory(), env, parent)).toBe('true,false\n');

    // A script that lists the file as replaceable meets the catalog's protection.
    const script = startApplication(cwd, cluster);
    for (const call of [`fs.rmSync('d', { recursive: true })`, `fs.renameSync('d/e/a.db', 'b.db')`])
      expect(await script.failure(call), call).toMatchObject({ code: 'EPERM' });
    await runOnce(
      cwd,
      { ...cluster, QUORLITE_REPLICATED_FILES: 'other.db' },
      `fs.rmSync('d/e/a.db')`,
    );
    expect(readdirSync(join(cwd, 'd/e'))).toEqual([]);
    expect(await node.client.database('d@e@a.db').queryValue('SELECT count(*) FROM t')).toBe(2);
  });

  test('are the only paths that an outage affects, and never seem absent', async () => {
    const { env, node } = await startCluster();
    const cwd = machine();
    await runOnce(cwd, env, `add('a.db', 1)`);
    await node.shutdown();
    const app = startApplication(cwd, {
      ...env,
      QUORLITE_REPLICATED_FILES: 'a.db,tenants/*.data',
      QUORLITE_TIMEOUT_MS: '300',
    });
    const code = `fs.accessSync('a.db'); fs.rmSync('seed', { recursive: true });
      return [fs.statSync('a.db').isFile(), fs.readdirSync('d'), ['public/a', 'b.db', 'tenants/a'].some(fs.existsSync)]`;
    expect(await app.run(code)).toEqual([true, ['e', 'kept'], false]);
    for (const path of ['tenants', 'tenants/a.data']) await app.failure(`fs.existsSync('${path}')`);
    expect(await app.failure(`fs.readFileSync('a.db')`)).toMatchObject({ code: 'EIO' });
  });
});

describe('without declared files', () => {
  test('an open for writing prints the setting, and no call reaches a database', async () => {
    const cwd = machine();
    const before = readdirSync(cwd);
    const alone = startApplication(cwd, NO_DECLARATIONS);
    expect(
      await alone.run(`return withFile(':memory:', (db) => (insert(db, 1), valuesOf(db)))`),
    ).toEqual([1]);
    const attach = `new DatabaseSync(':memory:').exec("ATTACH 'd/a.db' AS a")`;
    for (const call of [`add('d/a.db', 2)`, attach])
      expect((await alone.failure(call)).message).toContain("QUORLITE_REPLICATED_FILES='d/a.db'");
    expect([readdirSync(cwd), readdirSync(join(cwd, 'd'))]).toEqual([before, ['e', 'kept']]);

    const { env } = await startCluster();
    await runOnce(cwd, env, `add('d/a.db', 2)`);
    const script = startApplication(cwd, { ...env, ...NO_DECLARATIONS });
    await script.run(`fs.rmSync('d/a.db'); fs.copyFileSync('seed/e/store', 'd/a.db')`);
    await script.failure(`add('d/a.db', 3)`);
    expect(await runOnce(machine(), env, `return values('d/a.db')`)).toEqual([2]);
  });
});

describe('replaceable files', () => {
  test('a failed read blocks changes until a test succeeds', async () => {
    const cwd = machine();
    const env = { QUORLITE_ENCRYPTION_KEY: 'ab'.repeat(32) };
    await runOnce(cwd, env, `add('d/a.db', 2)`);

    const app = startApplication(cwd, env);
    const seed = `fs.copyFileSync('seed/e/store', 'd/a.db')`;
    await app.failure(`add('d/a.db', 3); fs.openSync('d/a.db')`);
    for (const call of [seed, `fs.rmSync('d', { recursive: true })`])
      expect(await app.failure(call), call).toMatchObject({ code: 'EBUSY' });
    expect(await app.run(`fs.accessSync('d/a.db'); ${seed}; return values('d/a.db')`)).toEqual([1]);
    await app.end();
  });

  test('a refused overwrite downloads nothing, and deleting a copy or a foreign file is local', async () => {
    const { env, node } = await startCluster();
    const [first, cwd] = [scratchDirectory(), machine()];
    await runOnce(
      first,
      env,
      `for (const d of ['d', 'copy', 'moved']) { fs.mkdirSync(d); add(d + '/a.db', 2) }`,
    );
    const app = startApplication(cwd, env);
    expect(await app.failure(`fs.copyFileSync('seed/e/store', 'd/a.db')`)).toMatchObject({
      code: 'EBUSY',
    });
    expect(existsSync(join(cwd, 'd/a.db'))).toBe(false);

    cpSync(join(cwd, 'seed/e/store'), join(cwd, 'd/a.db'));
    for (const name of ['copy', 'moved'])
      cpSync(join(first, name), join(cwd, name), { recursive: true });
    await app.run(`for (const d of ['d', 'copy']) await fs.promises.rm(d, { recursive: true });
      values('moved/a.db'); fs.rmSync('moved/a.db')`);
    expect(readdirSync(cwd)).not.toContain('d');
    const names = (await node.client.databases.list()).map(({ name }) => name);
    expect(names.filter((name) => /^\w+@a\.db$/.test(name))).toEqual(['copy@a.db', 'd@a.db']);
  });
});
