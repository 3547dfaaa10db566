/** What a connection that commits statements must refuse or copy, because the replicas run them again. */
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { openTestConnection, TestFile } from '../../../../test/support/driver-files.ts';
import { startNode } from '../../../runtime/node/start-node.ts';
import type { RunningNode } from '../../../runtime/servers/running-node.ts';
import { defineFunction } from '../engine/functions.ts';

const SCHEMA = `
  CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE);
  CREATE TABLE other (v)`;

let node: RunningNode;
let file: TestFile;
let db: ReturnType<typeof openTestConnection>;

beforeEach(async () => {
  node = await startNode({ storage: 'memory', listen: false, log: 'error' });
  await node.client.batch(SCHEMA);
  file = new TestFile(node, { commitsPages: false });
  db = openTestConnection(file);
});

afterEach(async () => {
  const { retained } = file;
  db.connection.close();
  await node.shutdown();
  expect(retained).toBe(0);
});

function stored(sql = 'SELECT v FROM t ORDER BY id') {
  return node.client.queryColumn(sql);
}

function define(name: string) {
  const flags = { deterministic: true, directOnly: false, bigints: false };
  defineFunction(db.connection.local, { name, argumentCount: 1, ...flags }, () => 1);
}

describe('a write', () => {
  test('creates the same vector index as the replicas', async () => {
    await db.exec(`
      BEGIN; CREATE TABLE points (e F32_BLOB(2)); CREATE INDEX points_e ON points (libsql_vector_idx(e));
      INSERT INTO points VALUES (vector32('[1, 2]'))`);
    const wrong = "INSERT INTO points VALUES (vector32('[1]'))";
    await expect(db.exec(wrong)).rejects.toThrow('dimensions are different');
    await db.exec('COMMIT');
    expect(await stored("SELECT id FROM vector_top_k('points_e', '[1, 1]', 5)")).toEqual([1]);
  });

  test('copies TEMP tables whatever their constraints, and gives them no statistics', async () => {
    await db.exec(`
      CREATE TEMP TABLE parent (a PRIMARY KEY); CREATE TEMP TABLE copy (a REFERENCES parent CHECK (a > 1));
      PRAGMA ignore_check_constraints = ON; INSERT INTO parent VALUES (1); INSERT INTO copy VALUES (1);
      PRAGMA ignore_check_constraints = OFF; ANALYZE temp; INSERT INTO t (v) SELECT a FROM copy`);
    expect(await stored()).toEqual([1]);
    expect(await db.all('SELECT * FROM temp.sqlite_stat1')).toEqual([]);
  });

  test('cannot use a built-in function of the schema that the application has replaced', async () => {
    await db.exec("CREATE TABLE k (a, b AS (upper(a))); INSERT INTO k VALUES ('a')");
    define('upper');
    await expect(db.exec('INSERT INTO t (v) SELECT b FROM k')).rejects.toThrow('uses upper');
    await db.exec('INSERT INTO t (v) VALUES (1)');
  });

  test.each([
    [
      'CREATE TEMP TRIGGER copy AFTER INSERT ON t BEGIN SELECT 1; END',
      'INSERT INTO t (v) VALUES (1)',
    ],
    ["ATTACH ':memory:' AS m; CREATE TABLE m.u (v)", 'INSERT INTO t (v) SELECT v FROM u'],
    ['', 'INSERT INTO other SELECT name FROM sqlite_temp_master'],
    ['', "ATTACH 'other.db' AS o"],
    ['', "ATTACH 'other' || '.db' AS o"],
  ])('is refused if replicas could not run it: %s %s', async (setup, sql) => {
    await db.exec(setup);
    await expect(db.exec(sql)).rejects.toThrow('cannot be replicated');
    expect(file.commits).toBe(0);
  });
});

test("outside UTC, 'localtime' is right in a read, and fails in a write", async () => {
  vi.stubEnv('TZ', 'Asia/Tokyo');
  onTestFinished(() => void vi.unstubAllEnvs());
  db.connection.close();
  file = new TestFile(node, { commitsPages: false });
  db = openTestConnection(file);
  const day = "date('2027-01-04 20:00', 'localtime')";
  await db.exec(`CREATE TABLE log (v, at DEFAULT (${day}))`);
  for (const write of [
    `INSERT INTO t (v) VALUES (${day})`,
    `INSERT OR FAIL INTO t (v) VALUES (${day}), (${day})`,
    'BEGIN; INSERT INTO t (v) VALUES (1); INSERT INTO log (v) VALUES (1)',
  ])
    await expect(db.exec(write)).rejects.toThrow('outside UTC');
  await expect(db.exec('INSERT INTO t (v) VALUES (3)')).rejects.toThrow('run ROLLBACK');
  await db.exec('ROLLBACK; BEGIN');
  expect(await db.all(`SELECT ${day}`)).toEqual([['2027-01-05']]);
  await db.exec('INSERT INTO t (v) VALUES (2); COMMIT');
  expect(await stored('SELECT v FROM t UNION ALL SELECT v FROM log')).toEqual([2]);
});

describe('what replicas could not repeat', () => {
  async function expectStoredAsSeen(write: string) {
    await db.exec(write);
    const seen = (await db.all('SELECT v FROM other')).flat();
    await db.exec('COMMIT');
    expect(await stored('SELECT v FROM other')).toEqual(seen);
  }

  test("is refused: an authorizer's SQLITE_IGNORE", async () => {
    await db.exec('INSERT INTO t (v) VALUES (1)');
    const prepared = (await db.connection.prepareAsync('UPDATE t SET id = 5, v = 2')).statement!;
    db.connection.setAuthorizer((_action, _table, column) => (column === 'v' ? 2 : 0));
    await expect(prepared.startAsync([])).rejects.toThrow('SQLITE_IGNORE');
    await expect(db.exec('INSERT INTO other SELECT v FROM t')).rejects.toThrow('SQLITE_IGNORE');
    expect(await db.all('SELECT id, v FROM t')).toEqual([[1, null]]);
    await db.exec('UPDATE t SET id = 7');
  });

  test('is refused: a stored column of a TEMP table after its LIKE has changed', async () => {
    await db.exec(`
      CREATE TEMP TABLE names (name, matches AS (name LIKE 'A') STORED); INSERT INTO names VALUES ('a');
      INSERT INTO other SELECT matches FROM names; PRAGMA case_sensitive_like = ON`);
    await expect(db.exec('INSERT INTO other SELECT matches FROM names')).rejects.toThrow('TEMP');
  });

  test('is copied exactly: hidden row ids and indexes of a TEMP table', () =>
    expectStoredAsSeen(`
      CREATE TEMP TABLE copy (_rowid_); CREATE INDEX temp.i ON copy (_rowid_); INSERT INTO copy (oid, _rowid_) VALUES (7, 1);
      PRAGMA reverse_unordered_selects = ON; BEGIN; INSERT INTO other SELECT oid FROM copy`));

  test('is forgotten: statistics that were rolled back', () =>
    expectStoredAsSeen(`
      CREATE TABLE jobs (id INTEGER PRIMARY KEY, queue, ready);
      CREATE INDEX by_queue ON jobs (queue, id DESC); CREATE INDEX by_ready ON jobs (ready); ANALYZE;
      WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) INSERT INTO jobs SELECT i, i % 100, 1 FROM n;
      BEGIN; SAVEPOINT s; ANALYZE; ROLLBACK TO s;
      INSERT INTO other SELECT id FROM jobs WHERE queue = 1 AND ready = 1 LIMIT 1`));

  test.each(['ROLLBACK; BEGIN', 'ROLLBACK TO s'])(
    'is forgotten: an option of FTS5 after %s',
    (rollback) =>
      expectStoredAsSeen(`
        CREATE VIRTUAL TABLE words USING fts5 (a, b); INSERT INTO words VALUES ('x', 'y'), ('y', 'y');
        BEGIN; SAVEPOINT s; INSERT INTO words (words, rank) VALUES ('rank', 'bm25(10, 1)'); ${rollback};
        INSERT INTO other SELECT rank FROM words('x')`),
  );
});
