/** The content of each export format, and its snapshot consistency. */
import { existsSync, readFileSync, truncateSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { buffer, text } from 'node:stream/consumers';
import { describe, expect, test } from 'vitest';
import {
  AWKWARD,
  contentOf,
  NO_SQLITE,
  nodeWith,
  numbers,
  scratch,
  sqlite3,
} from '../../../support/exports.ts';

describe.skipIf(NO_SQLITE)('checked with SQLite (needs sqlite3)', () => {
  test('a dump, and a file with all tables selected by name, equal the database', async () => {
    const { db } = await nodeWith(`${AWKWARD} INSERT INTO single VALUES (CAST(x'61ff' AS TEXT));
      CREATE TABLE reals AS ${numbers(20_000)} SELECT sqrt(i) * pow(10, i % 60 - 30) AS r FROM n`);
    const path = scratch();
    await writeFile(path('whole'), db.export());
    sqlite3(path('dumped'), await buffer(db.export({ format: 'sql' })));
    const tables = sqlite3(
      path('whole'),
      "SELECT name FROM pragma_table_list WHERE type != 'shadow' AND name NOT GLOB 'sqlite_*'",
    ).split('\n');
    await writeFile(path('named'), db.export({ tables }));
    for (const file of [path('dumped'), path('named')]) {
      expect(contentOf(file)).toEqual(contentOf(path('whole')));
      expect(sqlite3(file, "SELECT text FROM search('pears')")).toBe('nine pears');
    }
  });

  test('a file of selected tables holds cells of every length, and no data of other tables', async () => {
    const { db } = await nodeWith(`CREATE TABLE hidden (a);
      ${numbers(3000)} INSERT INTO hidden SELECT replace(hex(zeroblob(99)), '00', 'SECRET') FROM n;
      DELETE FROM hidden WHERE rowid > 5;
      CREATE TABLE kept (id INTEGER PRIMARY KEY, a UNIQUE);
      CREATE TABLE keyed (a PRIMARY KEY) WITHOUT ROWID;
      ${numbers(9000)} INSERT INTO kept SELECT (i % 3 - 1) * (i << 40) + i, printf('%.*c', i, 'x') FROM n
        WHERE i % 53 = 0 OR i % 4092 BETWEEN 980 AND 1010 OR i % 4092 > 4040;
      INSERT INTO keyed SELECT a FROM kept;
      ${numbers(3000)} INSERT INTO keyed SELECT i || iif(i % 9, '', ' is a SECRET') FROM n;
      DELETE FROM keyed WHERE a LIKE '%SECRET'`);
    const path = scratch();
    await writeFile(path('whole'), db.export());
    await writeFile(path('some'), db.export({ tables: ['KEPT', 'keyed'] }));
    sqlite3(path('whole'), 'DROP TABLE hidden; DROP TABLE quorlite_migrations');
    expect(contentOf(path('some'))).toEqual(contentOf(path('whole')));
    const bytes = readFileSync(path('some'));
    expect(bytes.includes('SECRET')).toBe(false);
    truncateSync(path('some'), bytes.length - 4096);
    expect(() => sqlite3(path('some'), 'SELECT 1 FROM kept LIMIT 1')).toThrow('malformed');
  });
});

test.each([{ format: 'sql' }, { format: 'csv', folder: true }, { tables: ['a', 'b'] }] as const)(
  '%j does not include concurrent writes',
  async (form) => {
    const { db } = await nodeWith(`CREATE TABLE a AS ${numbers(5000)} SELECT i FROM n;
      CREATE TABLE b AS SELECT * FROM a`);
    const before = await buffer(db.export(form));
    const chunks: Uint8Array[] = [];
    for await (const chunk of db.export(form)) {
      chunks.push(chunk);
      await db.batch('UPDATE a SET i = i + 1; DROP TABLE IF EXISTS b');
    }
    expect(chunks.length).toBeGreaterThan(1);
    expect(Buffer.concat(chunks).equals(before)).toBe(true);
  },
);

test('values keep their types in CSV, TSV and JSON lines', async () => {
  const { db } = await nodeWith(`CREATE TABLE t (a, b);
    INSERT INTO t VALUES (NULL, ''), (2.0, '2'), (x'ff', 'a "b"'), (9007199254740993, '=1')`);
  const as = (format: 'csv' | 'tsv' | 'jsonl') => text(db.export({ format, tables: ['t'] }));
  const csv = `a,b\n,""\n2.0,"2"\nX'ff',"a ""b"""\n9007199254740993,=1\n`;
  expect(await as('csv')).toBe(csv);
  expect(await as('tsv')).toBe(csv.replaceAll(',', '\t'));
  expect((await as('jsonl')).split('\n')).toEqual([
    '{"a":null,"b":""}',
    '{"a":2.0,"b":"2"}',
    '{"a":{"$blob":"/w=="},"b":"a \\"b\\""}',
    '{"a":{"$int":"9007199254740993"},"b":"=1"}',
    '',
  ]);
});

test('a file of the whole database has no copies of deleted rows', async () => {
  const { db } = await nodeWith(`CREATE TABLE t AS SELECT 'kept' AS a;
    CREATE TABLE dropped AS ${numbers(1000)} SELECT 'SECRET' FROM n; DROP TABLE dropped`);
  const clean = await buffer(db.export());
  expect(clean.includes('SECRET')).toBe(false);
  // SQLite sometimes leaves a copy of a cell in the gap of a page, when it balances a tree.
  const root = await db.queryValue<number>("SELECT rootpage FROM sqlite_schema WHERE name = 't'");
  const withCopy = Buffer.from(clean);
  withCopy.write('SECRET', root! * 4096 - 2000);
  await db.import(withCopy, { pages: true, existing: 'replace' });
  const file = await buffer(db.export());
  expect(file.includes('SECRET')).toBe(false);
  const page = (bytes: Buffer) => bytes.subarray((root! - 1) * 4096, root! * 4096);
  expect(page(file)).toEqual(page(clean));
});

test('CSV and JSON Lines refuse invalid UTF-8, but not U+FFFD itself', async () => {
  const { db, ok } = await nodeWith(`CREATE TABLE t (a); CREATE VIRTUAL TABLE words USING fts5 (a);
    INSERT INTO t VALUES ('a'), (char(65533)); INSERT INTO words SELECT a FROM t`);
  for (const table of ['t', 'words']) {
    const as = (format: 'csv' | 'jsonl') => text(db.export({ format, tables: [table] }));
    expect(await as('csv')).toBe('a\na\n\ufffd\n');
    await db.execute(`INSERT INTO ${table} VALUES (CAST(x'61ff' AS TEXT))`);
    for (const format of ['csv', 'jsonl'] as const)
      await expect(as(format)).rejects.toThrow(`"a" of table "${table}" has invalid UTF-8`);
  }
  const path = scratch();
  await expect(ok('export', path('t.csv'), '--table', 't')).rejects.toThrow();
  expect(existsSync(path('t.csv'))).toBe(false);
});

test('spreadsheet mode escapes formulas, at whatever separator a line is split', async () => {
  const { url } = await nodeWith(`CREATE TABLE "t""" ("=a");
    INSERT INTO "t""" VALUES (-1), ('-1'), (' +A1'), ('@SUM(A1)'), ('x;=A1'), ('x' || char(10) || '=A1'), ('a=b')`);
  const response = await fetch(`${url}/v1/export?format=csv&table=t%22&spreadsheet=true`);
  expect(response.headers.get('content-disposition')).toMatch(/filename="t_-\d+\.csv"$/);
  expect(Buffer.from(await response.arrayBuffer()).toString()).toBe(
    `\ufeff"'=a"\r\n-1\r\n"'-1"\r\n"' +A1"\r\n"'@SUM(A1)"\r\n"x;'=A1"\r\n"x\n'=A1"\r\n"a=b"\r\n`,
  );
});

test('an invalid export is rejected before the first byte', async () => {
  const { url } = await nodeWith('CREATE TABLE users (a); CREATE VIEW v AS SELECT 1');
  for (const [query, status, detail] of [
    ['table=user', 404, /no table "user".*users/],
    ['format=csv', 400, /one table/],
    ['format=csv&table=v', 400, /is a view/],
    ['format=xml', 400, /must be one of/],
    ['format=sql&spreadsheet=true', 400, /csv and tsv/],
    ['format=csv&table=users&spreadsheet=yes', 400, /true or false/],
  ] as const) {
    const problem = await (await fetch(`${url}/v1/export?${query}`)).json();
    expect(problem).toMatchObject({ status, detail: expect.stringMatching(detail) });
  }
});
