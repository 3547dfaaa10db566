/** Importing a dump or script gives the same database as running it in `sqlite3`. */
import { writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../../src/client/contract.ts';
import { fileOfBlob } from '../../../../src/features/import-export/import/input.ts';
import { PIECE_BYTES } from '../../../../src/features/import-export/import/source.ts';
import { openSql } from '../../../../src/features/import-export/import/sql/source.ts';
import { ciOrCampaign } from '../../../support/campaign.ts';
import { run } from '../../../support/cli.ts';
import { AWKWARD, NO_SQLITE, nodeWith, scratch, sqlite3 } from '../../../support/exports.ts';
import { bytes, expectEqual, fileWith, names, refusal, values } from '../../../support/imports.ts';

const SCRIPTS = {
  "D1's dump, children first": `PRAGMA defer_foreign_keys=TRUE;
CREATE TABLE d1_migrations(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE);
CREATE TABLE IF NOT EXISTS "posts" (id INTEGER PRIMARY KEY AUTOINCREMENT, author, body,
  CONSTRAINT fk FOREIGN KEY (author) REFERENCES users (id) ON DELETE SET NULL ON UPDATE NO ACTION NOT DEFERRABLE INITIALLY IMMEDIATE);
INSERT INTO "posts" ("id","author","body") VALUES(1,'4',replace('a\\nb','\\n',char(10)));
CREATE TABLE users (id INTEGER PRIMARY KEY, boss REFERENCES users MATCH FULL ON DELETE SET DEFAULT NOT NULL);
INSERT INTO "users" VALUES(4,4);
DELETE FROM sqlite_sequence;
INSERT INTO "sqlite_sequence" ("name","seq") VALUES('posts',9007199254740993);
CREATE INDEX by_author ON posts (author);`,
  "rqlite's dump": `PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE foo (id integer not null primary key autoincrement, name text);
INSERT INTO "foo" VALUES(1,'fiona');
DELETE FROM "sqlite_sequence";
INSERT INTO "sqlite_sequence" VALUES('foo',5);
ANALYZE "sqlite_master";
INSERT INTO "sqlite_stat1" VALUES('foo',NULL,'1');
COMMIT;`,
  'a script that fills tables': `/* Sample; v1 */ DROP TABLE IF EXISTS [A b]; create table main.[A b] (id INTEGER PRIMARY KEY AUTOINCREMENT, v DEFAULT 5 UNIQUE);
    DELETE FROM [a B]; insert into \`a b\` (v) values ("x"), -- one
      (true) , ( 'a' || char(9) ); INSERT OR REPLACE INTO 'A b' VALUES (1, 99999999999999999999); INSERT INTO [A b] (id) VALUES (+8);
    CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('word'); SELECT * FROM f; VACUUM -- the end`,
  'a script that works on its rows': `CREATE TABLE t (a PRIMARY KEY, b); CREATE TABLE log (a); INSERT INTO t VALUES (1, 1);
    CREATE TRIGGER note AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.a); END; INSERT INTO t VALUES (2, 2);
    INSERT INTO t VALUES (3, 3), (4, 2 + 2), (0x10, date('2020-01-01')); INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET b = 9;
    ALTER TABLE t ADD c; INSERT INTO t VALUES (5, 5, 5); CREATE TABLE copy (a REFERENCES t ON DELETE CASCADE); INSERT INTO copy SELECT a FROM t;
    PRAGMA foreign_keys = ON; DELETE FROM t WHERE a = 2; PRAGMA user_version = 4;`,
};

describe.skipIf(NO_SQLITE)('an import matches sqlite3', () => {
  test.each(['.dump', '.dump --preserve-rowids --newlines', 'VACUUM; ANALYZE;\n.dump'])(
    '%j',
    async (command) => {
      const dump = sqlite3(
        fileWith(AWKWARD.replace("('a' || char(13, 10) || 'b'), ", '')),
        command,
      );
      const { db } = await nodeWith();
      const keepsRowids = command.includes('--preserve-rowids');
      const { notes } = await db.import(bytes(dump));
      expect(notes).toEqual(keepsRowids ? [] : [expect.stringContaining('search is rebuilt')]);
      const expected = fileWith(`.dbconfig defensive off\n${dump}`);
      // sqlite3 leaves the index with rowids that no longer exist.
      if (!keepsRowids) sqlite3(expected, "INSERT INTO search (search) VALUES ('rebuild')");
      await expectEqual(db, expected);
      const found = await values(db, "SELECT rowid, text FROM search('pears')");
      expect(found).toEqual([keepsRowids ? 9 : 2, 'nine pears']);
    },
  );

  test.each(Object.entries(SCRIPTS))('%s', async (_, script) => {
    const { db } = await nodeWith();
    await db.import(bytes(script));
    await expectEqual(db, fileWith(`.dbconfig dqs_dml on\n${script}`));
  });

  test('a dump with rows of both a virtual table and its shadow tables, as rqlite writes it', async () => {
    const sql = "CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('once');";
    const file = fileWith(sql);
    const { db } = await nodeWith();
    await db.import(
      bytes(sqlite3(file, '.dump').replace(/^INSERT INTO sqlite_(schema|master).*/m, sql)),
    );
    await expectEqual(db, file);
  });

  test("a script resets the AUTOINCREMENT counters, but a dump keeps other tables' counters", async () => {
    const { db } = await nodeWith();
    await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)');
    async function nextIdAfter(script: string): Promise<unknown> {
      await db.batch('INSERT INTO t VALUES (40); DELETE FROM t');
      await db.import(bytes(script));
      return (await db.execute('INSERT INTO t DEFAULT VALUES')).lastInsertRowid;
    }
    const reset = 'DELETE FROM sqlite_sequence;';
    expect(await nextIdAfter(reset)).toBe(1);
    expect(await nextIdAfter(`DELETE FROM t; ${reset} INSERT INTO t VALUES (NULL);`)).toBe(2);
    expect(await nextIdAfter(`CREATE TABLE a (n); ${reset} DELETE FROM t;`)).toBe(1);
    expect(await nextIdAfter(`CREATE TABLE b (n); ${reset}`)).toBe(41);
    const lower = `DELETE FROM t; ${reset} INSERT INTO sqlite_sequence VALUES ('t', 5);`;
    await expect(nextIdAfter(lower)).rejects.toThrow('cannot lower counters');
  });

  test('a virtual table with one apostrophe in its definition', async () => {
    const file =
      fileWith(`CREATE VIRTUAL TABLE "it's" USING fts5(a); INSERT INTO "it's" VALUES ('x');
      CREATE TABLE t (a); INSERT INTO t VALUES ('/****** CORRUPTION ERROR *******/');`);
    const { db } = await nodeWith();
    await db.import(bytes(sqlite3(file, '.dump')));
    await expectEqual(db, file);
  });

  test('a compressed dump with Windows encoding and line endings', async () => {
    const script = SCRIPTS["D1's dump, children first"];
    const { db } = await nodeWith();
    await db.import(gzipSync(Buffer.from(`\ufeff${script.replaceAll('\n', '\r\n')}`, 'utf16le')));
    await expectEqual(db, fileWith(script));
  });
});

test('literals parse as in SQLite, wherever the input is split into chunks', async () => {
  const text = fc
    .string({ unit: fc.constantFrom(...`a;'"\n\\-/*(),é😀`), maxLength: 60 })
    .map((one) => `'${one.replaceAll("'", "''")}'`);
  const literal = fc.oneof(
    text,
    text.map((one) => `replace(${one}, 'a', char(36, 38))||unistr('\\u000d\\\\\\+01F600')`),
    fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String),
    fc.nat().map(String),
    fc.integer().map((one) => (one / 8).toExponential()),
    fc.uint8Array().map((one) => `X'${Buffer.from(one).toString('hex')}'`),
    fc.constantFrom(
      'NULL',
      '-0',
      '-0.0',
      '1.',
      '.5',
      '007',
      '9e999',
      "CAST(x'41' AS TEXT)",
      '9223372036854775808',
    ),
  );
  const blank = fc.constantFrom('', ' ', '\n', "/* ;' */", "-- ');\n");
  const row = fc.tuple(blank, literal, blank).map((parts) => `(${parts.join('')})`);
  const statements = await fc.sample(
    fc.tuple(blank, fc.array(row, { minLength: 1, maxLength: 2 })),
    {
      seed: 1,
      numRuns: ciOrCampaign(4000, 12_000),
    },
  );
  const script = (table: string): string =>
    `CREATE TABLE ${table} (v);\n${statements.map(([gap, rows]) => `${gap}INSERT INTO ${table} VALUES${gap}${rows}${gap};`).join('')}`;
  const { db } = await nodeWith(script('judge'));
  expect((await db.import(bytes(script('t')))).notes).toEqual([]);
  expect(await values(db, 'SELECT typeof(v), v FROM t')).toEqual(
    await values(db, 'SELECT typeof(v), v FROM judge'),
  );
});

test.each(["content='', tokenize='porter'", "content=''"])(
  "imports libSQL's virtual tables, whose quotes are not doubled: %s",
  async (options) => {
    const { db } = await nodeWith();
    const sql = `CREATE VIRTUAL TABLE f USING fts5(a, ${options})`;
    await db.import(
      bytes(
        `PRAGMA writable_schema=ON;\nINSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','f','f',0,'${sql}');`,
      ),
    );
    expect(await values(db, "SELECT sql FROM sqlite_schema WHERE name = 'f'")).toEqual([sql]);
  },
);

test('a failure reports its line, and imports nothing', async () => {
  const { db } = await nodeWith();
  const failures = {
    'BEGIN;': 'x.sql:3: the file ends before the COMMIT',
    "INSERT INTO t VALUES ('cut": 'x.sql:3: this statement or comment does not end',
    '/* open': 'does not end',
    'INSERT INTO t VALUES (2': 'x.sql:3: near ";": syntax error',
    'CREATE TABLE u (";"); INSERT INTO u (;) VALUES (2);': 'x.sql:3: an import cannot run',
    'CREATE TABLE u ("?"); INSERT INTO u (?) VALUES (2);': 'x.sql:3: near "?": syntax error',
    'CREATE TABLE "1" (a); INSERT INTO 1 VALUES (2);': 'x.sql:3: near "1": syntax error',
    'CREATE TABLE "1" (a); INSERT INTO main. 1 VALUES (2);': 'x.sql:3: near "1": syntax error',
    'ROLLBACK; -- due to errors': 'x.sql:3: the file contains a ROLLBACK',
    '/****** CORRUPTION ERROR *******/\nCOMMIT;': 'x.sql:3: the dump is incomplete',
    'BEGIN; CREATE TABLE u (a); ROLLBACK;': 'x.sql:3: the file contains a ROLLBACK',
    'SET NAMES utf8;': 'x.sql:3: an import cannot run "SET NAMES',
    'CREATE\u00a0TABLE u (a);': 'U+00A0',
    '.mode csv': 'quorlite sql -f',
    'INSERT INTO t VALUES (2),\n(1);': 'x.sql:4: table t: UNIQUE constraint failed: t.a',
    'INSERT INTO t VALUES (2, 3);': 'x.sql:3: table t has 1 columns but 2 values',
    [`INSERT INTO t VALUES ${Array.from({ length: 99 }, (_, i) => `(${i === 40 ? 1 : -i})\n`)}`]:
      'x.sql:43: table t: UNIQUE',
    'INSERT INTO other VALUES (2);': 'x.sql:3: there is no table other',
    'UPDATE t SET b = 1;': 'x.sql:3: no such column: b',
    'CREATE TABLE r (a UNIQUE ON CONFLICT ROLLBACK); INSERT INTO r VALUES (1), (1);': 'UNIQUE',
    'CREATE TABLE c (p REFERENCES t); INSERT INTO c VALUES (NULL), (7);':
      'c(p) = 7 refers to no row of t',
    'CREATE TABLE c (p REFERENCES t); INSERT INTO c VALUES (1); DELETE FROM t;': 'c → t',
    'CREATE TABLE quorlite_x (a);': 'SQL_NOT_ALLOWED',
    'CREATE VIRTUAL TABLE temp.x USING fts5(a);': 'SQL_NOT_ALLOWED',
    "PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = '';": 'SQL_NOT_ALLOWED',
    // A definition that cannot be staged fails the import, not the node.
    'CREATE TABLE \u00a0x (a CHECK (\u00a0x.a));': 'SQL_ERROR',
  };
  for (const [rest, said] of Object.entries(failures)) {
    const script = bytes(`CREATE TABLE t (a PRIMARY KEY);\nINSERT INTO t VALUES (1);\n${rest}`);
    expect.soft(await refusal(db.import(script, { name: 'x.sql' }))).toContain(said);
    expect(await names(db), rest).toEqual([]);
  }
  expect(await values(db, 'PRAGMA integrity_check')).toEqual(['ok']);
  await db.import(bytes('CREATE TABLE c (p REFERENCES t); INSERT INTO c VALUES (7)'), {
    allowDangling: true,
  });
  expect(await values(db, 'SELECT * FROM c')).toEqual([7]);
});

test('exceeded limits are reported up front, with the settings that would raise them', async () => {
  const { db } = await nodeWith();
  await db.settings.set({ maxPageCount: 100, entryBytes: 2 ** 21, valueBytes: 2 ** 21 });
  await db.settings.set({ patternBytes: 256 });
  const input = bytes(`CREATE TABLE t (a, b CHECK (b NOT LIKE '${'p'.repeat(300)}'));
    UPDATE t SET a = '${'v'.repeat(1_100_000)}';\nINSERT INTO t VALUES (x'${'ab'.repeat(3e6)}', 'b');`);
  const said = await refusal(db.import(input));
  expect(said).toMatch(/input:3: a row of table t has 30000\d\d bytes, but valueBytes is 2097152/);
  expect(said).toContain(
    'valueBytes=4194304 sqlBytes=2097152 patternBytes=512 entryBytes=4194304 maxPageCount=4096',
  );
  expect((await db.import(input, { dryRun: true, raiseLimits: true })).limits).toHaveLength(5);
  expect(await db.settings.get()).toMatchObject({ maxPageCount: 100 });
  await db.import(input, { raiseLimits: true });
  expect(await values(db, 'SELECT length(a) FROM t')).toEqual([3e6]);
});

/** Small inputs in the forms that other tools write. Each defines the same database. */
const NOTES = 'CREATE TABLE notes(id INTEGER PRIMARY KEY AUTOINCREMENT, body);';
const DOCS = "'table','docs','docs',0,'CREATE VIRTUAL TABLE docs USING fts5(body)'";
const WORDS =
  "'table','words','words',0,'CREATE VIRTUAL TABLE words USING fts5vocab(docs,''row'')'";
const FORMS = {
  "sqlite3's .recover": `.dbconfig defensive off
BEGIN;
PRAGMA writable_schema = on;
PRAGMA user_version = '-7';
${NOTES}
INSERT INTO sqlite_schema VALUES(${DOCS});
INSERT INTO sqlite_schema VALUES(${WORDS});
INSERT OR IGNORE INTO 'notes'('id', 'body') VALUES (1, 'saved');
INSERT OR IGNORE INTO 'docs'(_rowid_, 'body') VALUES (1, 'apple');
DELETE FROM sqlite_sequence;
INSERT OR IGNORE INTO 'sqlite_sequence'(_rowid_, 'name', 'seq') VALUES (1, 'notes', 40);
PRAGMA writable_schema = off;
COMMIT;
`,
  "Python's iterdump": `BEGIN TRANSACTION;
PRAGMA writable_schema=ON;
INSERT INTO sqlite_master(type,name,tbl_name,rootpage,sql)VALUES(${DOCS});
INSERT INTO "docs" VALUES('apple');
${NOTES}
INSERT INTO "notes" VALUES(1,'saved');
INSERT INTO sqlite_master(type,name,tbl_name,rootpage,sql)VALUES(${WORDS});
INSERT INTO "words" VALUES('apple',1,1);
DELETE FROM "sqlite_sequence";
INSERT INTO "sqlite_sequence" VALUES('notes',40);
COMMIT;
PRAGMA user_version=-7;
`,
  APSW: `PRAGMA page_size=4096;
-- PRAGMA encoding='UTF-8';
PRAGMA writable_schema=ON;
BEGIN TRANSACTION;
DELETE FROM sqlite_schema WHERE name='docs' AND type='table';
INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql) VALUES(${DOCS});
INSERT INTO docs VALUES('apple');
DROP TABLE IF EXISTS notes;
${NOTES}
INSERT INTO notes VALUES(1,'saved');
DELETE FROM sqlite_schema WHERE name='words' AND type='table';
INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql) VALUES(${WORDS});
DELETE FROM main.sqlite_sequence WHERE name='notes';
INSERT INTO main.sqlite_sequence VALUES ('notes', 40);
ANALYZE notes;
pragma user_version=-7;
COMMIT TRANSACTION;
PRAGMA writable_schema=OFF;
BEGIN;
CREATE TABLE no_such_table(x,y,z);
ROLLBACK;
`,
};

describe.each(Object.entries(FORMS))('the form of %s', (tool, dump) => {
  async function expectRestored(db: Client): Promise<void> {
    const all =
      'SELECT body, term, seq, user_version FROM notes, words, sqlite_sequence, pragma_user_version';
    expect(await values(db, all)).toEqual(['saved', 'apple', 40, -7]);
    expect(await names(db)).not.toContain('no_such_table');
  }

  test('imports as a dump, also over an earlier import', async () => {
    const { db } = await nodeWith();
    const { notes, tables } = await db.import(bytes(dump));
    expect(notes).toEqual([]);
    expect(tables).toContainEqual({ name: 'words', action: 'create', rows: 0, loaded: 0 });
    await expectRestored(db);
    await db.import(bytes(dump), { existing: 'replace' });
    await expectRestored(db);
  });

  test('loads in the shell', async () => {
    const { db, url, ok } = await nodeWith();
    const path = scratch()('dump.sql');
    writeFileSync(path, dump);
    await ok('sql', '-f', path);
    await expectRestored(db);
    // On a pipe, Python's dump starts like an interactive transaction.
    if (tool.startsWith('Python')) return;
    await db.databases.create('piped');
    expect(await run(['sql', url, '--database', 'piped'], { input: dump })).toMatchObject({
      code: 0,
    });
    await expectRestored(db.database('piped'));
  });

  test('parses alike wherever the input is split into chunks', async () => {
    async function statementsOf(at: number): Promise<unknown[]> {
      const input = ' '.repeat(PIECE_BYTES - at) + dump;
      const found: unknown[] = [];
      for await (const part of openSql(fileOfBlob(new Blob([input]), 'x')).parts())
        if (part.kind === 'statement') found.push(part);
      return found;
    }
    const whole = await statementsOf(0);
    for (const at of [10, dump.indexOf('INSERT INTO main') + 1, dump.length - 5])
      expect(await statementsOf(at)).toEqual(whole);
  });
});
