/** JSON and Excel files through every entry point, and into existing tables. */
import { writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { AWKWARD, nodeWith, scratch } from '../../../support/exports.ts';
import { bytes, names, values } from '../../../support/imports.ts';
import { workbookParts, zipped } from './workbook.ts';

const WORKBOOK = await zipped(workbookParts([['id'], [['1']], [['2']], [['3']]]));

test.each<[string, Uint8Array, unknown[]]>([
  ['a.xlsx', WORKBOOK, [1, 2, 3]],
  ['a.json', bytes('[{"id": 1}, {"id": 2}]'), [1, 2]],
  ['a.txt', Buffer.from('\ufeffid\tname\r\n1,5\tMüller\r\n', 'utf16le'), [1.5]],
])('%s imports through the client, the CLI, the shell and HTTP', async (name, content, ids) => {
  const { db, ok, url } = await nodeWith();
  const path = scratch()(name);
  writeFileSync(path, content);
  await db.import(content, { name });
  await ok('import', path, '--table', 'b');
  await ok('sql', '-c', `.import "${path}" c`);
  await fetch(`${url}/v1/import?table=d`, { method: 'POST', body: new Uint8Array(content) });
  for (const table of 'abcd') expect(await values(db, `SELECT id FROM ${table}`)).toEqual(ids);
});

test('CLI errors name the relevant flags, and the flags take effect', async () => {
  const { db, ok, cli } = await nodeWith();
  const path = scratch()('t.tsv');
  writeFileSync(path, 'a\tb\nx\\ny\t\\N\nz\n');
  expect((await cli('import', path)).stderr).toMatch(/--escapes.*--no-escapes/);
  expect((await cli('import', path, '--escapes')).stderr).toContain('--ragged');
  for (const [flag, ...rest] of [
    ['--sheet', 'x'],
    ['--delimiter', ';', '--pages'],
  ])
    expect(await cli('import', path, flag!, ...rest)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`${flag} does not apply`),
    });
  await ok('import', path, '--escapes', '--ragged');
  expect(await values(db, 'SELECT * FROM t')).toEqual(['x\ny', null, 'z', null]);
});

test('exported JSON Lines create a table with the same values and types', async () => {
  const { db } = await nodeWith(AWKWARD);
  await db.import(db.export({ format: 'jsonl', tables: ['../odd "name", 1'] }), { table: 'copy' });
  const terms = ['"a,b"', '"2"', '"=c"', 'd'].map((column) => `${column}, typeof(${column})`);
  expect(await values(db, `SELECT ${terms} FROM copy`)).toEqual(
    await values(db, `SELECT ${terms} FROM "../odd ""name"", 1"`),
  );
});

test('a table with 2,000 columns is imported and exported in every format', async () => {
  const { db } = await nodeWith();
  const numbers = Array.from({ length: 2000 }, (_, i) => i);
  const csv = `${numbers.map((i) => `column_${i}`)}\n${`${numbers}\n`.repeat(40)}`;
  await db.import(bytes(csv), { table: 'wide' });
  for (const format of ['sqlite', 'sql', 'jsonl'] as const) {
    const { db: copy } = await nodeWith();
    const exported = db.export({ format, tables: ['wide'] });
    await copy.import(exported, format === 'jsonl' ? { table: 'wide' } : {});
    const expected = new Array(40).fill(numbers).flat();
    expect(await values(copy, 'SELECT * FROM wide'), format).toEqual(expected);
  }
}, 60_000);

test('in an existing table a missing key gets the default, and an unknown key is refused', async () => {
  const { db } = await nodeWith("CREATE TABLE t (id INTEGER PRIMARY KEY, role DEFAULT 'guest')");
  await db.import(bytes('{"ID": 5}\n{"role": null}\n{"role": "x", "ID": 9}'), { table: 't' });
  await expect(db.import(bytes('{"rol": 1}'), { table: 't' })).rejects.toMatchObject({
    code: 'BAD_REQUEST',
  });
  expect(await values(db, 'SELECT * FROM t')).toEqual([5, 'guest', 6, null, 9, 'x']);
});

test('a MySQL dump that SQLite could parse imports nothing', async () => {
  const { db } = await nodeWith();
  const dump = bytes(
    "-- MySQL dump 10.13\nCREATE TABLE `t` (a);\nINSERT INTO `t` VALUES ('a\\nb');",
  );
  await expect(db.import(dump)).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    outcome: 'not-applied',
  });
  expect(await names(db)).toEqual([]);
});
