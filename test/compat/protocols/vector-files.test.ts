/** Databases with vector indexes move between libSQL, `sqlite3` and Quorlite. */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { type Client, toVector } from '../../../src/exports/index.ts';
import { NO_SQLITE, nodeWith, scratch, sqlite3 } from '../../support/exports.ts';
import { names, values } from '../../support/imports.ts';
import { DIMENSIONS, vectorOf } from '../../support/libsql-vectors.ts';
import { EXACT_GRAPH } from '../../support/vectors.ts';
import { libsqlClient } from './libsql-client.ts';

const text = (seed: number): string => `'${JSON.stringify(vectorOf(seed))}'`;
const rows = (make: (seed: number) => string): string =>
  Array.from({ length: 30 }, (_, seed) => `(${make(seed)})`).join();

/** `notes_shadow` belongs to the user. libSQL also accepts a vector as text. */
const DATABASE = `
  CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, e F32_BLOB(${DIMENSIONS}));
  CREATE INDEX Near ON notes (libsql_vector_idx(e, 'metric=cosine', 'compress_neighbors=float8'${EXACT_GRAPH}));
  INSERT INTO notes VALUES ${rows((seed) => `${seed + 1}, vector32(${text(seed)})`)}, (31, NULL), (32, ${text(31)});
  CREATE TABLE words (word TEXT PRIMARY KEY, e F16_BLOB(${DIMENSIONS})) WITHOUT ROWID;
  INSERT INTO words VALUES ${rows((seed) => `'w${seed}', vector16(${text(seed)})`)};
  CREATE INDEX similar ON words (libsql_vector_idx(e, 'metric=l2'${EXACT_GRAPH})) WHERE word <> 'w4';
  CREATE TABLE notes_shadow (kept); INSERT INTO notes_shadow VALUES (1)`;
const NAMES = ['Near', 'notes', 'notes_shadow', 'similar', 'words'];
const SEARCH = `SELECT id FROM vector_top_k('Near', ${text(31)}, 3)
  UNION ALL SELECT id FROM vector_top_k('similar', vector16(${text(4)}), 3)`;

async function libsqlFile(): Promise<{ path: string; found: unknown[] }> {
  const path = scratch()('libsql.db');
  const client = libsqlClient(`file:${path}`);
  await client.executeMultiple(`${DATABASE}; ANALYZE`);
  return { path, found: (await client.execute(SEARCH)).rows.map(({ id }) => id) };
}

async function expectDatabase(db: Client, found: unknown[]): Promise<void> {
  expect(await names(db)).toEqual(NAMES);
  expect(await values(db, SEARCH)).toEqual(found);
  expect(await values(db, 'SELECT kept FROM notes_shadow')).toEqual([1]);
  expect(await values(db, 'PRAGMA integrity_check')).toEqual(['ok']);
  await expect(db.execute("INSERT INTO notes (e) VALUES (vector32('[1]'))")).rejects.toMatchObject({
    code: 'SQL_ERROR',
  });
}

async function nodeWithVectors(): Promise<Awaited<ReturnType<typeof nodeWith>>> {
  const node = await nodeWith();
  await node.db.batch(DATABASE);
  return node;
}

test('a libSQL file is imported without its shadow tables, and its indexes are rebuilt', async () => {
  const { path, found } = await libsqlFile();
  const { db } = await nodeWith();
  const { tables } = await db.import(readFileSync(path));
  expect(tables.map(({ name }) => name)).toEqual(['notes', 'words', 'notes_shadow']);
  await expectDatabase(db, found);
  await db.import(readFileSync(path), { existing: 'replace' });
  await expectDatabase(db, found);

  const { db: partial } = await nodeWith();
  await partial.import(readFileSync(path), { only: ['notes', 'words'], skip: ['similar'] });
  expect(await names(partial)).toEqual(['Near', 'notes', 'words']);
});

test.skipIf(NO_SQLITE)('so is its dump, also through the shell', async () => {
  const { path, found } = await libsqlFile();
  const dump = scratch()('dump.sql');
  // Statistics alone would make the shell import it.
  await writeFile(dump, sqlite3(path, 'DROP TABLE sqlite_stat1;\n.dump'));
  for (const command of [['import'], ['sql', '-f']]) {
    const target = await nodeWith();
    await target.ok(...command, dump);
    await expectDatabase(target.db, found);
  }
});

test.each([
  ['out.db', 'import'],
  ['out.sql', 'import'],
  ['out.sql', 'sql -f'],
  ['out/', 'import'],
])('the export %s gets its indexes back from quorlite %s', async (name, command) => {
  const source = await nodeWithVectors();
  const path = scratch()(name);
  expect(await source.ok('export', path)).toMatch(/index Near .*\n.*index similar /);
  const target = await nodeWith();
  await target.ok(...command.split(' '), path);
  await expectDatabase(target.db, await values(source.db, SEARCH));
});

test.each([{}, { tables: ['notes'] }, { format: 'sql' as const }])(
  'libSQL writes to the export %j, and builds the index from its definition',
  async (options) => {
    const { db } = await nodeWithVectors();
    const path = scratch()('out');
    await writeFile(path, db.export(options));
    const libsql = libsqlClient(`file:${path}${options.format ? '.db' : ''}`);
    if (options.format) await libsql.executeMultiple(readFileSync(path, 'utf8'));
    await libsql.execute(`INSERT INTO notes VALUES (99, vector32(${text(99)}))`);
    const { rows } = await libsql.execute('SELECT create_vector_index FROM Near_definition');
    await libsql.execute(rows[0]![0] as string);
    const nearest = `SELECT id FROM vector_top_k('Near', ${text(99)}, 1)`;
    expect((await libsql.execute(nearest)).rows[0]![0]).toBe(99);

    // The file now has both the index and its placeholder.
    const { db: back } = await nodeWith();
    await back.import(readFileSync(`${path}${options.format ? '.db' : ''}`));
    expect(await values(back, nearest)).toEqual([99]);
    expect(await names(back)).not.toContain('Near_definition');
  },
);

test.skipIf(NO_SQLITE)('an export survives changes in sqlite3', async () => {
  const { db } = await nodeWithVectors();
  const path = scratch()('out.db');
  await writeFile(path, db.export());
  const changes = `PRAGMA integrity_check; DROP TABLE words;
    CREATE TABLE next (id INTEGER PRIMARY KEY, e F32_BLOB(${DIMENSIONS}), more);
    INSERT INTO next SELECT id + 100, e, 1 FROM notes; DROP TABLE notes; ALTER TABLE next RENAME TO notes; VACUUM`;
  expect(sqlite3(path, changes)).toBe('ok');
  const { db: back } = await nodeWith();
  const { notes } = await back.import(readFileSync(path));
  expect(notes).toEqual([expect.stringContaining('similar_definition')]);
  expect(await values(back, `SELECT id FROM vector_top_k('Near', ${text(0)}, 1)`)).toEqual([101]);
});

test('the placeholder never takes the name of another object', async () => {
  const { db } = await nodeWithVectors();
  await db.execute('CREATE TABLE near_DEFINITION (a)');
  const path = scratch()('out.db');
  await writeFile(path, db.export());
  const { db: back } = await nodeWith();
  await back.import(readFileSync(path));
  expect(await names(back)).toEqual(await names(db));
});

test("toVector agrees with libSQL's vector_extract in every format and length", async () => {
  const libsql = libsqlClient(':memory:');
  for (const type of ['32', '64', '16', 'b16', '8', '1bit']) {
    for (let length = 1; length <= 24; length++) {
      const given = JSON.stringify([0, 1, 2].flatMap(vectorOf).slice(0, length));
      const sql = `SELECT vector${type}(?1), vector_extract(vector${type}(?1))`;
      const row = (await libsql.execute({ sql, args: [given] })).rows[0]!;
      expect([...toVector(new Uint8Array(row[0] as ArrayBuffer))], `${type}, ${length}`).toEqual(
        JSON.parse(row[1] as string).map((element: number) => expect.closeTo(element, 5)),
      );
    }
  }
});
