/** The import of an application's existing file when it is first opened. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { stagingPrefix } from '../../../../src/features/drop-in/names.ts';
import { ensureBuilt } from '../../../support/build.ts';
import {
  DriverProcess,
  memberVariables,
  scratchDirectory,
} from '../../../support/driver-process.ts';
import {
  eventually,
  MAIN,
  ProcessCluster,
  patientClient,
} from '../../../support/process-cluster.ts';
import { NODE } from '../../../support/runtimes.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 120_000 });

const { command } = NODE;

/** Runs code with the real SQLite as `db`, and then dies without closing it. Returns what it has printed. */
function withSqlite(path: string, code: string): string {
  const program = `const { DatabaseSync } = require('node:sqlite');
    const db = new DatabaseSync(${JSON.stringify(path)}, { enableForeignKeyConstraints: false, enableDoubleQuotedStringLiterals: true });
    ${code}; process.kill(process.pid, 'SIGKILL')`;
  const { stdout, stderr, signal } = spawnSync(command[0]!, ['-e', program], { encoding: 'utf8' });
  expect(signal, stderr).toBe('SIGKILL');
  return stdout;
}

const createFile = (path: string, sql: string) =>
  withSqlite(path, `db.exec(${JSON.stringify(sql)})`);

function rows(count: number): string {
  return `CREATE TABLE big AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})
    SELECT i, printf('%200d', i) AS text FROM n;`;
}

const SCHEMA = `PRAGMA user_version = 41; PRAGMA application_id = 77;
  CREATE TABLE parent (id INTEGER PRIMARY KEY AUTOINCREMENT, kind DEFAULT "plain" CHECK (kind IN ("plain", "odd")));
  CREATE TABLE child (parent REFERENCES parent, label AS (parent || "-child"));
  CREATE INDEX odd ON parent (id) WHERE kind = "odd";
  CREATE VIEW names AS SELECT "a name" AS name;
  CREATE TRIGGER adopt AFTER INSERT ON parent BEGIN INSERT INTO child VALUES ("none"); END;
  INSERT INTO parent (id, kind) VALUES (5, 'odd'), (900, 'plain'); DELETE FROM parent WHERE id = 900;
  INSERT INTO child (rowid, parent) VALUES (1234, 404); ${rows(3000)}`;

function contentOf(path: string): unknown {
  const queries = [
    'PRAGMA user_version',
    'PRAGMA application_id',
    'PRAGMA integrity_check',
    'SELECT type, name, sql FROM sqlite_schema ORDER BY name',
    ...['parent', 'child', 'sqlite_sequence'].map((table) => `SELECT rowid, * FROM ${table}`),
    'SELECT count(*), sum(i), max(text) FROM big',
  ];
  const print = `fs.writeSync(1, JSON.stringify(${JSON.stringify(queries)}.map((sql) => db.prepare(sql).all())))`;
  return JSON.parse(withSqlite(path, print));
}

/** Runs the command that the application has printed for a file, and returns the path of the result. */
function exportAsTold(app: DriverProcess, path: string): string {
  const lines = app.stderr
    .split('\n')
    .filter((line) => line.includes(`${path} `) && line.includes('npx quorlite export'));
  expect(lines).toHaveLength(1);
  const words = lines[0]!.split('npx quorlite ').at(-1)!.split(' ');
  execFileSync(process.execPath, [MAIN, ...words]);
  return words[1]!;
}

function keptFile(path: string): string {
  const name = readdirSync(`${path}-quorlite`).find((one) => /^original-.*\.db$/.test(one));
  return join(`${path}-quorlite`, name!);
}

describe('an existing file', () => {
  test('is imported as SQLite would recover it, is kept unchanged, and can be exported again', async () => {
    const cwd = scratchDirectory();
    const [wal, hot, text] = ['wal.db', 'hot.db', 'text.db'].map((name) => join(cwd, name)) as [
      string,
      string,
      string,
    ];
    createFile(wal, `PRAGMA page_size = 1024; PRAGMA journal_mode = WAL; ${SCHEMA}`);
    createFile(
      hot,
      `${SCHEMA} PRAGMA cache_size = 10; BEGIN; UPDATE big SET i = 0; INSERT INTO big SELECT * FROM big`,
    );
    writeFileSync(text, 'name,size\nCeres,939\n');
    const files = [wal, `${wal}-wal`, hot, `${hot}-journal`, text];
    const before = files.map((path) => readFileSync(path));

    const app = new DriverProcess({ cwd });
    expect(
      await app.run(`return [read(open('wal.db')), read(open('hot.db', { readOnly: true }))]`),
    ).toEqual([41, 41]);
    expect(await app.failure(`open('text.db')`)).toMatchObject({
      sqliteCode: 'SQLITE_NOTADB',
      message: 'file is not a database',
    });
    await app.run(`block(open('hot.db').maintain('VACUUM'))`);
    // The setting has not outlasted those commands.
    expect(
      await app.failure(`write(open('hot.db'), 'DELETE FROM big WHERE i = "one"')`),
    ).toMatchObject({ code: 'SQL_ERROR' });
    const damaged = join(cwd, 'damaged.db');
    writeFileSync(damaged, before[2]!.subarray(0, 20_000));
    expect((await app.failure(`open('damaged.db')`)).message).toContain('cannot be imported');
    expect(await app.run(`fs.rmSync('damaged.db'); return read(open('damaged.db'))`)).toBe(0);
    const whileRunning = exportAsTold(app, wal);
    await app.end();
    const whileStopped = exportAsTold(app, hot);
    const [keptWal, keptHot] = [keptFile(wal), keptFile(hot)];
    const kept = [keptWal, `${keptWal}-wal`, keptHot, `${keptHot}-journal`, text];
    expect(kept.every((path, i) => readFileSync(path).equals(before[i]!))).toBe(true);
    expect(contentOf(whileRunning)).toEqual(contentOf(keptWal));
    expect(contentOf(whileStopped)).toEqual(contentOf(keptHot));
    expect(contentOf(wal)).toEqual(contentOf(keptWal));
  });

  test('is imported once when three members start together, one of them without it', async () => {
    const variables = await memberVariables();
    const apps = variables.map((env, i) => {
      const cwd = scratchDirectory();
      mkdirSync(join(cwd, 'db'));
      if (i > 0) createFile(join(cwd, 'db/app.db'), SCHEMA);
      return { cwd, app: new DriverProcess({ cwd, env }) };
    });
    const values = await Promise.all(
      apps.map(({ app }) => app.run<number>(`return increment(open('db/app.db'))`)),
    );
    expect(Math.min(...values)).toBeGreaterThan(41);
    expect(await apps[0]!.app.run(`return read(open('db/app.db'))`)).toBe(44);
    expect(apps.filter(({ app }) => app.stderr.includes('was imported'))).toHaveLength(1);
    const { app, cwd } = apps[1]!;
    expect(statSync(exportAsTold(app, join(cwd, 'db/app.db'))).size).toBeGreaterThan(600_000);
    expect(readdirSync(join(apps[0]!.cwd, 'db'))).toEqual(['app.db', 'app.db-quorlite']);
  });

  test('keeps what only its application can use, unless its encoding needs an import of rows', async () => {
    const cwd = scratchDirectory();
    const sql = `CREATE TABLE t (a CHECK (a > 0)); CREATE VIRTUAL TABLE words USING fts4 (a);
      PRAGMA ignore_check_constraints = ON; INSERT INTO t (rowid, a) VALUES (7, 0); INSERT INTO words VALUES ('one')`;
    const own = `db.function('own', { deterministic: true }, (a) => a)`;
    const path = join(cwd, 'pages.db');
    const script = `PRAGMA page_size = 8192; ${sql}; CREATE INDEX i ON t (own(a))`;
    withSqlite(path, `${own}; db.exec(${JSON.stringify(script)})`);
    createFile(join(cwd, 'app.db'), `PRAGMA encoding = 'UTF-16'; ${sql}`);
    const app = new DriverProcess({ cwd });
    await app.run(`open('pages.db')`);
    const query =
      "SELECT t.rowid, t.a, docid FROM t INDEXED BY i, words WHERE own(t.a) = 0 AND words MATCH 'one'";
    const print = `${own}; fs.writeSync(1, Object.values(db.prepare("${query}").get()).join())`;
    expect(withSqlite(exportAsTold(app, path), print)).toBe('7,0,1');
    expect(await app.failure(`open('app.db')`)).toMatchObject({
      message: expect.stringMatching(/cannot be imported.*words.*fts4/),
    });
  });

  test('opens again with a schema that the nodes cannot load', async () => {
    const cwd = scratchDirectory();
    const damage =
      "db.enableDefensive?.(false); db.exec(`CREATE TABLE t (a); PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = 'CREATE TABLE t (a'`)";
    withSqlite(join(cwd, 'app.db'), damage);
    for (let start = 0; start < 2; start++) {
      const app = new DriverProcess({ cwd });
      expect(await app.run(`return open('app.db').latest.pageCount`)).toBe(2);
      await app.end();
    }
  });

  test('is not replaced by an existing empty database after its import has failed', async () => {
    const cwd = scratchDirectory();
    const path = join(cwd, 'app.db');
    const table =
      "PRAGMA encoding = 'UTF-16'; PRAGMA user_version = 8; CREATE TABLE t (a CHECK (a > 0))";
    createFile(path, `${table}; PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES (0)`);
    const app = new DriverProcess({ cwd, env: { QUORLITE_FILES: 'app.db=main' } });
    const failure = { message: expect.stringContaining('cannot be imported') };
    expect(await app.failure(`open('app.db')`)).toMatchObject(failure);
    expect(await app.failure(`open('app.db')`)).toMatchObject(failure);
    createFile(path, 'UPDATE t SET a = 1');
    expect(await app.run(`return read(open('app.db'))`)).toBe(8);
  });

  test('is not replaced by an empty database after its importer has crashed', async () => {
    const cluster = await ProcessCluster.create(1);
    onTestFinished(() => cluster.dispose());
    await cluster.start();
    const admin = patientClient(cluster.urls);
    onTestFinished(() => admin.close());
    const names = async () => (await admin.databases.list()).map(({ name }) => name);
    const env = { QUORLITE_URL: cluster.urls.join() };
    const cwd = scratchDirectory();
    createFile(join(cwd, 'app.db'), `PRAGMA user_version = 41; ${rows(40_000)}`);
    const crashing = new DriverProcess({ cwd, env });
    crashing.run(`open('app.db')`).catch(() => {});
    await eventually(async () => (await names()).length > 1);
    await crashing.kill();
    expect(await names()).toEqual([expect.stringContaining(stagingPrefix('app.db')), 'main']);

    const without = new DriverProcess({
      cwd: scratchDirectory(),
      env: { ...env, QUORLITE_TIMEOUT_MS: '4000' },
    });
    expect(await without.failure(`open('app.db')`)).toMatchObject({
      code: 'NOT_READY',
      hint: expect.stringContaining(`databases delete ${(await names())[0]}`),
    });
    // Nothing of the first attempt remains.
    createFile(join(cwd, 'app.db'), `DROP TABLE big; ${rows(100)}`);
    createFile(join(cwd, 'small.db'), 'PRAGMA user_version = 8; CREATE TABLE t (a)');
    const again = new DriverProcess({ cwd, env: { ...env, QUORLITE_FILES: 'small.db=main' } });
    // A database that never had a table counts as missing.
    expect(await again.run(`return [read(open('app.db')), read(open('small.db'))]`)).toEqual([
      41, 8,
    ]);
    expect(await without.run(`return read(open('app.db'))`)).toBe(41);
    expect(await names()).toEqual(['app.db', 'main']);
    expect(await admin.database('app.db').queryValue('SELECT count(*) FROM big')).toBe(100);
  });
});
