/** Migration directories, including files altered by editors, Git or other systems. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Client } from '../../client/contract.ts';
import { startNode } from '../node/start-node.ts';
import type { RunningNode } from './running-node.ts';

let root = '';
let folder = '';
let node: RunningNode;
let db: Client;
let next = 0;

beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'quorlite-migrations-'));
});
afterAll(() => rmSync(root, { recursive: true }));
beforeEach(async () => {
  folder = join(root, `migrations ${next++}`);
  mkdirSync(folder);
  await begin();
});
afterEach(() => node.shutdown());

async function begin(): Promise<void> {
  node = await startNode({ storage: 'memory', log: 'silent' });
  db = node.client;
}

function save(file: string, text: string | Uint8Array): void {
  writeFileSync(join(folder, file), text);
}

function utf16(text: string): Buffer {
  return Buffer.from(`\ufeff${text}`, 'utf16le');
}

test('an error about the step budget names the pending files', async () => {
  await db.databases.create('limited', { limits: { writeSteps: 1000 } });
  const limited = db.database('limited');
  const [first, endless] = ['1_first.sql', '2_endless.sql'].map((file) => join(folder, file));
  const sql =
    'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) SELECT max(n) FROM c';
  save('1_first.sql', 'CREATE TABLE t (x)');
  save('2_endless.sql', `INSERT INTO t ${sql}`);
  await expect(limited.migrate(folder)).rejects.toMatchObject({
    code: 'SQL_TIMEOUT',
    message: expect.stringContaining(`${first} to ${endless}: `),
    hint: expect.stringContaining('--to 1'),
  });
  await limited.migrate([{ id: 1, name: 'first', sql: 'CREATE TABLE t (x)' }]);
  const error = await limited.migrate(folder).catch((thrown: Error) => thrown);
  expect(error).toMatchObject({ code: 'SQL_TIMEOUT', message: expect.stringContaining(endless!) });
  expect(error).not.toMatchObject({ message: expect.stringContaining(first!) });
});

test.each(['20260131120000_init/migration.sql', '001_users.js'])(
  'a directory with only %s does not count as empty',
  async (file) => {
    mkdirSync(dirname(join(folder, file)), { recursive: true });
    save(file, 'CREATE TABLE t (x)');
    await expect(db.migrate(folder)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  },
);

test('migrations run in numeric order, and other files are ignored', async () => {
  save('2_fill.sql', 'INSERT INTO t VALUES (1)');
  save('10_more.SQL', 'INSERT INTO t VALUES (2)');
  save('1_create_t.sql', 'CREATE TABLE t (x)');
  save('README.md', 'no migration');
  save('3_notes.md', 'none either');
  save('2_fill.sql~', 'what an editor keeps');
  save('._1_create_t.sql', 'what a Mac leaves on other disks');
  expect(await db.migrate(folder)).toMatchObject({
    applied: [
      { id: 1, name: 'create_t' },
      { id: 2, name: 'fill' },
      { id: 10, name: 'more' },
    ],
    current: 10,
  });
});

describe('invalid input is rejected with its path', () => {
  test.each([
    ['create.sql', '', 'create.sql is not named NUMBER_NAME.sql'],
    ['1_a.sql.txt', 'SELECT 1', '1_a.sql.txt does not end with .sql'],
    ['1_a.txt', 'SELECT 1', '1_a.txt does not end with .sql'],
    ['1_a.SQL~', 'SELECT 1', '1_a.SQL~ does not end with .sql'],
    [
      '1_a.sql',
      Buffer.from("\nSELECT 'M\xfcnchen'", 'latin1'),
      '1_a.sql:2: the file is not valid UTF-8',
    ],
    ['1_a.sql', utf16('SELECT 1').subarray(2), '1_a.sql:1: this is not a text file'],
  ])('%s', async (file, text, message) => {
    save(file, text);
    await expect(db.migrate(folder)).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      outcome: 'not-applied',
      message: expect.stringContaining(join(folder, message)),
    });
  });

  test.each(['V1__init.sql', '2024-01-02-030405_init/up.sql'])(
    "another tool's %s, with advice on how to convert it",
    async (file) => {
      mkdirSync(dirname(join(folder, file)), { recursive: true });
      save(file, 'CREATE TABLE t (a)');
      await expect(db.migrate(folder)).rejects.toMatchObject({
        code: 'BAD_REQUEST',
        hint: expect.stringMatching(/0001_NAME\.sql.*migrate baseline/),
      });
    },
  );

  test('a missing directory, a file as the directory, a directory as a file, and a duplicate number', async () => {
    await expect(db.migrate('no/where')).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: `no/where: there is no such directory in ${process.cwd()}`,
    });
    save('1_a.sql', '');
    await expect(db.migrate(join(folder, '1_a.sql'))).rejects.toThrow('not a directory');
    save('01_b.sql', '');
    await expect(db.migrate(folder)).rejects.toThrow(/01_b\.sql and .*1_a\.sql have the same/);
    rmSync(join(folder, '01_b.sql'));
    mkdirSync(join(folder, '2_c.sql'));
    await expect(db.migrate(folder)).rejects.toThrow('2_c.sql: this is a directory');
  });
});

const SQL = "-- Städte\nCREATE TABLE t (x);\nINSERT INTO t VALUES ('München');\n";

test.each([
  ['UTF-8 with a mark', `\ufeff${SQL}`],
  ['UTF-16', utf16(SQL)],
  ['Windows line ends', SQL.replaceAll('\n', '\r\n')],
  ['carriage returns alone', SQL.replaceAll('\n', '\r')],
  ['no last line end', SQL.trimEnd()],
  ['a Ctrl-Z at its end', `${SQL}\x1a`],
])('%s is the same migration, whichever was applied first', async (_, saved) => {
  for (const [first, second] of [
    [SQL, saved],
    [saved, SQL],
  ] as const) {
    save('1_cities.sql', first);
    expect(await db.migrate(folder)).toMatchObject({ current: 1, applied: [{ id: 1 }] });
    expect(await db.query('SELECT x FROM t')).toEqual([{ x: 'München' }]);
    save('1_cities.sql', second);
    save('2_more.sql', 'INSERT INTO t VALUES (2)');
    expect(await db.migrate(folder)).toMatchObject({ current: 2, applied: [{ id: 2 }] });
    rmSync(join(folder, '2_more.sql'));
    await node.shutdown();
    await begin();
  }
});

describe('errors name the file and line', () => {
  const orders = 'CREATE TABLE t (x UNIQUE);\r\n\r\n-- three; no more\r\n';
  test.each([
    ['a token', `${orders}SELECT 1,\r\n  FORM t;`, 5, 'SQL_ERROR'],
    [
      'a constraint',
      `${orders}INSERT INTO t VALUES (1); INSERT INTO t\nVALUES (1)`,
      4,
      'SQL_CONSTRAINT',
    ],
    ['behind a mark', `\ufeff${orders}SELECT y FROM t`, 4, 'SQL_ERROR'],
  ])('%s', async (_, text, line, code) => {
    save('1_first.sql', 'SELECT 1');
    save('3_orders.sql', text);
    const error = await db.migrate(folder).catch((failed: unknown) => failed);
    expect(error).toMatchObject({
      code,
      outcome: 'applied',
      hint: expect.stringContaining('migration 1 was applied'),
    });
    expect(String(error)).toContain(
      `${join(folder, '3_orders.sql')}:${line}: migration 3 "orders"`,
    );
  });

  test('a modified migration is reported with its file', async () => {
    save('1_a.sql', 'SELECT 1');
    await db.migrate(folder);
    save('1_a.sql', 'SELECT 2');
    await expect(db.migrate(folder)).rejects.toMatchObject({
      code: 'MIGRATION_MISMATCH',
      message: `${join(folder, '1_a.sql')}: migration 1 "a" was already applied with different SQL`,
    });
  });
});
