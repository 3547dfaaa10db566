/** What an open does with the file at its path. `decision.test.ts` has every combination; these observe real files. */
import {
  copyFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { inspect } from '../../../../src/features/drop-in/mirror/stamp.ts';
import { stagingPrefix } from '../../../../src/features/drop-in/names.ts';
import { unfinishedImports } from '../../../../src/features/drop-in/thread/worker/provision.ts';
import {
  markImported,
  mirroredMark,
} from '../../../../src/features/import-export/import/sqlite/file-marks.ts';
import { openFile } from '../../../../src/features/import-export/servers/import-files.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { replaceable, scratchDirectory } from '../../../support/driver-process.ts';
import {
  runOnce,
  startApplication,
  startCluster,
  startOriginal,
  withSqlite,
} from '../../../support/file-application.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 120_000 });

const KEY = { QUORLITE_ENCRYPTION_KEY: 'ab'.repeat(32) };

function create(path: string, value: number): void {
  withSqlite(path, `CREATE TABLE t AS SELECT ${value} AS value, zeroblob(20000) AS padding`);
}

function keptFiles(path: string): string[] {
  const names = readdirSync(`${path}-quorlite`).filter((name) => name.startsWith('original-'));
  return names.map((name) => join(`${path}-quorlite`, name));
}

describe('a read-only open', () => {
  test("follows another program's commits, and leaves its file alone", async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    const owner = startOriginal(cwd);
    const app = startApplication(cwd, { ...env, ...KEY, ...replaceable('own.db') });
    for (const [name, setting] of Object.entries({
      'small.db': 'page_size = 512',
      'large.db': 'page_size = 65536',
      'wal.db': 'journal_mode = WAL',
      'wide.db': "encoding = 'UTF-16'",
    })) {
      await owner.run(
        `self.db = new DatabaseSync('${name}'); self.db.exec("PRAGMA ${setting}"); insert(self.db, 1)`,
      );
      const open = `self.db = new DatabaseSync('${name}', { readOnly: true })`;
      expect(await app.run(`${open}; return valuesOf(self.db)`), name).toEqual([1]);
      await owner.run(`insert(self.db, 2); self.db.exec('PRAGMA wal_checkpoint'); insert(self.db, 3);
        self.db.exec('BEGIN'); insert(self.db, 4)`);
      const read = `self.db.exec('BEGIN'); const found = valuesOf(self.db); self.db.exec('COMMIT'); return found`;
      expect(await app.run(read), name).toEqual([1, 2, 3]);
      await owner.run('self.db.close()');
      expect((await app.failure('insert(self.db, 5)')).message).toContain('readonly database');
      await app.run(`await (await import('node:sqlite')).backup(self.db, '${name}.copy')`);
      expect(await owner.run(`return values('${name}.copy')`), name).toEqual([1, 2, 3]);
    }

    await app.run(
      `self.rows = new DatabaseSync('small.db', { readOnly: true }).prepare('SELECT * FROM t').iterate(); self.rows.next()`,
    );
    await owner.run(`add('small.db', 4)`);
    expect((await app.failure('[...self.rows]')).message).toContain('during this read');
    await owner.run(`self.db = new DatabaseSync('small.db');
      self.db.exec('PRAGMA cache_size = 1; BEGIN; UPDATE t SET value = 0, padding = zeroblob(50000)')`);
    expect((await app.failure(`values('small.db')`)).message).toContain('is writing to');
    await owner.run('self.db.close()');

    const attach = `const db = new DatabaseSync('own.db'); db.exec("ATTACH 'file:small.db?mode=ro' AS other");
      db.exec('CREATE TABLE main.t AS SELECT * FROM other.t'); return valuesOf(db)`;
    expect(await app.run(attach)).toEqual([1, 2, 3, 4]);
    expect(readdirSync(cwd).filter((name) => name.includes('-'))).toEqual(['own.db-quorlite']);
    expect(await node.client.databases.list()).toMatchObject([
      { name: 'main' },
      { name: 'own.db' },
    ]);
  });

  test('of a backup switches after an import, and one of a template uses the database', async () => {
    const { env } = await startCluster();
    const [cwd, elsewhere] = [scratchDirectory(), scratchDirectory()];
    const template = join(cwd, 'template');
    withSqlite(
      template,
      `PRAGMA page_size = 1024; CREATE TABLE t (value, padding);
      INSERT INTO t VALUES (1, zeroblob(9000)), (2, zeroblob(9000))`,
    );
    for (const directory of [cwd, elsewhere]) copyFileSync(template, join(directory, 'b.db'));
    const app = startApplication(cwd, env);
    // The backup of a thread is the only declared file that it reads in place.
    await app.run(`withFile('template', (db) => db.exec("VACUUM INTO 'a.db'"), { readOnly: true });
      self.a = new DatabaseSync('a.db', { readOnly: true }).prepare('SELECT * FROM t')`);
    const during = `const seen = []; for (const { value } of self.a.iterate()) { seen.push(value); add('a.db', 3) }
      return [seen, self.a.all().length]`;
    expect(await app.run(during)).toEqual([[1, 2], 4]);
    await runOnce(elsewhere, env, `add('b.db', 3)`);
    expect(await app.run(`return values('b.db')`)).toEqual([1, 2, 3]);
  });
});

describe('an open', () => {
  test('fails for a path that is not declared, and for the loser of two imports', async () => {
    const { env: cluster, node } = await startCluster();
    const env = { ...cluster, QUORLITE_REPLICATED_FILES: 'a.db' };
    const directories = [scratchDirectory(), scratchDirectory()];
    for (const [at, directory] of directories.entries()) create(join(directory, 'a.db'), at);
    const apps = directories.map((directory) => startApplication(directory, env));
    const results = await Promise.all(
      apps.map((app) => app.run(`return values('a.db')`).catch(({ message }) => message)),
    );
    const winner = results.findIndex(Array.isArray);
    const loser = 1 - winner;
    expect(results[winner]).toEqual([winner]);
    expect(results[loser]).toContain('is not the file that was imported');
    // Its sidecar cannot be locked, as on a read-only disk.
    const lost = join(directories[loser]!, 'a.db');
    rmSync(`${lost}-quorlite`, { recursive: true, force: true });
    writeFileSync(`${lost}-quorlite`, '');
    expect((await apps[loser]!.failure(`values('a.db')`)).message).toBe(results[loser]);
    expect(withSqlite(lost)).toEqual([loser]);

    const cwd = directories[winner]!;
    const app = apps[winner]!;
    create(join(cwd, 'shipped.db'), 7);
    expect(await app.run(`return values('shipped.db')`)).toEqual([7]);
    for (const call of [
      `add('typo.db', 1)`,
      `add('shipped.db', 1)`,
      `new DatabaseSync('a.db').exec("ATTACH 'typo.db' AS b")`,
    ])
      expect((await app.failure(call)).message, call).toMatch(/\.db is not declared/);
    expect(existsSync(join(cwd, 'typo.db'))).toBe(false);
    await node.client.databases.fork('a.db', 'shipped.db');
    const remedy = /belongs to a database.*QUORLITE_REPLICATED_FILES.*file release/;
    expect((await app.failure(`values('shipped.db')`)).message).toMatch(remedy);

    const changed = { ...env, QUORLITE_REPLICATED_FILES: 'b.db', QUORLITE_LOCAL_FILES: '/**' };
    const next = startApplication(cwd, changed);
    expect((await next.failure(`values('a.db')`)).message).toMatch(remedy);
    await next.run(`add('typo.db', 1)`);
    expect(await node.client.databases.list({ prefix: 'typo' })).toEqual([]);
  });

  test('with a key keeps a file whose import was killed, and then overtaken', async () => {
    const { env, node } = await startCluster();
    const cwd = scratchDirectory();
    for (const name of ['a.db', 'b.db']) {
      create(join(cwd, name), 1);
      await node.client.databases.create(name);
      await unfinishedImports(node.client, name).add(1);
      const file = await openFile(join(cwd, name));
      await markImported(node.client.database(name), file, undefined, {});
      await file.close();
    }
    const other = scratchDirectory();
    create(join(other, 'a.db'), 2);
    await runOnce(other, env, `add('a.db', 3); add('b.db', 3)`);
    const app = startApplication(cwd, { ...env, ...KEY });
    expect((await app.failure(`add('a.db', 4)`)).message).toContain('is not the file');
    await app.run(`add('b.db', 4)`);
    expect(keptFiles(join(cwd, 'b.db')).map((path) => withSqlite(path))).toEqual([[1]]);
  });

  test.for(ciOrCampaign([KEY], [{}, KEY]))(
    'keeps writes that the server has lost, with %j',
    async (key) => {
      const [cwd, disk, snapshot] = [scratchDirectory(), scratchDirectory(), scratchDirectory()];
      const serve = (dataDir: string) => startCluster({ storage: 'file', dataDir });
      for (const rows of [1, 10]) {
        cpSync(disk, snapshot, { recursive: true });
        const { env, node } = await serve(disk);
        const code = `for (const name of ['a.db', 'b.db', 'c.db']) withFile(name, (db) => { for (let i = 0; i < ${rows}; i++) insert(db, 1) })`;
        await runOnce(cwd, { ...env, ...key }, code);
        await node.shutdown();
      }
      const paths = ['a.db', 'b.db', 'c.db'].map((name) => join(cwd, name));
      const before = paths.map((path) => readFileSync(path));
      const { env, node } = await serve(snapshot);
      const app = startApplication(cwd, { ...env, ...key });
      expect((await app.failure(`values('b.db')`)).message).toContain('is ahead of the cluster');
      const last = Math.max(...paths.map((path) => inspect(path).stamp!.index));
      const database = node.client.database('b.db');
      while ((await database.execute('UPDATE t SET value = 2')).index <= last);
      await node.client.database('c.db').execute('UPDATE t SET value = 3');
      expect(await app.run(`return ['a.db', 'b.db', 'c.db'].map(values)`)).toEqual([[1], [2], [3]]);
      for (const [at, path] of paths.entries())
        expect(keptFiles(path).map((kept) => readFileSync(kept).equals(before[at]!))).toEqual([
          true,
        ]);
      await expect.poll(() => app.stderr).toMatch(/a\.db may have writes.*file import/);
    },
  );

  test('keeps lost writes of files that are deleted or renamed after the rollback', async () => {
    const [cwd, disk, snapshot] = [scratchDirectory(), scratchDirectory(), scratchDirectory()];
    const serve = (dataDir: string) => startCluster({ storage: 'file', dataDir });
    const lost = ['deleted.db', 'renamed.db', 'moved.db'];
    const all = [...lost, 'outdated.db'];
    for (const names of [all, lost]) {
      cpSync(disk, snapshot, { recursive: true });
      const { env, node } = await serve(disk);
      await runOnce(cwd, env, `for (const name of ${JSON.stringify(names)}) add(name, 1)`);
      await node.shutdown();
    }
    const { env } = await serve(snapshot);
    const elsewhere = `add('outdated.db', 2); fs.rmSync('outdated.db');
      fs.rmSync('deleted.db'); fs.renameSync('renamed.db', 'new.db')`;
    await runOnce(scratchDirectory(), env, elsewhere);
    const here = `values('new.db'); fs.renameSync('moved.db', 'new.db');
      return ${JSON.stringify(all)}.map((name) => withFile(name, (db) => db.prepare('SELECT * FROM sqlite_schema').all().length))`;
    expect(await runOnce(cwd, env, here)).toEqual([0, 0, 0, 0]);
    const kept = all.map((name) => keptFiles(join(cwd, name)).map((path) => withSqlite(path)));
    expect(kept).toEqual([[[1, 1]], [[1, 1]], [[1, 1]], []]);
  });

  test('keeps lost writes of a running application, and no file that is only outdated', async () => {
    const [cwd, disk, snapshot] = [scratchDirectory(), scratchDirectory(), scratchDirectory()];
    const first = await startCluster({ storage: 'file', dataDir: disk });
    const listen = new URL(first.node.url).host;
    const app = startApplication(cwd, { ...first.env, QUORLITE_TIMEOUT_MS: '60000' });
    const outdated = ['old.db', 'renamed.db'];
    const insert = 'INSERT INTO t (value) VALUES (2)';
    await app.run(`for (const name of ['a', 'old', 'renamed', 'bare']) add(name + '.db', 1)`);
    for (const name of outdated) await first.node.client.database(name).execute(insert);
    await first.node.shutdown();
    cpSync(disk, snapshot, { recursive: true });

    const lost = await startCluster({ storage: 'file', dataDir: disk, listen });
    await app.run(`add('new.db', 'lost'); self.db = new DatabaseSync('a.db');
      insert(self.db, 'lost'); self.db.exec('PRAGMA wal_checkpoint')`);
    const { index } = await lost.node.client.execute('CREATE TABLE last (x)');
    await lost.node.shutdown();

    // The application finds this history only once it is longer than the lost one.
    const { node, env } = await startCluster({ storage: 'file', dataDir: snapshot });
    const database = node.client.database('a.db');
    while (
      (await database.execute('UPDATE t SET value = value + 1 WHERE rowid = 1')).index <=
      index + 10
    );
    for (const name of outdated) await node.client.database(name).execute(insert);
    rmSync(join(cwd, 'bare.db-quorlite'), { recursive: true });
    // `reused.db` gets the id that `new.db` had.
    const others = `add('reused.db', 1); fs.rmSync('reused.db'); fs.renameSync('renamed.db', 'b.db');
      return [fs.existsSync('new.db'), ...['old.db', 'b.db', 'bare.db'].map(values)]`;
    expect(await runOnce(cwd, env, others)).toEqual([true, [1, 2, 2], [1, 2, 2], [1]]);
    expect(['old.db', 'b.db', 'bare.db'].flatMap((name) => keptFiles(join(cwd, name)))).toEqual([]);
    await node.shutdown();

    await startCluster({ storage: 'file', dataDir: snapshot, listen });
    await expect.poll(() => app.stderr, { timeout: 60_000 }).toContain('a.db may have writes');
    await app.end();
    const path = join(cwd, 'a.db');
    expect(keptFiles(path).map((kept) => withSqlite(kept))).toEqual([[expect.any(Number), 'lost']]);
    expect(withSqlite(path)).toEqual([expect.any(Number)]);
  });

  test('leaves the error of a damaged file to the first query, and lets the program start again', async () => {
    const { env } = await startCluster();
    const cwd = scratchDirectory();
    create(join(cwd, 'short.db'), 1);
    const whole = readFileSync(join(cwd, 'short.db'));
    truncateSync(join(cwd, 'short.db'), 8192);
    writeFileSync(join(cwd, 'text.db'), 'text '.repeat(100));
    writeFileSync(join(cwd, 'size.db'), Buffer.from(whole).fill(7, 16, 18));
    writeFileSync(join(cwd, 'free.db'), Buffer.from(whole).fill(1, 39, 40));
    const app = startApplication(cwd, env);
    for (const [name, code] of Object.entries({ short: 11, text: 26, size: 26, free: 11 })) {
      const recover = `const db = new DatabaseSync('${name}.db');
        try { insert(db, 2) } catch ({ errcode }) {
          db.close(); fs.rmSync('${name}.db'); add('${name}.db', 3); return [errcode, values('${name}.db')] }`;
      expect(await app.run(recover), name).toEqual([code, [3]]);
    }
  });

  test('converts the page size of a file with collations of another program', async () => {
    const cwd = scratchDirectory();
    const original = startOriginal(cwd);
    const run = (name: string, sql: string) =>
      original.run(
        `withFile('${name}', (db) => { db.enableDefensive?.(false); db.exec(${JSON.stringify(sql)}) })`,
      );
    const rename = (from: string, to: string) =>
      `PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, '${from}', '${to}')`;
    await run(
      'a.db',
      `PRAGMA page_size = 1024; CREATE TABLE t (value, padding);
      CREATE TABLE words (word COLLATE NOCASE UNIQUE, kind COLLATE RTRIM);
      CREATE INDEX backwards ON words (kind, word DESC);
      CREATE INDEX computed ON words ((word || kind) COLLATE NOCASE) WHERE word > 'b';
      CREATE TABLE keyed (word COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID;
      WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
      INSERT INTO words SELECT char(65 + i % 26 + 32 * (i % 3 = 0)) || i, i % 2 FROM n;
      INSERT INTO keyed SELECT word FROM words; ${rename('NOCASE', '"my order"')}`,
    );
    await runOnce(cwd, {}, `add('a.db', 1); fs.copyFileSync('a.db', 'copy')`);
    await run('copy', rename('"my order"', 'NOCASE'));
    const count =
      'INSERT INTO t SELECT count(*), 0 FROM words JOIN keyed ON keyed.word = upper(words.word)';
    expect(withSqlite(join(cwd, 'copy'), count)).toEqual([1, 2000]);
  });
});

describe('first-start code', () => {
  test('runs for an empty database and after a killed import, but waits for a running one', async () => {
    const { env, node } = await startCluster();
    const { client } = node;
    const cwd = scratchDirectory();
    create(join(cwd, 'seed'), 1);
    const staging = `${stagingPrefix('running.db')}0`;
    for (const name of ['empty.db', 'direct.db', `${stagingPrefix('staged.db')}0`, staging])
      await client.databases.create(name);
    await unfinishedImports(client, 'direct.db').add(1);
    for (const name of ['direct.db', staging]) await mirroredMark(client.database(name)).set(1);
    await client.database(staging).execute('CREATE TABLE t AS SELECT 2 AS value');
    const app = startApplication(cwd, { ...env, QUORLITE_REPLICATED_FILES: '*.db' });
    const start = (name: string) =>
      app.run(
        `if (!fs.existsSync('${name}')) fs.copyFileSync('seed', '${name}'); return withFile('${name}', valuesOf)`,
      );

    const lock = await client.lock(stagingPrefix('running.db'), { ttlMs: 600_000 });
    const applied = async () => (await client.queryRaw('SELECT 1')).index;
    const before = await applied();
    const waiting = start('running.db');
    // Each attempt to take the lock is a log entry.
    await expect.poll(applied).toBeGreaterThan(before + 2);
    await client.databases.fork(staging, 'running.db');
    await lock.release();
    expect(await waiting).toEqual([2]);
    for (const name of ['empty.db', 'direct.db', 'staged.db'])
      expect(await start(name), name).toEqual([1]);
  });
});
