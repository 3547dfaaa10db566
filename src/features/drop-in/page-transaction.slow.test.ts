/** Commits of pages against a node: what a connection can commit, and the features that must see its writes. */
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { openTestConnection, TestFile } from '../../../test/support/driver-files.ts';
import { scratch } from '../../../test/support/exports.ts';
import { startNode } from '../../runtime/node/start-node.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import { loadExtension } from './engine/extensions.ts';
import { defineFunction, type Scalar } from './engine/functions.ts';
import { ChangesetApplier, LocalSession } from './engine/sessions.ts';

const OUTDATED = { codeName: 'SQLITE_BUSY_SNAPSHOT' };
/** About 600 kB, which takes a dozen parts with the smallest `entryBytes`. */
const FILL = 'INSERT INTO t (v) SELECT randomblob(3000) FROM generate_series(1, 150)';

let node: RunningNode;
let file: TestFile;
let db: ReturnType<typeof openTestConnection>;

beforeEach(async () => {
  node = await startNode({ storage: 'memory', listen: false, log: 'error' });
  await node.client.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE TABLE other (v)');
  file = new TestFile(node);
  db = openTestConnection(file);
});

afterEach(async () => {
  db.connection.close();
  await node.shutdown();
  expect(file.retained).toBe(0);
});

function stored(sql = 'SELECT v FROM t ORDER BY id', database = 'main') {
  return node.client.database(database).queryColumn(sql);
}

function define(name: string, scalar: Scalar) {
  const flags = { deterministic: true, directOnly: false, bigints: false };
  defineFunction(db.connection.local, { name, argumentCount: -1, ...flags }, scalar);
}

async function newFile(name: string) {
  await node.client.databases.create(name);
  return new TestFile(node, { name });
}

describe('a connection commits', () => {
  test("the results of the application's functions, also in triggers and indexes", async () => {
    define('twice', ([value]) => 2 * Number(value));
    await db.exec(`
      CREATE INDEX doubled ON t (twice(v));
      CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO other VALUES (twice(new.v)); END;
      INSERT INTO t (v) VALUES (twice(2))`);
    expect([await stored(), await stored('SELECT v FROM other')]).toEqual([[4], [8]]);
    // Replicas lack the function, so only the table that needs it is closed to ordinary clients.
    await expect(node.client.execute('DELETE FROM t WHERE id = 1')).rejects.toThrow('twice');
    await node.client.execute('INSERT INTO other VALUES (1)');
  });

  test('what TEMP triggers, memory databases and an authorizer have made of a statement', async () => {
    await db.exec(`
      ATTACH ':memory:' AS m; CREATE TABLE m.source AS SELECT 1 AS v, 2 AS hidden;
      CREATE TEMP TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO other VALUES (new.v); END`);
    db.connection.setAuthorizer((_action, _table, column) => (column === 'hidden' ? 2 : 0));
    await db.exec('INSERT INTO t (v) SELECT v FROM source UNION ALL SELECT hidden FROM source');
    expect(await stored('SELECT v FROM other')).toEqual([1, null]);
  });

  test('a write from inside a function', async () => {
    define('note', () => {
      db.connection.exec("INSERT INTO other VALUES ('called')");
      return 1;
    });
    await db.exec('INSERT INTO t (v) VALUES (note())');
    expect(await stored('SELECT v FROM other')).toEqual(['called']);
  });

  test('tables and views that the replicas cannot use, which fail only their own statements', async () => {
    loadExtension(db.connection.local, 'vec0');
    const terms = Array.from({ length: 400 }, (_, at) => `SELECT ${at}`).join(' UNION ALL ');
    await db.exec(`
      CREATE VIRTUAL TABLE words USING fts4 (body); INSERT INTO words VALUES ('one'), ('two');
      CREATE VIRTUAL TABLE points USING vec0 (place float[2]); INSERT INTO points (place) VALUES ('[1, 2]');
      CREATE VIEW many AS ${terms}; CREATE VIEW deep AS SELECT ${'1 + '.repeat(900)} 1;
      INSERT INTO t (v) SELECT count(*) FROM many; SELECT optimize(words) FROM words LIMIT 1`);
    await expect(stored('SELECT * FROM words')).rejects.toThrow('fts4');
    await node.client.execute('INSERT INTO t (v) VALUES (1)');
    await node.client.databases.fork('main', 'copy');
    const copy = openTestConnection(new TestFile(node, { name: 'copy' }));
    expect(await copy.all("SELECT docid FROM words WHERE body MATCH 'two'")).toEqual([[2]]);
    expect(await stored()).toEqual([400, 1]);
  });

  test("generated columns that nest too deeply for the replicas' stack", async () => {
    const columns = Array.from(
      { length: 60 },
      (_, at) => `c${at + 1} AS (c${at}${' AND c0'.repeat(200)})`,
    );
    await db.exec(`
      CREATE TABLE deep (c0); PRAGMA writable_schema = ON;
      UPDATE sqlite_schema SET sql = 'CREATE TABLE deep (c0, ${columns})' WHERE name = 'deep'`);
    const copy = node.client.execute('INSERT INTO other SELECT c60 FROM deep');
    await expect(copy).rejects.toMatchObject({ code: 'SQL_NOT_ALLOWED' });
    await node.client.execute('INSERT INTO other VALUES (1)');
  });

  test('auto_vacuum and VACUUM, which shrink the database', async () => {
    await db.exec(`PRAGMA auto_vacuum = INCREMENTAL; VACUUM; ${FILL}; DELETE FROM t`);
    expect((await stored('PRAGMA page_count'))[0]).toBeGreaterThan(150);
    await db.exec('PRAGMA incremental_vacuum');
    expect(await stored('PRAGMA page_count')).toEqual([4]);
    await node.client.execute(FILL);
    expect(await db.all('PRAGMA integrity_check')).toEqual([['ok']]);
  });

  test('only the bytes that have changed', async () => {
    await db.exec(FILL);
    file.sentBytes = 0;
    await db.exec("UPDATE t SET v = CAST(x'00' || substr(v, 2) AS BLOB) WHERE id = 7");
    expect(file.sentBytes).toBeLessThan(200);
  });

  test('a changeset', async () => {
    const { connection: source, exec } = openTestConnection(null);
    await exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
    const session = new LocalSession(source.local, 'main', undefined);
    await exec('INSERT INTO t VALUES (1, 2)');
    await db.exec('BEGIN IMMEDIATE');
    const handlers = { filter: () => true, onConflict: () => 2 };
    db.connection.writeDirectly(() =>
      new ChangesetApplier(db.connection.local).apply(session.changes('changeset'), handlers),
    );
    await db.exec('COMMIT');
    expect(await stored()).toEqual([2]);
  });
});

describe("SQLite's own rollback ends the transaction", () => {
  async function expectEnded() {
    await expect(db.exec('COMMIT')).rejects.toThrow('no transaction is active');
    await db.exec('INSERT INTO t (v) VALUES (3)');
    expect(await stored()).toEqual([3]);
  }

  test('in a function of a read, whose later writes fail', async () => {
    const codes: string[] = [];
    define('writes', () => {
      for (const v of [1, 2]) {
        try {
          db.connection.exec(`INSERT OR ROLLBACK INTO t (id, v) VALUES (${v}, ${v})`);
        } catch (error) {
          codes.push((error as { codeName: string }).codeName);
        }
      }
      return 0;
    });
    await db.exec('BEGIN; INSERT INTO t (id, v) VALUES (1, 1)');
    await db.all('SELECT writes()').catch(() => {});
    expect(codes).toEqual(['SQLITE_CONSTRAINT_PRIMARYKEY', 'SQLITE_ABORT_ROLLBACK']);
    await expectEnded();
  });

  test('in a function of a single write, which then fails', async () => {
    define('writes', () => {
      expect(() => db.connection.exec('INSERT INTO t (v) VALUES (zeroblob(3e9))')).toThrow('big');
      return 0;
    });
    await expect(db.all('INSERT INTO t (v) VALUES (1) RETURNING writes()')).rejects.toMatchObject({
      codeName: 'SQLITE_ABORT_ROLLBACK',
    });
    await expectEnded();
  });

  test('in a direct write', async () => {
    const { local } = db.connection;
    await db.exec('BEGIN; INSERT INTO t (id, v) VALUES (1, 1)');
    const write = () => local.rows('INSERT OR ROLLBACK INTO t (id, v) VALUES (1, 1)');
    expect(() => db.connection.writeDirectly(write)).toThrow('UNIQUE');
    await expectEnded();
  });
});

describe('a commit that the cluster refuses', () => {
  test('takes back its changes to TEMP tables, and a replay makes them once', async () => {
    await db.exec('CREATE TEMP TABLE own (v)');
    const write = 'BEGIN IMMEDIATE; INSERT INTO own VALUES (1); INSERT INTO t (v) VALUES (1)';
    for (const table of ['t', 'other']) {
      await db.exec(write);
      file.loseLock();
      await node.client.execute(`INSERT INTO ${table} (v) VALUES (0)`);
      const committing = db.exec('COMMIT');
      await (table === 't' ? expect(committing).rejects.toMatchObject(OUTDATED) : committing);
    }
    expect([await db.all('SELECT v FROM own'), await stored()]).toEqual([[[1]], [0, 1]]);
  });

  test('does not call the application a second time', async () => {
    let calls = 0;
    define('next', () => ++calls);
    file.beforeCommit = async () => {
      file.loseLock();
      await node.client.execute('INSERT INTO other VALUES (1)');
    };
    const write = 'INSERT INTO t (v) VALUES (next())';
    await expect(db.exec(write)).rejects.toMatchObject(OUTDATED);
    await expect(db.exec(`BEGIN; ${write}; COMMIT`)).rejects.toMatchObject(OUTDATED);
    expect([calls, await stored()]).toEqual([2, []]);
    // The application's error handler may roll back, as it must after a busy COMMIT of SQLite.
    await db.exec('ROLLBACK');
    await expect(db.exec('ROLLBACK')).rejects.toThrow('no transaction is active');
  });

  test('after a long transaction is busy, although its second attempt had an exclusive lock', async () => {
    await db.exec('BEGIN IMMEDIATE; UPDATE t SET v = 1 WHERE 0; INSERT INTO t (v) VALUES (1)');
    const clock = vi.spyOn(db.connection.local.linked.host, 'monotonicMs');
    onTestFinished(() => clock.mockRestore());
    clock.mockReturnValue(performance.now() + 60_000);
    file.beforeCommit = async () => {
      file.loseLock();
      await node.client.execute('INSERT INTO other VALUES (1)');
    };
    const message = expect.stringContaining('the write lock was lost');
    await expect(db.exec('COMMIT')).rejects.toMatchObject({ ...OUTDATED, message });
    expect([file.commits, await stored()]).toEqual([2, []]);
  });

  test('because the database is full leaves the connection usable', async () => {
    await node.client.settings.set({ maxPageCount: 64 });
    await expect(db.exec(FILL)).rejects.toMatchObject({ codeName: 'SQLITE_FULL' });
    await db.exec('INSERT INTO t (v) VALUES (1)');
    expect([await db.all('SELECT v FROM t'), await stored()]).toEqual([[[1]], [1]]);
  });
});

describe('a commit in several parts', () => {
  beforeEach(() => node.client.settings.set({ entryBytes: 65_536 }));

  test.each([
    ['grows', 'main', '', FILL],
    ['fills an empty database', 'empty', '', `CREATE TABLE t (id INTEGER PRIMARY KEY, v); ${FILL}`],
    ['changes every row', 'main', FILL, 'UPDATE t SET v = randomblob(3000)'],
    [
      'shrinks',
      'main',
      `PRAGMA auto_vacuum = FULL; VACUUM; ${FILL}`,
      'DELETE FROM t WHERE id < 70',
    ],
  ])('is invisible until its last part: %s', async (_, name, setup, write) => {
    const target = name === 'main' ? file : await newFile(name);
    const writer = openTestConnection(target);
    const reader = openTestConnection(new TestFile(node, { name }));
    await writer.exec(setup);
    const look = async () => [
      await stored('PRAGMA integrity_check', name),
      await reader.all('PRAGMA page_count'),
      [...reader.connection.serialize().chunks].length,
    ];
    await reader.exec('BEGIN');
    const before = await look();
    await reader.exec('COMMIT');
    target.commits = 0;
    target.beforeCommit = async () => {
      await reader.exec('BEGIN');
      expect(await look()).toEqual(before);
      await reader.exec('COMMIT');
    };
    await writer.exec(`BEGIN; ${write}`);
    const seen = await writer.all('SELECT hex(v) FROM t');
    await writer.exec('COMMIT');
    expect(target.commits).toBeGreaterThan(3);
    expect(await stored('SELECT hex(v) FROM t', name)).toEqual(seen.flat());
    expect(await stored('PRAGMA integrity_check', name)).toEqual(['ok']);
  });

  test('keeps other writers waiting, and starts again if one gets through', async () => {
    let waiting: Promise<unknown> | undefined;
    file.beforeCommit = async () => {
      if (file.commits === 3) file.loseLock();
      if (file.commits === 3)
        await node.client.execute('INSERT INTO other VALUES (zeroblob(9000))');
      if (file.commits === 6) waiting = node.client.execute('INSERT INTO t (v) VALUES (1)');
    };
    await db.exec(FILL);
    await waiting;
    expect(await stored('SELECT id FROM t WHERE v = 1')).toEqual([151]);
    expect(await stored('PRAGMA integrity_check')).toEqual(['ok']);
  });

  test('leaves nothing in a fork or an export if it is abandoned', async () => {
    file.beforeCommit = async () => {
      if (file.commits === 4) throw new Error('the process has died');
    };
    await expect(db.exec(FILL)).rejects.toThrow('died');
    expect((await node.client.databases.fork('main', 'copy')).bytes).toBe(3 * 4096);
    let exported = 0;
    for await (const chunk of node.client.export()) exported += chunk.length;
    expect(exported).toBe(3 * 4096);
  });
});

describe('other features see a commit', () => {
  test("an ordinary client's writer does not overwrite it", async () => {
    for (let round = 0; round < 3; round++) {
      await node.client.execute('INSERT INTO t (v) VALUES (1)');
      await db.exec('INSERT INTO t (v) VALUES (2)');
    }
    expect(await stored()).toEqual([1, 2, 1, 2, 1, 2]);
  });

  test.each([
    ['a trigger', 'other', 'INSERT INTO t (v) VALUES (1)'],
    ['a cascade that was compiled without foreign keys', 'child', 'DELETE FROM t'],
    ['a virtual table', 'words_content', "INSERT INTO words VALUES ('a')"],
    ['a shadow table', 'words', 'DELETE FROM words_docsize'],
  ])('a guard conflicts with a write through %s', async (_, table, sql) => {
    await db.exec(`
      CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO other VALUES (1); END;
      CREATE TABLE child (id REFERENCES t ON DELETE CASCADE); CREATE TABLE unrelated (v);
      CREATE VIRTUAL TABLE words USING fts5 (body); INSERT INTO words VALUES ('x');
      INSERT INTO t VALUES (1, 1); INSERT INTO child VALUES (1); PRAGMA foreign_keys = OFF`);
    const statement = (await db.connection.prepareAsync(sql)).statement!;
    await db.exec('PRAGMA foreign_keys = ON');
    const { index } = await node.client.queryRaw('SELECT 1');
    await statement.startAsync([]);
    const guarded = (name: string) =>
      node.client.txn([{ sql: 'SELECT 1' }], { guard: { index, tables: [name] } });
    await expect(guarded(table)).rejects.toMatchObject({ code: 'CONFLICT' });
    await guarded('unrelated');
  });

  test('the log has a sample of its statements', async () => {
    await db.exec('BEGIN');
    for (let v = 0; v < 50; v++) await db.exec(`INSERT INTO t (v) VALUES (${v})`);
    await db.exec('DROP TABLE other; COMMIT');
    const { entries } = node.service.log!({ limit: 3 });
    const sql = JSON.stringify(entries.flatMap(({ commands }) => commands));
    expect(sql).toContain('DROP TABLE other');
    expect(sql).not.toContain('(49)');
  });
});

describe('the change feed', () => {
  /** The changes that the statements cause through a driver, and through an ordinary client. */
  async function changesOf(write: () => Promise<unknown>, database = 'main') {
    const client = node.client.database(database);
    const { index: after } = await client.queryRaw('SELECT 1');
    await write();
    const end = await client.execute("INSERT INTO other VALUES ('end')");
    const changes = [];
    for await (const event of client.changes({ after })) {
      if (event.index === end.index) break;
      changes.push(...event.changes);
    }
    return changes;
  }

  const turnOn = () => node.client.settings.set({ changeMs: 60_000 });

  test('has the events of an ordinary client', async () => {
    const script = `
      INSERT INTO t VALUES (1, 1.0), (2, x'00'), (9007199254740993, 'é'); UPDATE t SET id = 3 WHERE id = 1;
      CREATE TABLE copy AS SELECT * FROM t; ALTER TABLE copy ADD COLUMN w DEFAULT 5; REPLACE INTO t VALUES (2, NULL);
      CREATE VIRTUAL TABLE words USING fts5 (body); INSERT INTO words VALUES ('a');
      DELETE FROM copy; ALTER TABLE copy RENAME TO renamed; DROP TABLE renamed`;
    await node.client.databases.fork('main', 'twin');
    await turnOn();
    const expected = await changesOf(() => node.client.database('twin').batch(script), 'twin');
    expect(await changesOf(() => db.exec(`BEGIN; ${script}; COMMIT`))).toEqual(expected);
  });

  test('omits rows that were rolled back, or belong to TEMP or shadow tables', async () => {
    await turnOn();
    const changes = await changesOf(async () => {
      await db.exec(`
        CREATE TEMP TABLE other (v); CREATE VIRTUAL TABLE words USING fts4 (body);
        BEGIN; INSERT INTO other VALUES (1); INSERT INTO words VALUES ('a');
        SAVEPOINT s; INSERT INTO t VALUES (1, 1); ROLLBACK TO s; INSERT INTO t VALUES (2, 2)`);
      await expect(db.exec('INSERT INTO t VALUES (3, 3), (2, 2)')).rejects.toThrow('UNIQUE');
      await expect(db.exec('INSERT OR FAIL INTO t VALUES (4, 4), (2, 2)')).rejects.toThrow(
        'UNIQUE',
      );
      await db.exec('COMMIT');
    });
    expect(changes).toMatchObject([{ key: { id: 2 } }, { key: { id: 4 } }]);
  });

  test('resets the written tables if it was turned on during the transaction', async () => {
    const changes = await changesOf(async () => {
      await db.exec('BEGIN; INSERT INTO t VALUES (1, 1)');
      await turnOn();
      await db.exec('COMMIT');
    }).catch(async () => {
      for await (const { changes } of node.client.changes({ after: 0 })) return changes;
    });
    expect(changes).toEqual([{ op: 'reset', table: 't' }]);
  });

  test('resets the written tables while a session has the hook', async () => {
    await turnOn();
    await db.exec('INSERT INTO t VALUES (1, 1)');
    const session = new LocalSession(db.connection.local, 'main', undefined);
    const write = () => db.exec('UPDATE t SET v = v + 1');
    expect(await changesOf(write)).toEqual([{ op: 'reset', table: 't' }]);
    session.close();
    expect(await changesOf(write)).toMatchObject([{ op: 'update', after: { v: 3 } }]);
  });
});

test('a connection reports its writes and commits as work, but not the time between them', async () => {
  let isWorking = false;
  const seen: boolean[] = [];
  Object.assign(file, { setWorking: (value: boolean) => (isWorking = value) });
  define('look', () => seen.push(isWorking));
  file.beforeCommit = async () => void seen.push(isWorking);
  for (const sql of ['BEGIN; INSERT INTO t (v) VALUES (look())', 'COMMIT']) {
    await db.exec(sql);
    seen.push(isWorking);
  }
  expect(seen).toEqual([true, false, true, false]);
});

test('a cursor continues across its own commits, and sees them', async () => {
  await db.exec('INSERT INTO t (v) VALUES (1), (2)');
  const cursor = await db.start('SELECT v FROM t');
  cursor.next(false);
  await db.exec('UPDATE t SET v = 20 WHERE id = 2');
  expect([cursor.next(false), cursor.next(false)]).toEqual([[20], undefined]);
});

describe.each(['file', 'memory'])('ATTACH on a %s connection', (storage) => {
  let files: Record<string, TestFile>;
  let both: typeof db;

  beforeEach(async () => {
    files = { 'a.db': await newFile('a'), 'b.db': await newFile('b') };
    both = openTestConnection(storage === 'file' ? file : null, { attachable: files });
    await both.exec(`
      ATTACH 'a.db' AS a; ATTACH 'b' || '.db' AS "B b"; PRAGMA journal_mode = OFF; PRAGMA locking_mode = NORMAL;
      CREATE TABLE a.left (v); CREATE TABLE "B b".right (v)`);
  });

  afterEach(() => both.connection.close());

  test('reads and writes several databases', async () => {
    await node.client.database('a').execute('INSERT INTO left VALUES (1)');
    await both.exec('INSERT INTO right SELECT v + 1 FROM left');
    await both.exec('BEGIN; DELETE FROM left; DELETE FROM right; ROLLBACK');
    await both.exec('BEGIN; UPDATE left SET v = v * 10; UPDATE right SET v = v * 10; COMMIT');
    await both.exec('PRAGMA a.user_version = 3; VACUUM "B b"; DETACH a');
    expect(await stored('SELECT v FROM left', 'a')).toEqual([10]);
    expect(await stored('PRAGMA user_version', 'a')).toEqual([3]);
    expect(await stored('SELECT v FROM right', 'b')).toEqual([20]);
    expect(files['a.db']!.retained).toBe(0);
  });

  test('locks only the databases that it writes, and replays after a lost lock', async () => {
    await both.exec('BEGIN; INSERT INTO left VALUES (1)');
    await node.client.database('b').execute('PRAGMA user_version = 1');
    await both.exec('INSERT INTO right VALUES (2)');
    files['a.db']!.loseLock();
    await node.client.database('a').execute('PRAGMA user_version = 1');
    await both.exec('COMMIT');
    expect(await both.all('SELECT * FROM left, right')).toEqual([[1, 2]]);
  });

  test('says so if only the first database was committed', async () => {
    await both.exec('BEGIN; INSERT INTO left VALUES (1); INSERT INTO right VALUES (1)');
    files['b.db']!.loseLock();
    await node.client.database('b').execute('INSERT INTO right VALUES (2)');
    await expect(both.exec('COMMIT')).rejects.toThrow('a was committed');
    expect(await both.all('SELECT * FROM left, right')).toEqual([[1, 2]]);
  });
});

describe('a commit to several databases', () => {
  const MOVE = 'INSERT INTO a.moved SELECT v FROM t; DELETE FROM t';
  const BOTH_ATTACHED = 'INSERT INTO a.moved VALUES (1); INSERT INTO b.moved VALUES (1)';
  const REFUSED = {
    codeName: 'SQLITE_AUTH',
    message: expect.stringMatching(/nothing was applied.*separate transaction.*journal_mode = WAL/),
  };

  beforeEach(async () => {
    const attachable = { 'a.db': await newFile('a'), 'b.db': await newFile('b') };
    db.connection.close();
    db = openTestConnection(file, { attachable });
    await db.exec(`
      ATTACH 'a.db' AS a; ATTACH 'b.db' AS b;
      CREATE TABLE a.moved (v UNIQUE); CREATE TABLE b.moved (v); INSERT INTO t (v) VALUES (1)`);
  });

  test.for([
    `BEGIN; ${MOVE}; COMMIT`,
    `SAVEPOINT s; ${MOVE}; RELEASE s`,
    `PRAGMA journal_mode = TRUNCATE; BEGIN IMMEDIATE; ${MOVE}; COMMIT`,
    `PRAGMA main.journal_mode = WAL; BEGIN; ${BOTH_ATTACHED}; COMMIT`,
    'BEGIN; DELETE FROM t; PRAGMA a.user_version = 1; COMMIT',
    'CREATE TEMP TRIGGER moves AFTER DELETE ON t BEGIN INSERT INTO moved VALUES (old.v); END; DELETE FROM t',
  ])('is refused where SQLite is atomic: %s', async (sql) => {
    await expect(db.exec(sql)).rejects.toMatchObject(REFUSED);
    expect(db.connection.inTransaction).toBe(false);
    expect([await stored(), await stored('SELECT v FROM moved', 'a')]).toEqual([[1], []]);
    await db.exec(`DROP TRIGGER IF EXISTS moves; ${MOVE}`);
    expect([await stored(), await stored('SELECT v FROM moved', 'a')]).toEqual([[], [1]]);
  });

  test.for([
    'journal_mode = WAL',
    'journal_mode = MEMORY',
    'journal_mode = OFF',
    'main.journal_mode = WAL; PRAGMA b.synchronous = OFF',
  ])('is applied after PRAGMA %s', async (pragma) => {
    await db.exec(`PRAGMA ${pragma}; BEGIN; ${BOTH_ATTACHED}; DELETE FROM t; COMMIT`);
    expect([await stored(), await stored('SELECT v FROM moved', 'b')]).toEqual([[], [1]]);
  });

  test.for([
    'SELECT * FROM a.moved',
    'DELETE FROM a.moved WHERE v = 7; CREATE TABLE IF NOT EXISTS a.moved (v)',
    'SAVEPOINT s; INSERT INTO a.moved VALUES (1); ROLLBACK TO s',
    'CREATE TEMP TABLE x (v); CREATE TABLE m.x AS SELECT * FROM a.moved',
    'ANALYZE; REINDEX',
  ])('is applied if the data of only one changes: %s', async (sql) => {
    await db.exec(`ATTACH ':memory:' AS m; BEGIN IMMEDIATE; ${sql}; DELETE FROM t; COMMIT`);
    expect(await stored()).toEqual([]);
  });
});

test('VACUUM INTO writes a file without free pages, and PRAGMA tables have rows', async () => {
  const path = scratch()('copy.db');
  await db.exec(`${FILL}; DELETE FROM t; PRAGMA journal_mode = WAL`);
  await db.all('VACUUM INTO ?', path);
  await expect(db.all('VACUUM INTO ?', path)).rejects.toThrow('already exists');
  expect(readFileSync(path).length).toBe(3 * 4096);
  const tables = 'pragma_journal_mode, pragma_encoding, pragma_database_list';
  expect(await db.all(`SELECT journal_mode, encoding, name FROM ${tables} LIMIT 1`)).toEqual([
    ['wal', 'UTF-8', 'main'],
  ]);
});
