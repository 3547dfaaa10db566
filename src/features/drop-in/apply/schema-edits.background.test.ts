/** Edits of the schema table under `writable_schema`, on every kind of replica. */
import { afterEach, expect, it } from 'vitest';
import { connectionLog } from '../../../../test/support/connection-logs.ts';
import { engineUnderTest } from '../../../../test/support/engine.ts';
import { failure, rowsOf } from '../../../../test/support/entries.ts';
import { eventsBehind } from '../../../../test/support/feed-reader.ts';
import {
  expectAlive,
  select,
  send,
  setting,
  start,
  trio,
} from '../../../../test/support/poison.ts';
import { Setting } from '../../../wire/connection-log.ts';
import type { CommandOutcome } from '../../../wire/result.ts';

const WRITABLE = Setting.writableSchema | Setting.doubleQuotedStrings | Setting.trustedSchema;
const { fts5 } = engineUnderTest().capabilities;
const SCHEMA = [
  'CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT NOT NULL UNIQUE, b varchar(36) CHECK (t.b <> 0))',
  'CREATE INDEX i ON t (b)',
  'CREATE INDEX part ON t (a) WHERE id > 0',
  'CREATE TABLE empty (k NOT NULL, v)',
  'CREATE TABLE w (k, v, PRIMARY KEY (k)) WITHOUT ROWID',
  'CREATE VIEW v AS SELECT a FROM t',
  ...(fts5 ? ['CREATE VIRTUAL TABLE f USING fts5(x)'] : []),
  "INSERT INTO t VALUES (1, 'x', 'B'), (2, 'Y', 'a'), (3, 'z', NULL)",
  'INSERT INTO w VALUES (1, 2), (2, 1)',
];

function commit(statements: readonly string[], settings: number = WRITABLE): CommandOutcome {
  return trio.apply({
    operation: connectionLog(trio.live.applied.index, statements, { settings }),
  })[0]!;
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

function replacing(name: string, from: string, to: string): string {
  return `UPDATE sqlite_master SET sql = replace(sql, ${quoted(from)}, ${quoted(to)}) WHERE name = "${name}"`;
}

function adding(
  type: string,
  name: string,
  table: string,
  sql: string,
  page: string = '0',
): string {
  return `INSERT INTO sqlite_schema VALUES ('${type}', '${name}', '${table}', ${page}, ${quoted(sql)})`;
}

afterEach(() => trio.close());

it('applies edits that match the stored rows, for every connection', () => {
  start(...SCHEMA);
  setting({ changeMs: 600_000 });
  const after = trio.live.applied.index;
  expect(rowsOf(trio.live, 'SELECT * FROM v')).toHaveLength(3);
  const outcome = commit([
    replacing('t', 'TEXT NOT NULL', 'TEXT'),
    replacing('t', 'TABLE t', 'TABLE IF NOT EXISTS "t"'),
    replacing('t', '<> 0))', '<> "no"), c DEFAULT 7)'),
    replacing('part', '> 0', '> 2'),
    replacing('v', 'SELECT a', 'SELECT c'),
    adding('trigger', 'g', 't', 'CREATE TRIGGER g AFTER DELETE ON t BEGIN DELETE FROM w; END'),
    'PRAGMA schema_version = 1',
    'INSERT INTO t (id) VALUES (4)',
  ]);
  expect(outcome).toMatchObject({ ok: true });
  expect(
    eventsBehind(trio.live, after, ['t'])
      .flatMap(({ changes }) => changes)
      .slice(3, 6)
      .map(({ op }) => op),
  ).toEqual(['drop', 'create', 'reset']);
  expect(rowsOf(trio.live, 'SELECT * FROM v').flat()).toEqual([7, 7, 7, 7]);
  expect(send('DELETE FROM t WHERE id = 1', "INSERT INTO t (b) VALUES ('no')")).toEqual([
    'ok',
    'SQL_CONSTRAINT',
  ]);
  expect(select('SELECT * FROM w')).toEqual([]);
  expect(select('SELECT count(*) FROM t INDEXED BY part WHERE id > 2')).toEqual([[2]]);
  expect(commit(["DELETE FROM sqlite_master WHERE type IN ('view', 'trigger')"]).ok).toBe(true);
  expect(() => rowsOf(trio.live, 'SELECT * FROM v')).toThrow('no such table');
  expect(select('PRAGMA integrity_check')).toEqual([['ok']]);
  expectAlive();
});

const PAGE_OF_T = "(SELECT rootpage FROM sqlite_master WHERE name = 't')";
const BAD_EDITS = {
  'a syntax error': replacing('t', 'CREATE TABLE t (', 'CREATE TABLE t (('),
  'a second statement': replacing('v', 'FROM t', 'FROM t; DROP TABLE t'),
  'another name in the SQL': replacing('empty', 'empty', 'other'),
  'a new name':
    "UPDATE sqlite_master SET name = 'n', tbl_name = 'n', sql = 'CREATE TABLE n (k, v)' WHERE name = 'empty'",
  'another root page': `UPDATE sqlite_master SET rootpage = ${PAGE_OF_T} WHERE name = 'empty'`,
  'an alias': adding('table', 'n', 'n', 'CREATE TABLE n (k)', PAGE_OF_T),
  'a duplicate': "INSERT INTO sqlite_master SELECT * FROM sqlite_master WHERE name = 'v'",
  'a lost index': "DELETE FROM sqlite_master WHERE name = 'i'",
  'an index before its table': "UPDATE sqlite_master SET rowid = -1 WHERE name = 'i'",
  'a blob': "UPDATE sqlite_master SET sql = CAST(sql AS BLOB) WHERE name = 't'",
  'no SQL': "UPDATE sqlite_master SET sql = NULL WHERE name = 'i'",
  'a reserved name': adding(
    'view',
    'quorlite_x',
    'quorlite_x',
    'CREATE VIEW quorlite_x AS SELECT 1',
  ),
  'a reserved table': replacing('quorlite_migrations', 'NOT NULL', ''),
  'a trigger on a reserved table': adding(
    'trigger',
    'g',
    't',
    'CREATE TRIGGER g AFTER INSERT ON quorlite_migrations BEGIN SELECT 1; END',
  ),
  'a new virtual table': adding('table', 'n', 'n', 'CREATE VIRTUAL TABLE n USING dbstat'),
  'a table turned virtual': replacing(
    'empty',
    'TABLE empty (k NOT NULL, v)',
    'VIRTUAL TABLE empty USING fts5(k)',
  ),
  ...(fts5 && {
    'a changed virtual table': replacing('f', '(x)', '(x, y)'),
    'a shadow table': replacing('f_content', 'c0', 'c0 TEXT'),
  }),
  'WITHOUT ROWID': replacing('w', ' WITHOUT ROWID', ''),
  'another primary key': replacing('w', 'KEY (k)', 'KEY (k DESC)'),
  'fewer columns': replacing('empty', ', v', ''),
  'a constraint without an index': replacing('empty', ', v', ', v UNIQUE'),
  'an index without a constraint': replacing('t', ' UNIQUE', ''),
  'another index column': replacing('i', '(b)', '(a)'),
  'another collation': replacing('t', 'varchar(36)', 'TEXT COLLATE NOCASE'),
  'an unknown collation': replacing('empty', ', v', ', v COLLATE mine'),
  'a violated constraint': replacing('t', 'varchar(36)', 'TEXT NOT NULL'),
  AUTOINCREMENT: replacing('t', 'PRIMARY KEY', 'PRIMARY KEY AUTOINCREMENT'),
  'a long chain of OR': replacing('empty', ', v', `, v CHECK (k${' OR k'.repeat(300)})`),
  'a long chain of generated columns': replacing(
    'empty',
    ', v',
    `, v${Array.from({ length: 200 }, (_, i) => `, g${i} AS (${i === 0 ? 'k' : `g${i - 1}`})`).join('')}`,
  ),
};

it('refuses bad edits, and continues unharmed', () => {
  start(...SCHEMA);
  trio.apply({ op: 'migrate', migrations: [{ id: 1, name: 'one', sql: 'SELECT 1' }] });
  const before = trio.live.databaseHash();
  for (const [name, edit] of Object.entries(BAD_EDITS)) {
    const outcome = commit(['DELETE FROM t WHERE id = 9', edit]);
    expect(outcome, name).toMatchObject(failure('SQL_NOT_ALLOWED', { statement: 1 }));
  }
  const edit = replacing('t', 'TEXT NOT NULL', 'TEXT');
  expect(commit([edit, 'DELETE FROM missing']).ok).toBe(false);
  expect(commit([edit], Setting.doubleQuotedStrings)).toMatchObject(failure('SQL_NOT_ALLOWED'));
  expect(
    send('INSERT INTO t (id) VALUES (4)', 'DELETE FROM sqlite_master', 'DELETE FROM f_data'),
  ).toEqual(['SQL_CONSTRAINT', 'SQL_NOT_ALLOWED', 'SQL_ERROR']);
  expect(trio.live.databaseHash()).toBe(before);
  expectAlive();
});
