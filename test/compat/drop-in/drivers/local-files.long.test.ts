/** The files of `QUORLITE_LOCAL_FILES`, with Python's SQLite as the other program. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Database as AsyncDatabase } from '../../../../src/exports/sqlite3-node.ts';
import { Database } from '../../../../src/features/drop-in/better-sqlite3/constructor.ts';
import { Database as BunDatabase } from '../../../../src/features/drop-in/bun-sqlite/database.ts';
import { DatabaseSync } from '../../../../src/features/drop-in/node-sqlite/database.ts';
import { ensureBuilt } from '../../../support/build.ts';
import { scratchDirectory } from '../../../support/driver-process.ts';
import { ROOT } from '../../../support/source.ts';

ensureBuilt();
vi.setConfig({ testTimeout: 60_000 });
process.env['QUORLITE_LOCAL_FILES'] = '/**/*.local';

const hasPython = spawnSync('python3', ['-c', 'import sqlite3']).status === 0;
const built = (name: string): string => pathToFileURL(join(ROOT, 'dist/node', name)).href;
const BUSY = expect.objectContaining({ code: 'SQLITE_BUSY' });
const TABLE = `CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
  SELECT 1 AS n, printf('%200d', i) AS text FROM n;`;
const SUM = 'SELECT sum(n) FROM t';
/** Leaves uncommitted pages in the file. */
const SPILL = 'PRAGMA cache_size = 1; BEGIN; UPDATE t SET n = 7;';

const scratchFile = (): string => join(scratchDirectory(), 'a.local');

function open(path: string, options: { readonly?: boolean } = {}) {
  const db = new Database(path, { timeout: 0, ...options });
  onTestFinished(() => void db.close());
  return db;
}

const sum = (db: ReturnType<typeof open>): unknown => db.prepare(SUM).pluck().get();

function pythonArguments(path: string, script: string, code: string): string[] {
  const start = `import os, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript(sys.argv[2])`;
  return ['-uc', `${start}\n${code}`, path, script];
}

/** Runs a script, checks the file, and returns the value of a query. With `crashes`, it does not close the file. */
function python(path: string, script: string, query: string = SUM, crashes = false): string {
  const code = `assert db.execute('PRAGMA integrity_check').fetchall() == [('ok',)]
print(db.execute(${JSON.stringify(query)}).fetchone()[0])
${crashes ? 'os._exit(0)' : 'db.close()'}`;
  return execFileSync('python3', pythonArguments(path, script, code), { encoding: 'utf8' }).trim();
}

/** Starts a process, and waits for its first output. The result kills it. */
async function started(command: string, args: string[]): Promise<() => Promise<unknown>> {
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const exit = once(child, 'exit');
  const kill = (): Promise<unknown> => {
    child.kill('SIGKILL');
    return exit;
  };
  onTestFinished(async () => void (await kill()));
  await once(child.stdout, 'data');
  return kill;
}

const holdInPython = (path: string, script: string) =>
  started('python3', pythonArguments(path, script, 'print(); sys.stdin.read()'));

const program = (path: string, code: string): string =>
  `import(${JSON.stringify(built('better-sqlite3.js'))}).then(({ default: Database }) => {
    const db = (globalThis.db = new Database(${JSON.stringify(path)}, { timeout: 30000 })); ${code} })`;

const holding = (path: string, script: string): string =>
  program(path, `db.exec(${JSON.stringify(script)}); console.log(); setInterval(() => {}, 1000)`);

describe.skipIf(!hasPython)('a local file', () => {
  test('needs no cluster under the preload, also in a child with its own environment', () => {
    const cwd = scratchDirectory();
    const child = `new (require('better-sqlite3'))('../cache.db').exec('INSERT INTO t VALUES (2)')`;
    const main = `if (fs.existsSync('cache.db')) throw new Error('it exists');
      new (require('better-sqlite3'))('cache.db').exec('CREATE TABLE t (n); INSERT INTO t VALUES (1)');
      child_process.execFileSync(process.execPath, ['-e', ${JSON.stringify(child)}], { cwd: 'tmp', env: {} })`;
    const env = { ...process.env, QUORLITE_LOCAL_FILES: 'cache.db' };
    execFileSync(process.execPath, ['--import', built('register.js'), '-e', main], { cwd, env });
    expect(readdirSync(cwd, { recursive: true }).sort()).toEqual(['cache.db', 'tmp']);
    expect(python(join(cwd, 'cache.db'), '')).toBe('3');
  });

  test.for([
    ['page_size = 512', 'encoding = "UTF-16be"'],
    ['page_size = 65536', 'encoding = "UTF-16le"'],
    ['auto_vacuum = FULL', 'journal_mode = WAL'],
  ])('with %s and %s is read and written in turn with SQLite', ([first, second]) => {
    const path = scratchFile();
    python(path, `PRAGMA ${first}; PRAGMA ${second}; ${TABLE}`);
    const [db, node, bun] = [open(path), new DatabaseSync(path), new BunDatabase(path)];
    expect(sum(db)).toBe(500);
    python(path, 'UPDATE t SET n = 2');
    expect(sum(db)).toBe(1000);
    node.exec('DELETE FROM t WHERE rowid > 100; VACUUM');
    bun.run("INSERT INTO t VALUES (5, 'é😀')");
    expect(sum(db)).toBe(205);
    expect(python(path, '', 'SELECT sum(n) || unicode(substr(max(text), 2)) FROM t')).toBe(
      '205128512',
    );
    node.close();
    bun.close();
  });

  test('has the commits of a leftover WAL, which only a writable connection moves', () => {
    const path = scratchFile();
    const script = `PRAGMA journal_mode = WAL; ${TABLE} UPDATE t SET n = 2; ${SPILL}`;
    python(path, script, SUM, true);
    const reader = open(path, { readonly: true });
    expect(sum(reader)).toBe(1000);
    expect(statSync(`${path}-wal`).size).toBeGreaterThan(statSync(path).size);
    const db = open(path);
    expect(db.pragma('journal_mode')).toEqual([{ journal_mode: 'wal' }]);
    expect(existsSync(`${path}-wal`)).toBe(false);
    expect(db.pragma('journal_mode = DELETE')).toEqual([{ journal_mode: 'delete' }]);
    expect(python(path, '', 'PRAGMA journal_mode')).toBe('delete');
    db.exec('INSERT INTO t (n) VALUES (1)');
    expect([sum(reader), python(path, '')]).toEqual([1001, '1001']);
  });

  test('reports WAL mode, and commits to the file', () => {
    const path = scratchFile();
    const db = open(path);
    db.pragma('locking_mode = EXCLUSIVE');
    expect(db.pragma('journal_mode = WAL')).toEqual([{ journal_mode: 'wal' }]);
    db.exec(`${TABLE} PRAGMA wal_checkpoint(TRUNCATE)`);
    expect(python(path, '')).toBe('500');
  });

  test('follows the lock levels of SQLite', () => {
    const path = scratchFile();
    const [first, second, third] = [open(path), open(path), open(path)];
    first.exec(`${TABLE} BEGIN; UPDATE t SET n = 2`);
    expect(() => second.exec('BEGIN IMMEDIATE')).toThrow(BUSY);
    expect(sum(second.exec('BEGIN'))).toBe(500);
    expect(() => first.exec('COMMIT')).toThrow(BUSY);
    expect(() => sum(third)).toThrow(BUSY);
    expect(() => third.serialize()).toThrow(/locked/);
    second.exec('COMMIT');
    first.exec(`COMMIT; ${SPILL}`).close();
    expect(existsSync(`${path}-journal`)).toBe(false);
    expect(sum(third)).toBe(1000);
  });

  test('makes an asynchronous connection wait without blocking its thread', async () => {
    const path = scratchFile();
    const [first, second] = [new AsyncDatabase(path), new AsyncDatabase(path)];
    const exec = (db: AsyncDatabase, sql: string) => promisify(db.exec.bind(db))(sql);
    await exec(first, `${TABLE} BEGIN EXCLUSIVE; UPDATE t SET n = 2`);
    second.configure('busyTimeout', 30);
    await expect(exec(second, SUM)).rejects.toEqual(BUSY);
    second.configure('busyTimeout', 30_000);
    const waiting = exec(second, 'UPDATE t SET n = n + 1');
    setTimeout(() => first.exec('COMMIT'), 100);
    await waiting;
    expect(python(path, '')).toBe('1500');
    for (const db of [first, second]) await promisify(db.close.bind(db))();
  });

  test('loses no increment of two processes and a thread', async () => {
    const path = scratchFile();
    python(path, 'CREATE TABLE t (n); INSERT INTO t VALUES (0)');
    const code = program(
      path,
      `db.pragma('synchronous = OFF');
      const add = db.transaction(() => db.exec('UPDATE t SET n = ' + (db.prepare('SELECT n FROM t').get().n + 1)));
      for (let i = 0; i < 60; i++) { add.immediate(); db.exec('UPDATE t SET n = n + 1'); }`,
    );
    const run = () => spawn(process.execPath, ['-e', code], { stdio: 'inherit' });
    const exits = [run(), run(), new Worker(code, { eval: true })].map((one) => once(one, 'exit'));
    expect((await Promise.all(exits)).map(([status]) => status)).toEqual([0, 0, 0]);
    expect(python(path, '')).toBe('360');
    expect(existsSync(`${path}-locks`)).toBe(false);
  });

  test.for(['SQLite', 'a driver'])('is recovered by %s after kill -9', async (recoverer) => {
    const path = scratchFile();
    const db = open(path).exec(TABLE);
    const committed = readFileSync(path);
    const kill = await started(process.execPath, ['-e', holding(path, SPILL)]);
    expect(() => sum(db)).toThrow(BUSY);
    await kill();
    expect(readFileSync(path).equals(committed)).toBe(false);
    expect(recoverer === 'SQLite' ? Number(python(path, '')) : sum(db)).toBe(500);
    db.exec('UPDATE t SET n = 2').close();
    expect(python(path, '')).toBe('1000');
    expect(existsSync(`${path}-locks`)).toBe(false);
  });

  test('is released by a terminated worker', async () => {
    const path = scratchFile();
    const db = open(path).exec(TABLE);
    const worker = new Worker(holding(path, SPILL), { eval: true, stdout: true });
    await once(worker.stdout, 'data');
    expect(() => sum(db)).toThrow(BUSY);
    await worker.terminate();
    expect(sum(db)).toBe(500);
  });

  test.runIf(process.platform === 'linux')('waits for a transaction of SQLite', async () => {
    const path = scratchFile();
    const db = open(path).exec(TABLE);
    const kill = await holdInPython(path, SPILL);
    expect(() => sum(db)).toThrow(BUSY);
    await kill();
    expect(sum(db)).toBe(500);
  });

  test.runIf(process.platform === 'linux')('is only read while SQLite has its WAL', async () => {
    const path = scratchFile();
    const kill = await holdInPython(path, `PRAGMA journal_mode = WAL; ${TABLE}`);
    const db = open(path);
    expect(sum(db)).toBe(500);
    expect(() => db.exec('DELETE FROM t')).toThrow(BUSY);
    await kill();
    db.exec('UPDATE t SET n = 2');
    expect(python(path, '')).toBe('1000');
  });

  test('fails a transaction that SQLite has interfered with', () => {
    const path = scratchFile();
    open(path).exec(TABLE);
    const db = open(path).exec('BEGIN; SELECT n FROM t LIMIT 1');
    python(path, 'UPDATE t SET n = 2');
    expect(() => db.exec('DELETE FROM t')).toThrow(BUSY);
    expect(() => sum(db)).toThrow(/another program wrote/);
    if (db.inTransaction) db.exec('ROLLBACK');
    db.exec(SPILL);
    expect(python(path, '')).toBe('1000');
    expect(() => db.exec('COMMIT')).toThrow(/deleted the journal/);
    expect([sum(db), python(path, '')]).toEqual([1000, '1000']);
  });

  test('is copied by backup, VACUUM INTO and serialize', async () => {
    const path = scratchFile();
    const db = open(path).exec(`PRAGMA page_size = 1024; ${TABLE}`);
    await db.backup(`${path}.1.local`);
    db.prepare('VACUUM INTO ?').run(`${path}.2.local`);
    writeFileSync(`${path}.3.local`, db.serialize());
    for (const copy of [1, 2, 3].map((number) => `${path}.${number}.local`))
      expect([sum(open(copy)), python(copy, '')]).toEqual([500, '500']);
    await expect(db.backup(`${path}.1.local`)).rejects.toEqual(BUSY);
  });

  test('commits together with an attached one, and refuses a database of the cluster', () => {
    const path = scratchFile();
    const other = `${path}.local`;
    const db = open(path).exec(`${TABLE} ATTACH '${other}' AS other`);
    db.exec('BEGIN; CREATE TABLE other.t AS SELECT * FROM t; DELETE FROM main.t WHERE rowid > 1');
    expect(() => open(other).exec('BEGIN IMMEDIATE')).toThrow(BUSY);
    db.exec('COMMIT');
    expect([python(path, ''), python(other, '')]).toEqual(['1', '500']);
    expect(sum(open(':memory:').exec(`ATTACH '${other}' AS other`))).toBe(500);
    expect(() => db.exec(`ATTACH '${path}.db' AS app`)).toThrow(/cannot use both/);
    expect(readdirSync(join(path, '..')).join()).not.toMatch(/-mj|-journal|\.db/);
  });

  test('has the errors of SQLite', () => {
    const path = scratchFile();
    const failure = (code: string) => expect.objectContaining({ code });
    expect(() => open(path, { readonly: true })).toThrow(failure('SQLITE_CANTOPEN'));
    const db = open(path).exec(TABLE);
    const mirror = readFileSync(path).fill(3, 18, 19);
    rmSync(path);
    expect(() => db.exec('DELETE FROM t')).toThrow(failure('SQLITE_READONLY_DBMOVED'));
    writeFileSync(path, mirror);
    expect(sum(open(path))).toBe(500);
    expect(() => open(path).exec('DELETE FROM t')).toThrow(failure('SQLITE_READONLY'));
    writeFileSync(path, 'text'.repeat(1000));
    expect(() => sum(open(path))).toThrow(failure('SQLITE_NOTADB'));
  });
});
