/** Tests the transactions of the drivers' core against a node, beside other writers, with both forms of commit. */
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { seeds } from '../../../test/support/campaign.ts';
import { openTestConnection, TestFile } from '../../../test/support/driver-files.ts';
import { ACTION } from '../../../wasm/sqlite/authorizer.ts';
import { startNode } from '../../runtime/node/start-node.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import { createVirtualWorld } from '../../tools/simulator/virtual/world.ts';
import { defineFunction } from './engine/functions.ts';
import { listenToUpdates } from './engine/update-hook.ts';

const SCHEMA = `
  CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE);
  CREATE TABLE other (v)`;

let node: RunningNode;
let file: TestFile;
let db: ReturnType<typeof openTestConnection>;

function stored(sql = 'SELECT v FROM t ORDER BY id') {
  return node.client.queryColumn(sql);
}

function define(name: string) {
  const flags = { deterministic: true, directOnly: false, bigints: false };
  defineFunction(db.connection.local, { name, argumentCount: 1, ...flags }, () => 1);
}

const STATEMENTS = `
  BEGIN|BEGIN IMMEDIATE|COMMIT|COMMIT|COMMIT|ROLLBACK|SAVEPOINT a|SAVEPOINT b|RELEASE a|RELEASE b|ROLLBACK TO a|ROLLBACK TO b
  INSERT INTO t (v) VALUES (#) RETURNING id|INSERT OR IGNORE INTO t (v) VALUES (#)|REPLACE INTO t (v) VALUES (#)
  INSERT OR FAIL INTO t (v) VALUES (#), (#), (#)|INSERT OR ROLLBACK INTO t (v) VALUES (#)|INSERT INTO t VALUES (NULL, #), ('x', #)
  UPDATE t SET v = v + 1 WHERE v > #|UPDATE OR FAIL t SET v = v + 1|DELETE FROM t WHERE v = #|DELETE FROM t ORDER BY v LIMIT 1
  INSERT INTO child VALUES (#)|INSERT INTO child SELECT max(id) FROM t|DELETE FROM child|INSERT INTO other VALUES (last_insert_rowid() || ' ' || changes()) RETURNING v
  INSERT INTO other VALUES (total_changes()) RETURNING v|INSERT INTO other VALUES (# + 0.0), (json('{' || #))
  CREATE TEMP TABLE copy AS SELECT v * 1.0 AS v FROM t|DROP TABLE temp.copy|INSERT INTO copy VALUES (#)|INSERT INTO other SELECT * FROM copy
  CREATE TEMP VIEW few AS SELECT v FROM copy WHERE v < #|INSERT INTO other SELECT count(*) FROM few|DROP VIEW few
  CREATE TEMP TABLE other (v)|DROP TABLE temp.other|INSERT INTO main.other SELECT count(*) FROM other
  CREATE TABLE IF NOT EXISTS extra AS SELECT * FROM t|DROP TABLE IF EXISTS extra|ALTER TABLE extra ADD COLUMN c#|ALTER TABLE extra DROP COLUMN c#|CREATE INDEX i ON extra (v)
  CREATE TRIGGER counted AFTER DELETE ON t BEGIN INSERT INTO other VALUES (old.v); END|DROP TRIGGER counted
  INSERT INTO words VALUES ('w#')|SELECT count(*) FROM words('w#')|DELETE FROM words WHERE rowid = #
  PRAGMA foreign_keys = OFF|PRAGMA foreign_keys = ON|PRAGMA defer_foreign_keys = ON|PRAGMA defer_foreign_keys = OFF|PRAGMA recursive_triggers = ON|PRAGMA user_version = #
  SELECT * FROM t|SELECT * FROM extra|PRAGMA table_info(extra)|ANALYZE|VACUUM`
  .split(/\n|(?<!\|)\|(?!\|)/)
  .map((sql) => sql.trim())
  .filter(Boolean);

describe.each([
  ['pages', true],
  ['statements', false],
])('with commits of %s', (_, commitsPages) => {
  beforeEach(async () => {
    node = await startNode({ storage: 'memory', listen: false, log: 'error' });
    await node.client.batch(SCHEMA);
    file = new TestFile(node, { commitsPages });
    db = openTestConnection(file);
  });

  afterEach(async () => {
    const { retained } = file;
    db.connection.close();
    await node.shutdown();
    expect(retained).toBe(0);
  });

  test('UPDATE with FROM and LIMIT never evaluates a non-deterministic function twice', async () => {
    const flags = { deterministic: false, directOnly: false, bigints: false };
    defineFunction(db.connection.local, { name: 'coin', argumentCount: 0, ...flags }, () => 1);
    await db.exec('INSERT INTO t (v) VALUES (1), (2); INSERT INTO other VALUES (10)');
    const update = 'UPDATE t SET v = t.v + other.v FROM other';
    for (const call of ['random()', 'coin()']) {
      const running = db.exec(`${update} WHERE id = 1 AND ${call} NOT NULL LIMIT 1`);
      // The engine for page commits has the clause itself.
      if (commitsPages) await running;
      else await expect(running).rejects.toThrow(`${call} twice`);
    }
    await db.exec(`${update} WHERE abs(id) = 2 ORDER BY random() LIMIT 1`);
    expect(await stored()).toEqual([commitsPages ? 21 : 1, 12]);
  });

  describe('a transaction', () => {
    test('sends its writes as one commit, without those that it rolled back', async () => {
      await db.exec(`
      BEGIN; INSERT INTO t (v) VALUES (1);
      SAVEPOINT a; INSERT INTO t (v) VALUES (2); ROLLBACK TO a;
      INSERT INTO t (v) VALUES (3)`);
      expect(await db.all('SELECT v FROM t')).toEqual([[1], [3]]);
      expect(await stored()).toEqual([]);
      await db.exec('COMMIT');
      expect([await stored(), file.commits]).toEqual([[1, 3], 1]);
    });

    test('that only reads takes no lock, and keeps its snapshot', async () => {
      await db.exec('BEGIN; SELECT * FROM t');
      await node.client.execute('INSERT INTO t (v) VALUES (1)');
      expect(await db.all('SELECT v FROM t')).toEqual([]);
      await db.exec('COMMIT');
      expect([file.locks, file.commits]).toEqual([0, 0]);
      expect(await db.all('SELECT v FROM t')).toEqual([[1]]);
    });

    test('stores the random numbers and times that it has returned', async () => {
      await db.exec('BEGIN');
      await db.all(
        "INSERT INTO t (v) VALUES (random()), (hex(randomblob(9))), (unixepoch('subsec'))",
      );
      await db.all('INSERT INTO t (v) VALUES (uuid4()), (uuid7())');
      const seen = (await db.all('SELECT v FROM t ORDER BY id')).flat();
      await db.exec('COMMIT');
      expect(await stored()).toEqual(seen);
    });

    test('continues after it has lost the lock, if its results are unchanged', async () => {
      await db.exec('BEGIN IMMEDIATE; SELECT * FROM t');
      const seen = await db.all('INSERT INTO t (v) VALUES (random()) RETURNING v');
      file.loseLock();
      await node.client.execute('INSERT INTO other VALUES (1)');
      // This INSERT returns a row id that is no longer free.
      await db.exec('INSERT INTO other VALUES (2)');
      await expect(db.exec('COMMIT')).rejects.toMatchObject({ codeName: 'SQLITE_BUSY_SNAPSHOT' });
      expect([db.connection.inTransaction, await stored()]).toEqual([false, []]);
      await db.exec('BEGIN IMMEDIATE; SELECT * FROM t');
      const kept = await db.all('INSERT INTO t (v) VALUES (random()) RETURNING v');
      const { totalChanges } = db.connection.local;
      file.loseLock();
      await node.client.execute('INSERT INTO other VALUES (3)');
      await db.exec('COMMIT');
      expect(kept).not.toEqual(seen);
      expect(await stored()).toEqual(kept.flat());
      expect(db.connection.local.totalChanges).toBe(totalChanges);
    });

    test('is not replayed for an update hook that was set after its writes', async () => {
      const rows: bigint[] = [];
      await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
      listenToUpdates(db.connection.local, (_action, _schema, _table, rowid) => rows.push(rowid));
      file.loseLock();
      await node.client.execute('INSERT INTO other VALUES (1)');
      await expect(db.exec('COMMIT')).rejects.toMatchObject({ codeName: 'SQLITE_BUSY_SNAPSHOT' });
      expect(rows).toEqual([]);
    });

    test('becomes a writer unless a row that it has read has changed', async () => {
      await node.client.execute('INSERT INTO t (v) VALUES (1), (2)');
      const readFirst = async () => (await db.start('SELECT v FROM t ORDER BY id')).reset();
      await db.exec('BEGIN');
      await readFirst();
      await node.client.execute('UPDATE t SET v = 20 WHERE id = 2');
      await db.exec('INSERT INTO other VALUES (1); COMMIT; BEGIN');
      await readFirst();
      await node.client.execute('UPDATE t SET v = 10 WHERE id = 1');
      await expect(db.exec('INSERT INTO other VALUES (2)')).rejects.toMatchObject({
        codeName: 'SQLITE_BUSY_SNAPSHOT',
      });
      // As in SQLite, it is still a reader of its snapshot. It does not hold the lock.
      await node.client.execute('INSERT INTO other VALUES (3)');
      expect(await db.all('SELECT v FROM t ORDER BY id')).toEqual([[1], [20]]);
      await db.exec('ROLLBACK');
      expect(await stored('SELECT v FROM other')).toEqual([1, 3]);
    });

    test('is replayed with the settings that each statement had', async () => {
      await db.exec(`
      BEGIN IMMEDIATE; INSERT INTO t (v) VALUES ('a'), ('A');
      PRAGMA case_sensitive_like = ON; DELETE FROM t WHERE v LIKE 'a'; PRAGMA case_sensitive_like = OFF`);
      file.loseLock();
      await node.client.execute('INSERT INTO other VALUES (1)');
      await db.exec('COMMIT');
      expect(await stored()).toEqual(['A']);
      expect(await db.all("SELECT 'a' LIKE 'A'")).toEqual([[1]]);
    });

    test('stays open if a deferred foreign key fails its commit', async () => {
      await db.exec('CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED)');
      const violation = { codeName: 'SQLITE_CONSTRAINT_FOREIGNKEY' };
      await expect(db.exec('INSERT INTO child VALUES (1)')).rejects.toMatchObject(violation);
      expect(db.connection.inTransaction).toBe(false);
      await db.exec('SAVEPOINT a; INSERT INTO child VALUES (1)');
      await expect(db.exec('RELEASE a')).rejects.toMatchObject(violation);
      await db.exec('INSERT INTO t VALUES (1, 1); RELEASE a');
      expect(await stored('SELECT id FROM child')).toEqual([1]);
    });

    test('is not applied if SQLite refuses its commit for old foreign key violations', async () => {
      await db.exec(`
      PRAGMA foreign_keys = OFF; CREATE TABLE child (id REFERENCES t DEFERRABLE INITIALLY DEFERRED);
      INSERT INTO t VALUES (1, 1); INSERT INTO child VALUES (1), (2), (2); PRAGMA foreign_keys = ON;
      BEGIN; UPDATE t SET id = 3; INSERT INTO t VALUES (2, 2)`);
      await expect(db.exec('COMMIT')).rejects.toThrow('FOREIGN KEY');
      await db.exec('ROLLBACK');
      expect(file.commits).toBe(3);
    });

    test.each([
      ['PRAGMA automatic_index = OFF; PRAGMA count_changes = ON', 'SELECT 1'],
      ['CREATE INDEX ka ON k (a); CREATE INDEX ja ON j (a); ANALYZE', 'ANALYZE'],
    ])('inserts the rows of a join in the order that it has seen: %s', async (setup, later) => {
      await db.exec(`
      CREATE TABLE k (a, b); CREATE TABLE j (a, b);
      INSERT INTO k VALUES (1, 2), (2, 1), (1, 1); INSERT INTO j VALUES (1, 9), (1, 3), (2, 2); ${setup}`);
      for (const table of ['k', 'j']) {
        await db.all('SELECT * FROM t');
        const [from, to] = table === 'k' ? [100, 200] : [300, 10_000];
        await node.client.execute(
          `INSERT INTO ${table} SELECT value, 0 FROM generate_series(${from}, ${to})`,
        );
        await node.client.run(later);
        await db.exec(
          'BEGIN; DELETE FROM t; INSERT INTO t (v) SELECT k.b || j.b FROM k, j WHERE k.a = j.a',
        );
        const seen = (await db.all('SELECT v FROM t ORDER BY id')).flat();
        await db.exec('COMMIT');
        expect(await stored()).toEqual(seen);
      }
    });

    test.each([
      ['a callback', () => db.all('SELECT see(v) FROM other')],
      ['a failed compilation', () => db.all('SELECT * FROM missing').catch(() => {})],
      ['a copy of the database', () => [...db.connection.serialize().chunks]],
    ])('conflicts if what %s has shown it has changed', async (_, look) => {
      define('see');
      await db.exec('INSERT INTO other VALUES (1); BEGIN IMMEDIATE');
      await look();
      await db.exec('UPDATE other SET v = 2');
      file.loseLock();
      await node.client.batch('UPDATE other SET v = v + 100; CREATE TABLE missing (v)');
      await expect(db.exec('COMMIT')).rejects.toMatchObject({ codeName: 'SQLITE_BUSY_SNAPSHOT' });
    });

    test('copies text that is not UTF-8 from a TEMP table', async () => {
      await db.exec(`
      CREATE TEMP TABLE copy (a, b); INSERT INTO copy VALUES (1, 'a'), (2, CAST(x'ff00fe' AS TEXT));
      INSERT INTO t SELECT * FROM copy`);
      expect(await stored('SELECT typeof(v) || hex(v) FROM t ORDER BY id')).toEqual([
        'text61',
        'textFF00FE',
      ]);
    });

    test('can rebuild a parent table under defer_foreign_keys', async () => {
      await db.exec(`
      CREATE TABLE child (id REFERENCES t); INSERT INTO t VALUES (1, 1); INSERT INTO child VALUES (1);
      BEGIN; PRAGMA defer_foreign_keys = ON;
      CREATE TABLE next (id INTEGER PRIMARY KEY, v, w); INSERT INTO next SELECT *, 2 FROM t;
      DROP TABLE t; ALTER TABLE next RENAME TO t;
      PRAGMA defer_foreign_keys = OFF; COMMIT`);
      expect(await stored('SELECT w FROM t JOIN child USING (id)')).toEqual([2]);
    });

    test('stores the counters that it has seen, whenever FTS5 flushes', async () => {
      await db.exec(`
      CREATE VIRTUAL TABLE words USING fts5 (text);
      BEGIN; INSERT INTO words VALUES ('x'); SAVEPOINT s; DELETE FROM t WHERE v = 5;
      INSERT INTO t (v) VALUES (-1), (changes()); COMMIT`);
      expect(await stored()).toEqual([-1, 0]);
    });

    test('is rolled back if its snapshot expires, and the connection recovers', async () => {
      await node.client.execute('INSERT INTO other VALUES (zeroblob(100000))');
      await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
      file.expire();
      await expect(db.all('SELECT * FROM other')).rejects.toMatchObject({
        codeName: 'SQLITE_ABORT',
        outcome: 'not-applied',
      });
      expect(db.connection.reportTransaction()).toBe(true);
      await db.exec('ROLLBACK');
      await db.exec('INSERT INTO t (v) SELECT length(v) FROM other');
      expect(await stored()).toEqual([100_000]);
    });

    describe('whose snapshot expires never continues outside the transaction', () => {
      const ABORTED = { codeName: 'SQLITE_ABORT_ROLLBACK', outcome: 'not-applied' };

      async function expectAborted() {
        for (const sql of ['INSERT INTO t (v) VALUES (2)', 'SELECT * FROM t', 'SAVEPOINT s'])
          await expect(db.all(sql)).rejects.toMatchObject(ABORTED);
        await db.exec('ROLLBACK; INSERT INTO t (v) VALUES (3)');
        expect(await stored()).toEqual([3]);
      }

      beforeEach(async () => {
        await node.client.execute('INSERT INTO other VALUES (1), (2), (zeroblob(100000))');
      });

      test('while its first statement is compiled', async () => {
        await db.exec('VACUUM; BEGIN');
        file.expire();
        await db.exec('INSERT INTO t (v) VALUES (1)');
        expect(await stored()).toEqual([]);
        await db.exec('COMMIT');
        expect(await stored()).toEqual([1]);
      });

      test('after an error that the program ignores', async () => {
        await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
        file.expire();
        await expect(db.all('SELECT * FROM other')).rejects.toThrow();
        await expectAborted();
      });

      test('after a statement that reports the error as a row', async () => {
        await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
        file.expire();
        await db.all('PRAGMA integrity_check').catch(() => {});
        await expectAborted();
      });

      test.each(['INSERT INTO t (v) VALUES (1)', 'ALTER TABLE t DROP COLUMN w'])(
        'under an open cursor, before %s',
        async (sql) => {
          await node.client.execute('ALTER TABLE t ADD COLUMN w');
          await db.exec('BEGIN');
          const cursor = (await db.connection.prepareAsync('SELECT * FROM other')).statement!;
          await cursor.startAsync([]);
          await node.client.execute('INSERT INTO other VALUES (4)');
          file.expire();
          await expect(db.all(sql)).rejects.toMatchObject(ABORTED);
          cursor.finalize();
          await expectAborted();
          expect(await stored('SELECT w FROM t')).toEqual([null]);
        },
      );

      test('while a statement is compiled again', async () => {
        await db.exec('CREATE VIRTUAL TABLE words USING fts5 (text); SELECT 1');
        const { statement } = await db.connection.prepareAsync("INSERT INTO words VALUES ('a')");
        await node.client.batch('CREATE TABLE extra (v)');
        await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
        file.expire();
        await expect(statement!.startAsync([])).rejects.toMatchObject({ codeName: 'SQLITE_ABORT' });
        statement!.finalize();
        expect(db.connection.isAborted).toBe(true);
        await expectAborted();
      });

      test('while it is serialized', async () => {
        await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
        file.expire();
        expect(() => db.connection.serialize()).toThrow();
        expect(db.connection.isAborted).toBe(true);
        await expectAborted();
      });

      test('but leaves nothing to end if its BEGIN fails', async () => {
        await db.all('SELECT * FROM t');
        const writer = openTestConnection(file);
        await writer.exec('INSERT INTO t (v) VALUES (9)');
        writer.connection.close();
        const lock = file.lock.bind(file);
        file.lock = function* (options) {
          const held = yield* lock(options);
          file.expire();
          file.lock = lock;
          return held;
        };
        await expect(db.exec('BEGIN IMMEDIATE')).rejects.toMatchObject({
          codeName: 'SQLITE_ABORT',
        });
        await db.exec('INSERT INTO t (v) VALUES (1)');
        expect(await stored()).toEqual([9, 1]);
      });

      test('and ends with the savepoint that opened it', async () => {
        await db.exec('SAVEPOINT s; SAVEPOINT s; INSERT INTO t (v) VALUES (1)');
        file.expire();
        await expect(db.all('SELECT * FROM other')).rejects.toThrow();
        await db.exec('ROLLBACK TO s; RELEASE s');
        await expect(db.exec('INSERT INTO t (v) VALUES (3)')).rejects.toMatchObject(ABORTED);
        await expect(db.exec('ROLLBACK TO S')).rejects.toThrow('no such savepoint');
        await db.exec('SAVEPOINT s; INSERT INTO t (v) VALUES (2); RELEASE s');
        expect(await stored()).toEqual([2]);
      });

      test('and its COMMIT fails', async () => {
        await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
        file.expire();
        await expect(db.all('SELECT * FROM other')).rejects.toThrow();
        await expect(db.exec('COMMIT')).rejects.toThrow('no transaction is active');
        expect(await db.all('SELECT * FROM t')).toEqual([]);
      });
    });

    test('stays open in a replay if an authorizer has since denied BEGIN', async () => {
      await db.exec('BEGIN');
      db.connection.setAuthorizer((action) => Number(action === ACTION.TRANSACTION));
      await node.client.execute('INSERT INTO other VALUES (4)');
      await db.exec('INSERT INTO t (v) VALUES (1); INSERT INTO t (v) VALUES (2)');
      expect(await stored()).toEqual([]);
      db.connection.setAuthorizer(null);
      await db.exec('COMMIT');
      expect(await stored()).toEqual([1, 2]);
    });

    test('with QUORLITE_BEGIN=immediate takes the lock before it reads', async () => {
      const locking = openTestConnection(file, { locksReads: true });
      await locking.exec('BEGIN; SELECT * FROM t');
      const competing = node.client.execute('INSERT INTO t (v) VALUES (2)');
      await locking.exec('INSERT INTO t (v) VALUES (1); COMMIT');
      await competing;
      expect(await stored()).toEqual([1, 2]);
    });
  });

  describe('a single write', () => {
    test('runs again after a conflict, and returns its final result', async () => {
      const others = [0, 1, 2].map(() => openTestConnection(new TestFile(node, { commitsPages })));
      const ids = await Promise.all(
        others.map(async (other, at) => {
          const own = [];
          for (let v = 10 * at; v < 10 * at + 10; v++)
            own.push(...(await other.all('INSERT INTO t (v) VALUES (?) RETURNING id', v)));
          expect(other.connection.local.totalChanges).toBe(10);
          return own.flat();
        }),
      );
      expect(await stored('SELECT id FROM t ORDER BY v')).toEqual(ids.flat());
    });

    test('never reports a row twice to an update hook', async () => {
      const rows: bigint[] = [];
      listenToUpdates(db.connection.local, (_action, _schema, _table, rowid) => rows.push(rowid));
      file.beforeCommit = async () => {
        file.beforeCommit = async () => {};
        file.loseLock();
        await node.client.execute('INSERT INTO t (v) VALUES (1)');
      };
      const insert = 'INSERT INTO t (v) VALUES (2)';
      await expect(db.exec(insert)).rejects.toMatchObject({ codeName: 'SQLITE_BUSY_SNAPSHOT' });
      expect([rows, await stored()]).toEqual([[1n], [1]]);
      await db.exec(insert);
      expect([rows, file.locks]).toEqual([[1n, 2n], 2]);
    });

    test('is not sent if it changes nothing', async () => {
      await db.exec('DELETE FROM t WHERE v; UPDATE t SET v = 1; CREATE TABLE IF NOT EXISTS t (v)');
      expect(file.commits).toBe(0);
    });

    test('keeps its rows under OR FAIL, but not if that leaves a foreign key violated', async () => {
      await expect(db.exec('INSERT OR FAIL INTO t (v) VALUES (1), (2), (1)')).rejects.toThrow(
        'UNIQUE',
      );
      await db.exec(`
      CREATE TABLE child (id REFERENCES t ON DELETE CASCADE); INSERT INTO child SELECT id FROM t;
      CREATE TRIGGER keep BEFORE DELETE ON child WHEN old.id = 2 BEGIN SELECT RAISE(FAIL, 'kept'); END`);
      await expect(db.exec('DELETE FROM t')).rejects.toThrow('FOREIGN KEY');
      expect(await stored()).toEqual([1, 2]);
    });

    test('counts its own rows, whatever FTS5 writes at the commit', async () => {
      const plain = openTestConnection(null);
      await plain.exec(SCHEMA);
      const seen = [];
      for (const { exec, all } of [db, plain]) {
        await exec(`
        CREATE VIRTUAL TABLE words USING fts5 (v);
        CREATE TRIGGER added AFTER INSERT ON t BEGIN INSERT INTO words VALUES (new.v); END;
        INSERT INTO t (v) VALUES ('a'), ('b'), ('c')`);
        seen.push(await all('SELECT changes(), last_insert_rowid()'));
      }
      expect(seen).toEqual([[[3, 3]], [[3, 3]]]);
    });

    test('lets an open cursor finish', async () => {
      await db.exec('INSERT INTO t (v) VALUES (1), (2), (3)');
      const cursor = await db.start('SELECT v FROM t');
      for (let row = cursor.next(false); row; row = cursor.next(false))
        await db.all('INSERT INTO other VALUES (?)', row[0]!);
      expect(await stored('SELECT v FROM other')).toEqual([1, 2, 3]);
    });

    test('sees a table that another client has just created', async () => {
      await db.all('SELECT * FROM t');
      await node.client.execute('CREATE TABLE recent (v)');
      await db.exec('BEGIN; INSERT INTO recent VALUES (1); COMMIT');
      expect(await stored('SELECT v FROM recent')).toEqual([1]);
    });

    test('binds what SQLite binds for NaN, a lone surrogate and a blob that changes later', async () => {
      const blob = Uint8Array.of(1);
      await db.exec('BEGIN');
      await db.all('INSERT INTO t (v) VALUES (?), (?), (?)', Number.NaN, 'a\ud800', blob);
      blob[0] = 2;
      await db.exec('COMMIT');
      expect(await stored()).toEqual([null, 'a\ufffd', Uint8Array.of(1)]);
    });

    test('waits for another connection of its thread, up to its busy timeout', async () => {
      const [patient, hasty] = [5000, 20].map((busyTimeoutMs) =>
        openTestConnection(file, { busyTimeoutMs }),
      );
      await db.exec('BEGIN; INSERT INTO t (v) VALUES (1)');
      const waiting = patient!.exec('INSERT INTO t (v) VALUES (2)');
      const busy = { codeName: 'SQLITE_BUSY' };
      await expect(hasty!.exec('INSERT INTO t (v) VALUES (3)')).rejects.toMatchObject(busy);
      expect(() => hasty!.connection.exec('BEGIN IMMEDIATE')).toThrow(
        expect.objectContaining(busy),
      );
      await db.exec('COMMIT');
      await waiting;
      expect(await stored()).toEqual([1, 2]);
    });

    test('fails on a read-only connection', async () => {
      const reader = openTestConnection(file, { readOnly: true });
      await reader.exec('CREATE TABLE IF NOT EXISTS t (v); CREATE TEMP TABLE own AS SELECT 1');
      for (const sql of [
        'DELETE FROM t',
        'PRAGMA user_version = 1',
        'VACUUM',
        'CREATE TABLE u (v)',
      ])
        await expect(reader.exec(sql)).rejects.toMatchObject({ codeName: 'SQLITE_READONLY' });
      expect(file.commits).toBe(0);
    });

    test('fails on a read-only connection to an empty database', async () => {
      const empty = await startNode({ storage: 'memory', listen: false, log: 'error' });
      onTestFinished(() => empty.shutdown());
      const reader = openTestConnection(new TestFile(empty, { commitsPages }), { readOnly: true });
      expect(await reader.all('SELECT * FROM sqlite_schema')).toEqual([]);
      await expect(reader.exec('CREATE TABLE t (v)')).rejects.toMatchObject({
        codeName: 'SQLITE_READONLY',
      });
    });

    test('may drop a column, and edit the schema table', async () => {
      await db.exec(`
      CREATE TABLE wide (a NOT NULL, b); ALTER TABLE wide DROP COLUMN b;
      BEGIN; PRAGMA writable_schema = ON;
      UPDATE sqlite_master SET sql = replace(sql, 'NOT NULL', 'DEFAULT 7') WHERE name = 'wide';
      PRAGMA writable_schema = RESET; INSERT INTO wide DEFAULT VALUES; COMMIT;
      INSERT INTO wide VALUES (NULL)`);
      expect(await stored('SELECT * FROM wide')).toEqual([7, null]);
    });
  });

  describe('a write under an open cursor', () => {
    const OUTDATED = { codeName: 'SQLITE_BUSY_SNAPSHOT' };

    beforeEach(() => db.exec('INSERT INTO t (v) VALUES (100), (200), (300)'));

    test.each([
      'INSERT INTO other VALUES (1)',
      'BEGIN; INSERT INTO other VALUES (1); COMMIT',
      'BEGIN IMMEDIATE; INSERT INTO other VALUES (1); COMMIT',
    ])("fails after another connection's commit, until the cursor closes: %s", async (write) => {
      // Only the second cursor has been read into memory by an earlier write.
      for (const ownWrites of [0, 2]) {
        const cursor = await db.start('SELECT v FROM t');
        cursor.next(false);
        for (let left = ownWrites; left > 0; left--) await db.exec(write);
        await node.client.execute('UPDATE t SET v = v + 1');
        for (const _ of ['first', 'retry']) {
          await expect(db.exec(write)).rejects.toMatchObject(OUTDATED);
          if (db.connection.inTransaction) await db.exec('ROLLBACK');
        }
        cursor.reset();
        await db.exec(write);
      }
      expect(await stored('SELECT count(*) FROM other')).toEqual([4]);
    });

    test('fails if the cursor has outlived its transaction', async () => {
      await db.exec('BEGIN');
      const cursor = await db.start('SELECT v FROM t');
      await db.exec('COMMIT');
      await node.client.execute('UPDATE t SET v = v + 1');
      await expect(db.exec('DELETE FROM t')).rejects.toMatchObject(OUTDATED);
      while (cursor.next(false));
      await db.exec('DELETE FROM t');
    });

    test('is not committed after the lock was lost to a writer', async () => {
      await db.start('SELECT v FROM t');
      await db.exec('BEGIN IMMEDIATE; INSERT INTO other VALUES (1)');
      file.loseLock();
      await node.client.execute('UPDATE t SET v = v + 1');
      await expect(db.exec('COMMIT')).rejects.toMatchObject(OUTDATED);
    });
  });

  describe('an exclusive lock', () => {
    const LOST = { codeName: 'SQLITE_IOERR', outcome: 'not-applied' };
    const isLocked = () =>
      node.client.execute('INSERT INTO other VALUES (1)', [], { timeoutMs: 200 }).then(
        () => false,
        ({ code }) => code === 'TIMEOUT',
      );

    test.each(['', 'INSERT INTO t (v) VALUES (1)'])(
      'must last until the commit: %s',
      async (sql) => {
        await db.exec(`BEGIN EXCLUSIVE; ${sql}`);
        file.loseLock();
        await expect(db.exec('COMMIT')).rejects.toMatchObject(LOST);
        expect([db.connection.inTransaction, await stored()]).toEqual([false, []]);
        await db.exec(`BEGIN EXCLUSIVE; ${sql}; COMMIT`);
      },
    );

    test('is kept by locking_mode from the first write, until the mode is normal', async () => {
      await db.exec(`
      PRAGMA locking_mode = EXCLUSIVE; INSERT INTO t (v) VALUES (1);
      BEGIN; INSERT INTO t (v) VALUES (2); ROLLBACK; BEGIN; INSERT INTO t (v) VALUES (3); COMMIT; VACUUM`);
      expect([file.locks, await isLocked()]).toEqual([1, true]);
      file.loseLock();
      for (let attempt = 0; attempt < 2; attempt++)
        await expect(db.exec('INSERT INTO t (v) VALUES (4)')).rejects.toMatchObject(LOST);
      await db.exec('PRAGMA locking_mode = NORMAL; INSERT INTO t (v) VALUES (5)');
      await node.client.execute('INSERT INTO t (v) VALUES (6)');
      expect(await stored()).toEqual([1, 3, 5, 6]);
    });
  });

  test.each(seeds(1))(
    'random statements have the effects of plain SQLite while locks are lost, seed %i',
    async (seed) => {
      const { random } = createVirtualWorld(`drivers ${seed}`);
      const plain = openTestConnection(null);
      const more = `
      CREATE TABLE child (id REFERENCES t ON DELETE CASCADE); CREATE TABLE noise (v);
      CREATE VIRTUAL TABLE words USING fts5 (text)`;
      await plain.exec(`${SCHEMA}; ${more}`);
      await db.exec(more);
      async function outcome({ all, connection }: typeof db, sql: string) {
        const result = await all(sql).catch((error) => `${error.codeName} ${error.message}`);
        return [sql, result, connection.inTransaction];
      }
      const trace = [];
      for (let count = 0; count < 400; count++) {
        const template = STATEMENTS[random.below(STATEMENTS.length)]!;
        // The internal writes of FTS5 and VACUUM change SQLite's counters.
        if ((seed % 2 ? /words|VACUUM/ : /changes|rowid\(/).test(template)) continue;
        const sql = template.replaceAll('#', () => `${random.below(12)}`);
        trace.push(sql);
        expect(await outcome(db, sql), trace.slice(-20).join('; ')).toEqual(
          await outcome(plain, sql),
        );
        if (random.below(5) > 0) continue;
        trace.push('-- lock lost');
        file.loseLock();
        await node.client.execute('INSERT INTO noise VALUES (1)');
      }
      expect(await outcome(db, 'ROLLBACK')).toEqual(await outcome(plain, 'ROLLBACK'));
      for (const table of [
        't',
        'child',
        'other',
        'words',
        'sqlite_sequence',
        'pragma_user_version',
      ]) {
        const sql = `SELECT * FROM main.${table}`;
        expect((await node.client.queryRaw(sql)).rows).toEqual(await plain.all(sql));
      }
    },
  );
});
