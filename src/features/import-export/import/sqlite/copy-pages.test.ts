import { afterEach, beforeEach, expect, test } from 'vitest';
import { openTestConnection } from '../../../../../test/support/driver-files.ts';
import { startNode } from '../../../../runtime/node/start-node.ts';
import type { RunningNode } from '../../../../runtime/servers/running-node.ts';
import { deserialize } from '../../../drop-in/engine/deserialize.ts';

const PAGES = { pages: true };
const TABLE = `CREATE TABLE t (v CHECK (length(v) > 1));
  WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT 1 FROM n LIMIT 100)
    INSERT INTO t SELECT randomblob(3000) FROM n`;

let node: RunningNode;

beforeEach(async () => {
  node = await startNode({ storage: 'memory', listen: false, log: 'error' });
  await node.client.settings.set({ entryBytes: 65_536 });
});

afterEach(() => node.shutdown());

async function fileOf(sql: string) {
  const { connection, exec } = openTestConnection(null);
  await exec(sql);
  const file = Buffer.concat([...connection.serialize().chunks]);
  connection.close();
  return file;
}

async function exported() {
  const chunks = [];
  for await (const chunk of node.client.export()) chunks.push(chunk);
  return Buffer.concat(chunks);
}

test('copies rows that violate constraints and tables of unknown modules, but no free pages', async () => {
  const file =
    await fileOf(`${TABLE}; PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES (1);
    CREATE VIRTUAL TABLE words USING fts4 (body); INSERT INTO words VALUES ('kept');
    CREATE TABLE gone AS SELECT printf('%.*c', 9000, 'x') || 'deleted' || zeroblob(9000) AS v; DROP TABLE gone`);
  expect(file.includes('deleted')).toBe(true);
  expect(await node.client.import(file, PAGES)).toMatchObject({ pages: file.length / 4096 });
  const rows = 'SELECT count(*), (SELECT c0body FROM words_content) FROM t';
  expect((await node.client.queryRaw(rows)).rows).toEqual([[101, 'kept']]);
  expect((await exported()).includes('deleted')).toBe(false);
  await node.client.execute('INSERT INTO t VALUES (zeroblob(50000))');
});

test('replaces a database with tables only if it is told to', async () => {
  await node.client.batch('CREATE TABLE old (v)');
  const file = await fileOf(TABLE);
  await expect(node.client.import(file, PAGES)).rejects.toThrow('has tables');
  await node.client.import(file, { ...PAGES, existing: 'replace' });
  expect(await node.client.queryColumn('SELECT name FROM sqlite_schema')).toEqual(['t']);
});

test.each([
  ['another page size', `PRAGMA page_size = 1024; ${TABLE}`, PAGES, 'VACUUM INTO'],
  ['UTF-16', `PRAGMA encoding = 'UTF-16'; ${TABLE}`, PAGES, 'without `pages`'],
  ['a choice of tables', TABLE, { ...PAGES, only: ['t'] }, '`only` does not apply'],
])('refuses %s', async (_, sql, options, part) => {
  const error = await node.client.import(await fileOf(sql), options).catch((thrown) => thrown);
  expect(`${error.message} ${error.hint}`).toContain(part);
  expect(await node.client.queryColumn('SELECT name FROM sqlite_schema')).toEqual([]);
});

test('refuses a truncated file and a circular list of free pages', async () => {
  const file = await fileOf(`${TABLE}; DELETE FROM t WHERE rowid > 50`);
  await expect(node.client.import(file.subarray(0, 200_000), PAGES)).rejects.toThrow();
  const trunk = file.readUInt32BE(32);
  file.writeUInt32BE(trunk, (trunk - 1) * 4096);
  await expect(node.client.import(file, PAGES)).rejects.toThrow('free pages');
  expect(await node.client.queryColumn('SELECT name FROM sqlite_schema')).toEqual([]);
});

const WORDS = `CREATE VIRTUAL TABLE words USING "fts5" (body); INSERT INTO words VALUES ('kept')`;
const share = (table: string) => `CREATE TABLE other (v); PRAGMA writable_schema = ON;
  UPDATE sqlite_schema SET rootpage = (SELECT rootpage FROM sqlite_schema WHERE name = '${table}') WHERE name = 'other'`;

test.each([
  ['FTS5', `${WORDS}; ${share('words_data')}`],
  ['R-Tree', `CREATE VIRTUAL TABLE boxes USING rtree (id, a, b); ${share('boxes_node')}`],
])('refuses a page that a table shares with %s', async (_, sql) => {
  await expect(node.client.import(await fileOf(sql), PAGES)).rejects.toMatchObject({
    message: expect.stringMatching(/page \d+ of table other is used twice/),
    outcome: 'not-applied',
  });
  expect(await node.client.queryColumn('SELECT name FROM sqlite_schema')).toEqual([]);
});

test('refuses an overflow chain that leads into an FTS5 table', async () => {
  const file = await fileOf(`${WORDS}; CREATE TABLE big AS SELECT zeroblob(9000) AS v`);
  // The last two pages are the chain, and page 2 is the root of `words_data`.
  file.writeUInt32BE(2, file.length - 2 * 4096);
  await expect(node.client.import(file, PAGES)).rejects.toThrow(
    'page 2 of table big is used twice',
  );
});

const MIXED = `PRAGMA auto_vacuum = INCREMENTAL; ${WORDS};
  CREATE TABLE t (v); CREATE INDEX by_v ON t (v); CREATE INDEX some ON t (v) WHERE v < '1';
  CREATE TABLE k (a PRIMARY KEY) WITHOUT ROWID; CREATE TABLE big AS SELECT zeroblob(9000) AS v;
  WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 120)
    INSERT INTO t SELECT printf('%0200d', i) FROM n;
  INSERT INTO k SELECT v FROM t; DELETE FROM t WHERE rowid > 80`;

/** Whether SQLite finds no damage in a file. */
function isSound(file: Uint8Array): boolean {
  const { connection } = openTestConnection(null);
  try {
    deserialize(connection.local, file, {});
    return `${connection.local.rows('PRAGMA quick_check')}` === 'ok';
  } catch {
    return false;
  } finally {
    connection.close();
  }
}

test.each([true, false])(
  'a file with a zeroed or stale page is refused if SQLite finds it damaged (pages: %s)',
  async (pages) => {
    const file = await fileOf(MIXED);
    const older = await fileOf(MIXED.replace('LIMIT 120', 'LIMIT 70'));
    const verdicts = new Set<boolean>();
    for (let at = 4096; at < file.length; at += 4096) {
      const [zeroed, stale] = [Buffer.from(file).fill(0, at, at + 4096), Buffer.from(file)];
      if (at < older.length) older.copy(stale, at, at, at + 4096);
      // A stale pointer map has valid types, and only SQLite compares its parents.
      for (const copy of at === 4096 ? [zeroed] : [zeroed, stale]) {
        const options = { pages, existing: 'replace', dryRun: true } as const;
        const error = await node.client.import(copy, options).catch((thrown) => thrown);
        const isRefused = /is damaged/.test(error.message);
        expect(isRefused, `page ${at / 4096 + 1}`).toBe(!isSound(copy));
        verdicts.add(isRefused);
      }
    }
    expect(verdicts.size).toBe(2);
  },
);

test.each<[string, () => Promise<Uint8Array>]>([
  ['page 21 of table t', async () => (await fileOf(TABLE)).fill(0, 20 * 4096, 21 * 4096)],
  [
    'belongs to no table',
    () => fileOf(`${TABLE}; PRAGMA writable_schema = ON; DELETE FROM sqlite_schema`),
  ],
  [
    'schema is malformed',
    () =>
      fileOf(
        `${TABLE}; PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = 'CREATE TABLE t (v'`,
      ),
  ],
])('a damaged file replaces nothing: %s', async (part, damaged) => {
  await node.client.batch("CREATE TABLE t (v); INSERT INTO t VALUES ('good')");
  await expect(
    node.client.import(await damaged(), { ...PAGES, existing: 'replace' }),
  ).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: expect.stringContaining(part),
    outcome: 'not-applied',
    hint: expect.stringContaining('.recover, using the sqlite3 from sqlite.org'),
  });
  expect(await node.client.queryColumn('SELECT v FROM t')).toEqual(['good']);
});

test('replaces no table, even if it is created during the import', async () => {
  const file = await fileOf(TABLE);
  let creating: Promise<unknown> | undefined;
  const onProgress = () => {
    creating ??= node.client.execute('CREATE TABLE mine (v)');
  };
  await expect(node.client.import(file, { ...PAGES, onProgress })).rejects.toMatchObject({
    code: 'CONFLICT',
    outcome: 'not-applied',
  });
  await creating;
  await expect(node.client.import(file, PAGES)).rejects.toThrow('has tables');
  expect(await node.client.queryColumn('SELECT name FROM sqlite_schema')).toEqual(['mine']);
});

test('a later import cannot replace the content of an FTS4 index, which the nodes could not rebuild', async () => {
  const table = "CREATE TABLE docs (a); INSERT INTO docs VALUES ('one')";
  await node.client.import(
    await fileOf(`${table}; CREATE VIRTUAL TABLE words USING fts4 (a, content="Docs")`),
    PAGES,
  );
  const replacing = node.client.import(await fileOf(table), { existing: 'replace' });
  await expect(replacing).rejects.toThrow('FTS4 index words');
});

test('raises the size limit only if it may', async () => {
  const file = await fileOf(TABLE);
  await node.client.settings.set({ maxPageCount: 64 });
  await expect(node.client.import(file, PAGES)).rejects.toThrow('maxPageCount');
  await node.client.import(file, { ...PAGES, raiseLimits: true });
  expect(await node.client.queryValue('SELECT count(*) FROM t')).toBe(100);
});

test('refuses an export with vector indexes, which an import of rows rebuilds', async () => {
  const { client } = node;
  await client.batch(`CREATE TABLE t (e F32_BLOB(2)); INSERT INTO t VALUES (vector('[1,2]'));
    CREATE INDEX near ON t (libsql_vector_idx(e))`);
  const file = await exported();
  await client.execute('DROP TABLE t');
  await expect(client.import(file, PAGES)).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    message: expect.stringContaining('vector indexes'),
    hint: 'import it without `pages`',
  });
  await client.import(file);
  expect(await client.queryValue("SELECT id FROM vector_top_k('near', '[1,2]', 1)")).toBe(1);
});

test("refuses libSQL's vector indexes, which an import of rows rebuilds", async () => {
  // libSQL leaves the index itself empty, and has its entries in the shadow tables.
  const file =
    await fileOf(`CREATE TABLE t (e F32_BLOB(2)); INSERT INTO t VALUES (x'0000803f00000040');
    CREATE TABLE libsql_vector_meta_shadow (name TEXT PRIMARY KEY, metadata BLOB) WITHOUT ROWID;
    CREATE TABLE near_shadow (index_key INTEGER, data BLOB, PRIMARY KEY (index_key));
    CREATE INDEX near ON t (e) WHERE 0; PRAGMA writable_schema = ON;
    UPDATE sqlite_schema SET sql = 'CREATE INDEX near ON t (libsql_vector_idx(e))' WHERE name = 'near'`);
  await expect(node.client.import(file, PAGES)).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    hint: 'import it without `pages`',
  });
  await node.client.import(file);
  expect(await node.client.queryValue("SELECT id FROM vector_top_k('near', '[1,2]', 1)")).toBe(1);
});
