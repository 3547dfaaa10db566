/** Dumps with and without the rowids to which their search indexes refer. */
import { buffer } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { NO_SQLITE, nodeWith, sqlite3 } from '../../../support/exports.ts';
import { bytes, fileWith, refusal, values } from '../../../support/imports.ts';

const SCHEMA = `CREATE TABLE docs (slug TEXT PRIMARY KEY, body);
  CREATE TABLE keyed (id INTEGER PRIMARY KEY, body);
  CREATE VIEW numbered AS SELECT rowid AS id, body FROM docs;
  CREATE VIEW shown AS SELECT * FROM numbered;
  CREATE VIRTUAL TABLE boxes USING rtree (id, low, high);
  CREATE TRIGGER added AFTER INSERT ON docs BEGIN INSERT INTO boxes VALUES (new.rowid, 0, 1); END;
  INSERT INTO docs VALUES ('a', 'apple'), ('b', 'banana'), ('c', 'cherry');
  DELETE FROM docs WHERE slug = 'a';
  INSERT INTO keyed SELECT * FROM shown;`;
const INDEXES = {
  direct: 'content=docs',
  unsized: 'content=docs, columnsize=0',
  viewed: 'content=shown, content_rowid=id',
  intact: 'content=keyed',
};

test.skipIf(NO_SQLITE).each([
  ['.dump', [/direct is rebuilt/, /unsized is rebuilt/, /viewed is rebuilt/]],
  ['.dump --preserve-rowids', []],
])('after %s, an index is right or refused (needs sqlite3)', async (command, expected) => {
  const indexes = Object.entries(INDEXES).map(
    ([name, options]) => `CREATE VIRTUAL TABLE ${name} USING fts5 (body, ${options});
      INSERT INTO ${name} (${name}) VALUES ('rebuild');`,
  );
  const { db } = await nodeWith();
  const dump = bytes(sqlite3(fileWith(SCHEMA + indexes.join('')), command));
  const skip = command === '.dump' ? ['boxes', 'added'] : undefined;
  if (skip) expect(await refusal(db.import(dump))).toContain('boxes could refer to the wrong rows');
  const { notes } = await db.import(dump, { skip });
  expect(notes).toEqual(expected.map((pattern) => expect.stringMatching(pattern)));
  for (const name of Object.keys(INDEXES))
    expect(await values(db, `SELECT body FROM ${name}('banana')`), name).toEqual(['banana']);
});

test.skipIf(NO_SQLITE)('a dump needs no rowids if they have no gaps (needs sqlite3)', async () => {
  const { db } = await nodeWith();
  await db.import(bytes(sqlite3(fileWith(SCHEMA.replace(/DELETE .*/, '')), '.dump')));
  const found = 'SELECT slug FROM boxes JOIN docs ON docs.rowid = id WHERE id = 2';
  expect(await values(db, found)).toEqual(['b']);
});

test('a dump with rowids can be appended to a table that has the same ones', async () => {
  const { db } = await nodeWith();
  await db.batch(`CREATE VIRTUAL TABLE boxes USING rtree (id, low, high);
    CREATE TABLE log (line); INSERT INTO log (rowid, line) VALUES (7, 'a')`);
  await db.import(await buffer(db.export({ format: 'sql' })), {
    existing: 'append',
    skip: ['boxes'],
  });
  expect(await values(db, 'SELECT rowid, line FROM log')).toEqual([7, 'a', 8, 'a']);
});

test('a table that is exported alone returns with the rowids that an index stores', async () => {
  const { db } = await nodeWith();
  await db.batch(`CREATE VIRTUAL TABLE words USING fts5 (line);
    CREATE TABLE log (line); INSERT INTO log (rowid, line) VALUES (2, 'a'), (3, 'b');
    INSERT INTO words (rowid, line) SELECT rowid, line FROM log`);
  await db.import(await buffer(db.export({ format: 'sql', tables: ['log'] })), {
    existing: 'replace',
  });
  const found = "SELECT log.line FROM words('a') JOIN log ON log.rowid = words.rowid";
  expect(await values(db, found)).toEqual(['a']);
});
