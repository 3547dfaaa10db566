/** Indexes that a driver's connection evaluates differently from the nodes stay intact under writes from any client. */

import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { openTestConnection, TestFile } from '../../../test/support/driver-files.ts';
import { rowsOf } from '../../../test/support/entries.ts';
import { replayAtLevel } from '../../../test/support/old-log.ts';
import { Site } from '../../../test/support/restores.ts';
import { startNode } from '../../runtime/node/start-node.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import { MARKS_TABLE } from '../../wire/index-marks.ts';
import { defineFunction } from './engine/functions.ts';

type Connection = ReturnType<typeof openTestConnection>;

const REFUSED = { code: 'SQL_NOT_ALLOWED', message: expect.stringContaining('depends on') };
const TABLES = 'CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE TABLE other (v)';
const INDEX = 'CREATE INDEX i ON t (lower(v))';
const INSERT = "INSERT INTO t (v) VALUES ('Ä')";

let node: RunningNode;
let app: Connection;
const opened: Connection[] = [];

function connect(commitsPages = true): Connection {
  opened.push(openTestConnection(new TestFile(node, { commitsPages })));
  return opened.at(-1)!;
}

function replace(name: string, argumentCount = 1) {
  const signature = { name, argumentCount, deterministic: true, directOnly: false, bigints: false };
  defineFunction(app.connection.local, signature, (args) => args.join().toLowerCase());
}

async function start() {
  node = await startNode({ storage: 'memory', log: 'error' });
  await node.client.batch(TABLES);
  app = connect();
  replace('lower');
}

async function stop() {
  for (const { connection } of opened.splice(0)) connection.close();
  await node.shutdown();
}

async function expectIntact() {
  expect(await app.all('PRAGMA integrity_check')).toEqual([['ok']]);
}

beforeEach(start);
afterEach(stop);

test.each([
  INDEX,
  `CREATE INDEX i ON t (v) WHERE "LOWER" /* quoted */ (v) = 'ä'`,
  "CREATE INDEX i ON t (v REGEXP 'a')",
  "CREATE INDEX i ON t (json_quote(v)->>'$')",
  'ALTER TABLE t ADD g AS (trim(lower(v))); CREATE INDEX i ON t (g)',
  'DROP TABLE t; CREATE TABLE n (v, g AS (lower(v)) UNIQUE); ALTER TABLE n RENAME TO t',
])('only the application writes after %s', async (sql) => {
  replace('regexp', 2);
  replace('->>', 2);
  await app.exec(sql);
  await expect(node.client.execute(INSERT)).rejects.toMatchObject(REFUSED);
  await app.exec(INSERT);
  await node.client.execute('INSERT INTO other SELECT v FROM t');
  await expectIntact();
});

test('every kind of write is refused, also after VACUUM and in a fork', async () => {
  const { client } = node;
  await app.exec(
    `${INDEX}; ${INSERT}; CREATE TRIGGER g AFTER INSERT ON other BEGIN ${INSERT}; END`,
  );
  await app.exec('VACUUM');
  await client.execute('VACUUM');
  await client.execute('REINDEX other');
  await client.databases.fork('main', 'copy');
  for (const write of [
    () => client.execute('DELETE FROM t WHERE id = 1'),
    () => client.execute('INSERT INTO other VALUES (1)'),
    () => client.execute('REINDEX'),
    () => client.execute('REINDEX main."I"'),
    () => client.batch("ALTER TABLE t RENAME TO u; UPDATE u SET v = 'Ö'"),
    () => client.transaction(async (tx) => tx.execute(INSERT)),
    () => client.database('copy').execute(INSERT),
  ])
    await expect(write(), String(write)).rejects.toMatchObject(REFUSED);
  for (const commitsPages of [true, false])
    await expect(connect(commitsPages).exec(INSERT)).rejects.toThrow('depends on');
  await expectIntact();
});

test('an index that others have filled is rebuilt by the first write that is committed', async () => {
  await node.client.batch(`${INDEX}; ${INSERT}`);
  expect(await app.all('PRAGMA integrity_check')).not.toEqual([['ok']]);
  await app.exec(`BEGIN; ${INSERT}; ROLLBACK`);
  await node.client.execute(INSERT);
  await app.exec(
    'BEGIN; SAVEPOINT s; DELETE FROM t WHERE 0; ROLLBACK TO s; DELETE FROM t WHERE id = 1; COMMIT',
  );
  expect(await app.all('SELECT total_changes(), last_insert_rowid()')).toEqual([[2, 2]]);
  await expectIntact();
  await expect(node.client.execute(INSERT)).rejects.toMatchObject(REFUSED);
});

describe('after an import by rows', () => {
  const FIND = "SELECT v FROM t WHERE lower(v) = 'ä'";

  function importRows(sql = `${INDEX}; ${INSERT}`) {
    const dump = Buffer.from(`CREATE TABLE t (v); ${sql};`);
    return node.client.import(dump, { format: 'sql', existing: 'replace' });
  }

  test.each(['', 'BEGIN', `BEGIN; ${FIND}; ROLLBACK`])('a query finds its rows %s', async (sql) => {
    await importRows();
    await app.exec(sql);
    expect(await app.all(FIND)).toEqual([['Ä']]);
    await expectIntact();
  });

  test('a statement that has run before finds its rows', async () => {
    const statement = await app.start(FIND);
    await importRows();
    await statement.startAsync([]);
    expect(statement.next(false)).toEqual(['Ä']);
  });

  test.each(['', 'BEGIN IMMEDIATE'])('a write to another table finds its rows %s', async (sql) => {
    await importRows();
    await app.exec(sql);
    expect(await app.all(`INSERT INTO other ${FIND} RETURNING v`)).toEqual([['Ä']]);
  });

  test('a query finds its rows by a generated column', async () => {
    await importRows("CREATE TABLE u (v, g AS (lower(v)) UNIQUE); INSERT INTO u (v) VALUES ('Ä')");
    expect(await app.all("SELECT v FROM u WHERE g = 'ä'")).toEqual([['Ä']]);
  });

  test('a query finds its rows under case_sensitive_like', async () => {
    await importRows("CREATE INDEX i ON t (v) WHERE v NOT LIKE 'a'; INSERT INTO t VALUES ('A')");
    app = connect();
    // SQLite cannot load such a schema after the PRAGMA.
    await app.exec('SELECT 1 FROM other; PRAGMA case_sensitive_like = ON');
    expect(await app.all("SELECT v FROM t WHERE v NOT LIKE 'a' ORDER BY v")).toEqual([['A']]);
  });

  test('a read-only query fails only if it uses an index that is wrong', async () => {
    app = openTestConnection(new TestFile(node), { readOnly: true });
    opened.push(app);
    replace('lower');
    await importRows(`${INDEX}; INSERT INTO t VALUES ('ä')`);
    expect(await app.all(FIND)).toEqual([['ä']]);
    await importRows();
    await expect(app.all(FIND)).rejects.toThrow('would miss rows');
    expect(await app.all('SELECT v FROM t')).toEqual([['Ä']]);
  });
});

describe('a query that uses an index without a mark', () => {
  beforeEach(async () => {
    await node.client.execute(INDEX);
    // The index is verified while it is empty.
    await app.all('SELECT id FROM t ORDER BY lower(v)');
    await node.client.execute(`${INSERT}, ('Ä'), ('Ä')`);
  });

  test.each(['', 'BEGIN'])('returns each row once across the rebuild %s', async (begin) => {
    await app.exec(begin);
    const cursor = await app.start('SELECT id FROM t ORDER BY lower(v)');
    const ids = [];
    for (let row = cursor.next(false); row; row = cursor.next(false)) {
      ids.push(row[0]);
      await app.all('UPDATE t SET v = v WHERE id = ?', row[0]!);
    }
    expect(ids).toEqual([1, 2, 3]);
    await expectIntact();
  });

  test('postpones the rebuild if its own function writes', async () => {
    const write = (await app.connection.prepareAsync('DELETE FROM t WHERE 0')).statement!;
    const signature = { argumentCount: 1, deterministic: false, directOnly: false, bigints: false };
    defineFunction(app.connection.local, { ...signature, name: 'writing' }, ([id]) => {
      write.start([]);
      return id!;
    });
    await app.exec('BEGIN IMMEDIATE');
    expect(await app.all('SELECT writing(id) FROM t ORDER BY lower(v)')).toEqual([[1], [2], [3]]);
    write.start([]);
    await expectIntact();
  });
});

test('a connection without the function updates what the index does not use', async () => {
  await app.exec(`ALTER TABLE t ADD a; ALTER TABLE t ADD b; ALTER TABLE t ADD c REFERENCES other (v) ON DELETE CASCADE;
    CREATE UNIQUE INDEX u ON t (a); CREATE UNIQUE INDEX o ON other (v); ${INDEX}; ${INSERT}, ('Ö');
    CREATE TRIGGER g AFTER UPDATE OF b ON t BEGIN ${INSERT}; END;
    CREATE TABLE s (v, a, g AS (lower(v)) STORED UNIQUE); INSERT INTO s (v) VALUES ('Ä')`);
  const plain = connect();
  await plain.all('; /* first */ UPDATE t SET a = id + ?', 10);
  for (const sql of [
    "UPDATE t SET v = 'Ü'",
    'UPDATE t SET rowid = rowid + 10',
    'UPDATE OR REPLACE t SET a = 1',
    'UPDATE t SET b = 1',
    'DELETE FROM other',
    'UPDATE s SET a = 1',
  ])
    await expect(plain.exec(sql), sql).rejects.toThrow('depends on');
  expect(await app.all('SELECT a FROM t')).toEqual([[11], [12]]);
  await expectIntact();
});

test.each(['memory', 'a file'])('the whole schema can be copied to %s', async (target) => {
  await app.exec(`${INDEX}; CREATE TABLE last (v)`);
  const schema = await app.all('SELECT sql FROM sqlite_master');
  await node.client.databases.create('copy');
  app = openTestConnection(target === 'memory' ? null : new TestFile(node, { name: 'copy' }));
  opened.push(app);
  replace('lower');
  await app.exec(`BEGIN; ${schema.join(';')}; COMMIT`);
  expect(await app.all('SELECT v FROM last')).toEqual([]);
  await expect(app.exec(`CREATE TABLE ${MARKS_TABLE}2 (v)`)).rejects.toThrow('reserved');
  await expect(app.exec(`ALTER TABLE t RENAME TO ${MARKS_TABLE}`)).rejects.toThrow();
});

test('duplicates that prevent the rebuild are reported', async () => {
  await node.client.batch(`CREATE UNIQUE INDEX i ON t (lower(v)); ${INSERT}, ('ä')`);
  await expect(app.exec('DELETE FROM t WHERE id = 1')).rejects.toThrow('has duplicates');
  await app.exec('DROP INDEX i; DELETE FROM t WHERE id = 1');
});

test.each<[string, () => Promise<unknown>]>([
  ['a client creates the index again', () => node.client.batch(`DROP INDEX i; ${INDEX}`)],
  [
    'a client creates the table again',
    () => node.client.batch(`DROP TABLE t; CREATE TABLE t (v); ${INDEX}`),
  ],
  [
    'the application drops the index',
    () => app.exec('DROP INDEX i').then(() => node.client.execute(INDEX)),
  ],
  ['a connection without the function rebuilds it', () => connect().exec('REINDEX i')],
  [
    'an import replaces the table',
    () =>
      node.client.import(Buffer.from(`CREATE TABLE t (v); ${INDEX}; ${INSERT};`), {
        format: 'sql',
        existing: 'replace',
      }),
  ],
])('the mark ends when %s', async (_, release) => {
  await app.exec(`${INDEX}; ${INSERT}`);
  await release();
  await node.client.execute(INSERT);
  expect(await node.client.queryValue('PRAGMA integrity_check')).toBe('ok');
  await app.exec(INSERT);
  await expectIntact();
});

test.each<[string, () => Promise<unknown>]>([
  ['the application empties', () => app.exec(`DELETE FROM ${MARKS_TABLE}`)],
  ['another connection empties', () => connect().exec(`DELETE FROM ${MARKS_TABLE}`)],
  ['the application drops', () => app.exec(`DROP TABLE ${MARKS_TABLE}`)],
  ['a client drops', () => node.client.execute(`DROP TABLE main."${MARKS_TABLE}"`)],
])('the marks return after %s their table, as tools do with all tables', async (_, clear) => {
  await app.exec(`${INDEX}; ${INSERT}`);
  await node.client.execute('INSERT INTO other VALUES (1)');
  await clear();
  // A replica that has just started accepts this write, so one that has read the marks must too.
  await node.client.execute(INSERT);
  await app.exec(INSERT);
  await expectIntact();
  await expect(node.client.execute(INSERT)).rejects.toMatchObject(REFUSED);
});

describe('a restore of tables', () => {
  const DEPENDS = { code: 'NOT_SUPPORTED', outcome: 'not-applied', message: REFUSED.message };

  async function backUp(sql: string) {
    await stop();
    node = await new Site().start('data', {});
    app = connect();
    replace('lower');
    await app.exec(sql);
    const { backups } = node.client;
    const { index } = await backups.flush();
    return (options: { tables: string[]; as?: string[] }) =>
      backups.restoreTables({ index, replace: true, ...options });
  }

  test('fails for a marked index, or omits it under another name', async () => {
    const restore = await backUp(`${TABLES}; ${INDEX}; ${INSERT}`);
    await app.exec('DROP TABLE t');
    await expect(restore({ tables: ['T'] })).rejects.toMatchObject(DEPENDS);
    await restore({ tables: ['other'] });
    const { warnings } = await restore({ tables: ['T'], as: ['a'] });
    expect(warnings).toContainEqual(expect.stringContaining('index i is not restored'));
    expect(await app.all("SELECT v FROM a WHERE lower(v) = 'ä'")).toEqual([['Ä']]);
    await expectIntact();
  });

  test('fails for an index that was marked after the backup', async () => {
    const restore = await backUp(`${TABLES}; ${INDEX}; ${INSERT}; DROP TABLE ${MARKS_TABLE}`);
    await app.exec(INSERT);
    await expect(restore({ tables: ['t'] })).rejects.toMatchObject(DEPENDS);
  });

  test('fails under another name if the table itself has the computed values', async () => {
    const restore = await backUp(`CREATE TABLE u (v, g AS (lower(v)) UNIQUE);
      CREATE TABLE s (v, g AS (lower(v)) STORED); CREATE INDEX i ON s (g)`);
    for (const table of ['u', 's'])
      await expect(restore({ tables: [table], as: ['a'] })).rejects.toMatchObject(DEPENDS);
  });
});

test('a function that no index depends on leaves no trace', async () => {
  await app.exec(`CREATE TABLE lower (v UNIQUE CHECK (lower(v) <> '') DEFAULT (lower('A')));
    CREATE INDEX i ON lower (upper(v)) WHERE v LIKE 'a'; INSERT INTO lower DEFAULT VALUES`);
  expect(await app.all("SELECT name FROM sqlite_schema WHERE name GLOB '*quorlite*'")).toEqual([]);
});

describe('an index with LIKE', () => {
  beforeEach(async () => {
    await app.exec(`CREATE INDEX a ON t (v); CREATE INDEX i ON t (v) WHERE v LIKE 'a%'; CREATE INDEX z ON t (v, id);
      INSERT INTO t (v) VALUES ('A'), (x'61')`);
  });

  test('is closed by case_sensitive_like', async () => {
    await app.exec(`PRAGMA case_sensitive_like = ON; ${INSERT}`);
    await expectIntact();
    await expect(node.client.execute(INSERT)).rejects.toMatchObject(REFUSED);
  });

  test('of a driver that never matches BLOBs is closed only for those', async () => {
    const { client } = node;
    app = connect();
    const { local } = app.connection;
    local.build.setDialect(local.db, { likeSkipsBlobs: true });
    await app.exec(INSERT);
    await client.execute("INSERT INTO t (v) VALUES ('ab'), ('b')");
    for (const sql of ["INSERT INTO t (v) VALUES (x'61')", 'DELETE FROM t WHERE id = 2']) {
      await expect(client.execute(sql)).rejects.toMatchObject(REFUSED);
      const tx = await client.begin();
      await expect(tx.execute(sql)).rejects.toMatchObject(REFUSED);
      await tx.execute(INSERT);
      await tx.commit();
    }
    await client.execute("INSERT INTO other VALUES (x'61' LIKE 'a')");
    expect(await client.queryColumn('SELECT v FROM other')).toEqual([1]);
    await expectIntact();
  });
});

test('a log of feature level 5 ignores the marks', async () => {
  await app.exec(INDEX);
  await expect(node.client.execute(INSERT)).rejects.toMatchObject(REFUSED);
  const { machine } = replayAtLevel(node.service, 5);
  expect(rowsOf(machine, 'SELECT v FROM t')).toEqual([['Ä']]);
  machine.close();
});
