/**
 * Effects of an import on related tables, indexes and triggers, and values that depend on earlier
 * statements.
 */
import { writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { NO_SQLITE, nodeWith, scratch } from '../../../support/exports.ts';
import { bytes, bytesWith, names, refusal, values } from '../../../support/imports.ts';

const REPLACE = { existing: 'replace' } as const;
const APPEND = { existing: 'append' } as const;
const USERS = `CREATE TABLE users (id INTEGER PRIMARY KEY, name); INSERT INTO users VALUES (1, 'ada');
  CREATE TABLE posts (author REFERENCES users (id));`;
const SEARCH = `CREATE VIRTUAL TABLE search USING fts5(name, content=users, content_rowid=id);
  INSERT INTO search (search) VALUES ('rebuild');`;

test('a parent table cannot be replaced by a table without the referenced key', async () => {
  const { db } = await nodeWith(USERS);
  const keyless = db.import(bytes('CREATE TABLE users (id, name)'), REPLACE);
  expect(await refusal(keyless)).toContain('posts(author) does not refer to a unique key of users');
  await db.execute('INSERT INTO posts VALUES (1)');
  await db.import(bytes('CREATE TABLE users (ID UNIQUE); INSERT INTO users VALUES (1)'), REPLACE);
  await db.execute('INSERT INTO posts VALUES (1)');
});

test('only DROP TABLE drops a table, and the plan reports it', async () => {
  const { db } = await nodeWith(USERS);
  await db.import(bytes('DROP INDEX IF EXISTS posts; DROP VIEW IF EXISTS posts'), REPLACE);
  expect(await names(db)).toContain('posts');
  const { notes } = await db.import(bytes('DROP TABLE posts'), { ...REPLACE, dryRun: true });
  expect(notes).toEqual(['table posts is dropped, and the input does not recreate it']);
});

test('a full-text index follows its replaced content, and its shadow tables are protected', async () => {
  const { db } = await nodeWith(USERS + SEARCH);
  await db.import(bytes(USERS.replace('ada', 'bob')), REPLACE);
  expect(await values(db, "SELECT name FROM search('bob NOT ada')")).toEqual(['bob']);
  expect(await refusal(db.import(bytes('CREATE TABLE search_config (a)'), REPLACE))).toContain(
    'holds the data of search',
  );
});

test('an object that cannot be imported is left out only if it is named', async () => {
  const { db } = await nodeWith(USERS + SEARCH);
  const input = bytes(`CREATE TABLE users (id INTEGER PRIMARY KEY, name); CREATE TABLE log (id);
    INSERT INTO users VALUES (2, 'bob'); CREATE INDEX by_name ON users (name);
    CREATE VIRTUAL TABLE search USING fts5(name);
    CREATE TABLE tags (id); CREATE TRIGGER note AFTER INSERT ON tags BEGIN INSERT INTO log VALUES (1); END;`);
  expect(await refusal(db.import(input, { ...APPEND, skip: ['log'] }))).toMatch(
    /^NOT_SUPPORTED .*index by_name .*table search .*trigger note needs log .*`skip` to log,by_name,search,note;/,
  );
  expect(await refusal(db.import(input, { only: ['tags'] }))).toContain('note needs log');
  expect(await values(db, 'SELECT id FROM users')).toEqual([1]);
  await db.import(input, { ...APPEND, skip: ['log', 'by_name', 'search', 'note'] });
  expect(await values(db, 'SELECT id FROM users')).toEqual([1, 2]);
});

test('a dump that is cut off anywhere replaces nothing', async () => {
  const { db } = await nodeWith(USERS);
  const dump = `PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE users (id INTEGER PRIMARY KEY, name);
INSERT INTO users VALUES(1,'bob');\nCOMMIT`;
  for (let end = dump.indexOf('CREATE'); end < dump.length; end++) {
    const cut = bytes(dump.slice(0, end));
    expect(await refusal(db.import(cut, { ...REPLACE, format: 'sql' }))).toMatch(/^BAD_REQUEST/);
  }
  expect(await values(db, 'SELECT name FROM users')).toEqual(['ada']);
});

test('appended rows may violate foreign keys with allowDangling', async () => {
  const { db } = await nodeWith(USERS);
  await db.import(bytes('author\n7\n'), { table: 'posts', allowDangling: true });
  expect(await values(db, 'SELECT * FROM posts')).toEqual([7]);
  expect(await refusal(db.execute('INSERT INTO posts VALUES (8)'))).toContain('FOREIGN KEY');
});

test.each([
  "INSERT INTO a VALUES (40, 'x'); INSERT INTO a (n) VALUES ('y'); CREATE TABLE b (id); INSERT INTO b VALUES (last_insert_rowid())",
  "INSERT INTO sqlite_sequence VALUES ('a', 40); INSERT INTO a (n) VALUES ('y'); CREATE VIEW b AS SELECT id FROM a",
])('a script gets the ids that SQLite gives: %s', async (script) => {
  const { db } = await nodeWith();
  await db.import(bytes(`CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT, n); ${script}`));
  expect(await values(db, 'SELECT id FROM b')).toEqual([41]);
});

test.each([
  ['INSERT INTO a VALUES (1), (2), (3); CREATE TABLE c (x)', 3, 3],
  ['INSERT INTO a VALUES (1), (2); INSERT INTO a VALUES (3)', 1, 3],
  ['INSERT INTO a VALUES (1), (2); DELETE FROM a WHERE id = 1', 1, 1],
  ['INSERT INTO a VALUES (1); INSERT OR IGNORE INTO a VALUES (1), (2), (3)', 2, 3],
  ['INSERT INTO a VALUES (1); INSERT OR IGNORE INTO a VALUES (1)', 0, 1],
])('a script gets the changes() that SQLite gives: %s', async (script, changes, rows) => {
  const { db } = await nodeWith();
  const tables = 'CREATE TABLE a (id INTEGER PRIMARY KEY); CREATE TABLE b (n)';
  await db.import(bytes(`${tables}; ${script}; INSERT INTO b VALUES (changes())`));
  expect(await values(db, 'SELECT n FROM b')).toEqual([changes]);
  expect(await values(db, 'SELECT count(*) FROM a')).toEqual([rows]);
});

test('triggers that would fail in Quorlite are reported', async () => {
  const { db } = await nodeWith();
  const { notes } = await db.import(
    bytes(`CREATE TABLE t (a, b, c AS (1));
      CREATE TRIGGER i AFTER INSERT ON t BEGIN SELECT 1; END;
      CREATE TRIGGER u AFTER UPDATE OF b ON t BEGIN SELECT datetime("now"); END;
      CREATE TRIGGER d AFTER DELETE ON t BEGIN SELECT mine(); END;`),
  );
  expect(notes).toEqual([
    expect.stringContaining('trigger u of t fail: no such column: "now"'),
    expect.stringContaining('no such function: mine'),
  ]);
});

test('quorlite sql --json prints a result for each statement of a script that fits in a transaction', async () => {
  const { ok } = await nodeWith();
  const path = scratch()('schema.sql');
  const rows = `INSERT INTO t VALUES ('${'x'.repeat(400_000)}');\n`.repeat(3);
  writeFileSync(
    path,
    `BEGIN;\nCREATE VIRTUAL TABLE f USING fts5(a);\nCREATE TABLE t (a);\n${rows}COMMIT;\n`,
  );
  expect((await ok('sql', '--json', '-f', path)).match(/^{"rowsAffected"/gm)).toHaveLength(5);
});

describe.skipIf(NO_SQLITE)('an appended file', () => {
  test('never gives a row a different default value', async () => {
    const { db } = await nodeWith("CREATE TABLE t (a, role DEFAULT 'admin')");
    const file = (role: string): Uint8Array =>
      bytesWith(
        `CREATE TABLE t (a); INSERT INTO t VALUES (1); ALTER TABLE t ADD role DEFAULT '${role}';`,
      );
    expect(await refusal(db.import(file('guest'), APPEND))).toContain('older than its column role');
    await db.import(file('admin'), APPEND);
    expect(await values(db, 'SELECT * FROM t')).toEqual([1, 'admin']);
  });

  test('creates a full-text index that covers old and new rows', async () => {
    const { db } = await nodeWith(USERS);
    await db.import(bytesWith(USERS.replace("1, 'ada'", "2, 'bob'") + SEARCH), APPEND);
    expect(await values(db, "SELECT name FROM search('ada OR bob')")).toEqual(['ada', 'bob']);
  });
});

test("a note names the definitions and statements that use 'localtime'", async () => {
  const { db } = await nodeWith();
  const { notes } = await db.import(
    bytes(`CREATE TABLE log (at DEFAULT (datetime('now', 'LocalTime')));
      CREATE TABLE words (a, b); INSERT INTO words VALUES (1, 'localtime');
      INSERT INTO log VALUES (datetime('2020-01-01', 'utc'));`),
  );
  expect(notes[0]).toMatch(/UTC.*'localtime'.* table log, line 3;/);
});

test('a note names each object that will fail, and no other', async () => {
  const { db } = await nodeWith(USERS);
  const { notes } = await db.import(
    bytes(`CREATE TABLE t (a DEFAULT (own()), b DEFAULT "(none)", c DEFAULT (abs(1)));
      CREATE TABLE orphan (a REFERENCES gone);
      CREATE VIRTUAL TABLE f USING fts5(a, content=gone);
      CREATE TRIGGER fine AFTER INSERT ON t WHEN new.a BEGIN SELECT RAISE(ABORT, 'no'); END;
      CREATE TRIGGER quoted AFTER INSERT ON t BEGIN UPDATE t SET a = "x"; END;
      CREATE TRIGGER calling AFTER INSERT ON t WHEN other(new.a) BEGIN SELECT 1; END;
      CREATE TRIGGER misspelt AFTER DELETE ON t BEGIN SELECT old.d; END;
      UPDATE t SET a = 1;
      CREATE VIEW late AS SELECT "x";`),
  );
  expect(notes.filter((note) => / fail: | be read: /.test(note))).toEqual(
    [
      /default of t\.a .*own.*; create it again/,
      /foreign key of orphan .*gone; create that table/,
      /table f .*gone/,
      /trigger quoted .*"x".*`dialect`/,
      /trigger calling .*other/,
      /trigger misspelt .*old\.d/,
      /view late .*"x"/,
    ].map((pattern) => expect.stringMatching(pattern)),
  );
});

test('a note names a table with more cascading deletes than a statement may have', async () => {
  const { db } = await nodeWith();
  const keys = Array.from({ length: 3 }, (_, n) => `a${n} REFERENCES parent ON DELETE CASCADE`);
  const children = Array.from({ length: 667 }, (_, n) => `CREATE TABLE child${n} (${keys});`);
  const { notes } = await db.import(
    bytes(`CREATE TABLE parent (id INTEGER PRIMARY KEY); ${children.join('\n')}`),
  );
  expect(notes).toEqual([expect.stringMatching(/^deletes from parent fail: .*ON DELETE/)]);
});
