/** Directories of Drizzle, Prisma and Wrangler, through `db.migrate` and through the adapters. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Client, MigrateOptions } from '../../client/contract.ts';
import { migrate as migrateD1 } from '../../features/compat/adapters/d1/migrator.ts';
import { migrate as migrateDrizzle } from '../../features/compat/adapters/drizzle/migrator.ts';
import { migrate as migratePrisma } from '../../features/compat/adapters/prisma/migrator.ts';
import { startNode } from '../node/start-node.ts';
import type { RunningNode } from './running-node.ts';

type Files = { readonly [path: string]: string };
type Adapter = (options?: MigrateOptions) => Promise<unknown>;

const root = mkdtempSync(join(tmpdir(), 'quorlite-formats-'));
let node: RunningNode;
let db: Client;
let folder = '';
let next = 0;

beforeAll(async () => {
  node = await startNode({ storage: 'memory', log: 'silent' });
});
afterAll(async () => {
  await node.shutdown();
  rmSync(root, { recursive: true });
});
beforeEach(async () => {
  const name = `project-${next++}`;
  folder = join(root, name, 'migrations');
  await node.client.databases.create(name);
  db = node.client.database(name);
  await db.execute('CREATE TABLE runs (name)');
});

function save(files: Files): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
}

const run = (name: string): string => `INSERT INTO runs VALUES ('${name}');`;
const [A, B, C] = [run('a'), run('b'), run('c')];

async function runs(): Promise<string> {
  return (await db.queryColumn('SELECT name FROM runs ORDER BY rowid')).join('');
}

function flat(scripts: readonly string[]): Files {
  return Object.fromEntries(scripts.map((sql, at) => [`000${at}_f.sql`, sql]));
}

function nested(scripts: readonly string[]): Files {
  return Object.fromEntries(scripts.map((sql, at) => [`2026010100000${at}_f/migration.sql`, sql]));
}

function journal(scripts: readonly string[]): Files {
  const entries = scripts.map((_, idx) => ({ idx, when: 1e12 + idx * 1500, tag: `000${idx}_f` }));
  return { ...flat(scripts), 'meta/_journal.json': JSON.stringify({ entries }) };
}

function config(...databases: object[]): Files {
  return { '../wrangler.json': JSON.stringify({ d1_databases: databases }) };
}

const drizzle: Adapter = (options) =>
  migrateDrizzle({ $client: db }, { migrationsFolder: folder, ...options });
const prisma: Adapter = (options) => migratePrisma(db, { migrationsFolder: folder, ...options });
const wrangler: Adapter = (options) => migrateD1(db, { migrationsFolder: folder, ...options });
const generic: Adapter = (options) => db.migrate(folder, options);

/** What 0.7 sent for a directory with files named `NUMBER_NAME.sql`, whatever its tool. */
function asOwn(...scripts: string[]): Promise<unknown> {
  return db.migrate(scripts.map((sql, id) => ({ id, name: 'f', sql })));
}

const FORMATS: [
  name: string,
  files: (scripts: string[]) => Files,
  adapter: Adapter,
  table: string,
][] = [
  ['Drizzle', journal, drizzle, '__drizzle_migrations'],
  [
    'Drizzle 1.0',
    (all) => ({ ...nested(all), '20260101000000_f/snapshot.json': '{}' }),
    drizzle,
    '__drizzle_migrations',
  ],
  [
    'Prisma',
    (all) => ({ ...nested(all), 'migration_lock.toml': '' }),
    prisma,
    '_prisma_migrations',
  ],
  ['Wrangler', (all) => ({ ...flat(all), ...config({}) }), wrangler, 'd1_migrations'],
];

describe.each(FORMATS)('%s', (_, filesOf, adapter, table) => {
  test('db.migrate and the adapter keep one record', async () => {
    save(filesOf([A]));
    await generic();
    expect(await db.queryValue(`SELECT count(*) FROM ${table}`)).toBe(1);
    save(filesOf([A, B]));
    await adapter();
    save(filesOf([A, B, C]));
    await Promise.all([generic(), adapter(), generic()]);
    expect(await runs()).toBe('abc');
    expect(await db.queryValue(`SELECT count(*) FROM ${table}`)).toBe(3);
  });

  test('an error names the file and line, and a dialect that applies it', async () => {
    save(filesOf([A, 'SELECT 1;--> statement-breakpoint\n\nINSERT INTO runs SELECT "b"']));
    const error = await adapter().catch((thrown) => thrown);
    expect(error).toMatchObject({
      message: expect.stringMatching(/1_f(\/migration)?\.sql:3: /),
      hint: expect.stringContaining('stay applied'),
    });
    await adapter({ dialect: /dialect: '(\w+)'/.exec(String(error))![1] as 'sqlite' });
    expect(await runs()).toBe('ab');
  });
});

describe.each([...FORMATS, ['Quorlite', flat, generic, ''] as (typeof FORMATS)[0]])(
  '%s',
  (_, filesOf, adapter) => {
    test('files can have transactions, and each is still atomic', async () => {
      const first = `PRAGMA foreign_keys=OFF; BEGIN IMMEDIATE; SAVEPOINT s; ${A} RELEASE s; END TRANSACTION;
      begin; CREATE TRIGGER r AFTER DELETE ON runs BEGIN SELECT 1; END; commit; PRAGMA foreign_keys=ON; VACUUM`;
      for (const last of ['nonsense', 'ROLLBACK']) {
        save(filesOf([first, `BEGIN; ${B} COMMIT; BEGIN; ${last}`]));
        await expect(adapter()).rejects.toThrow('failed');
        expect(await runs()).toBe('a');
      }
    });

    test("the dialect 'sqlite' lets a file switch foreign keys off, and is not needed again", async () => {
      await db.batch(`CREATE TABLE p (a PRIMARY KEY); CREATE TABLE c (a REFERENCES p ON DELETE CASCADE);
      INSERT INTO p VALUES ('x'); INSERT INTO c VALUES ('x')`);
      save(
        filesOf(['PRAGMA foreign_keys=OFF; DELETE FROM p; INSERT INTO p VALUES ("x"); SELECT"x"']),
      );
      await adapter({ dialect: 'sqlite' });
      expect(await adapter()).toMatchObject({ applied: [] });
      expect(await db.queryColumn('SELECT a FROM c')).toEqual(['x']);
    });

    test('a rebuild reports the triggers that it drops', async () => {
      const trigger = (name: string) =>
        `CREATE TRIGGER ${name} AFTER DELETE ON runs BEGIN SELECT 1; END;`;
      await db.execute(trigger('older'));
      const rebuild = 'CREATE TABLE n (name); DROP TABLE runs; ALTER TABLE n RENAME TO runs;';
      save(filesOf([trigger('lost') + trigger('kept'), rebuild + trigger('kept')]));
      expect(await adapter()).toMatchObject({
        droppedTriggers: ['older', 'lost'].map((name) => ({ name, table: 'runs' })),
      });
      expect(await adapter()).not.toHaveProperty('droppedTriggers');
    });
  },
);

test('a list reports the triggers of its own migrations', async () => {
  const trigger = 'CREATE TRIGGER r AFTER DELETE ON runs BEGIN SELECT 1; END';
  await asOwn(trigger);
  expect(await asOwn(trigger, 'DROP TABLE runs; CREATE TABLE runs (a)')).toMatchObject({
    droppedTriggers: [{ name: 'r', table: 'runs' }],
  });
});

test('only the Up section of a file with a transaction runs', async () => {
  save(flat([`-- +goose Up\nBEGIN;\n${A}\nCOMMIT;\n-- +goose Down\nBEGIN;\n${B}\nCOMMIT;`]));
  await generic({ dialect: 'd1' });
  expect(await runs()).toBe('a');
});

describe('a file that another record lists does not run again', () => {
  const first = () => asOwn(A, B);
  const custom: Adapter = () => drizzle({ migrationsTable: 'mine' });
  test.each<[string, (scripts: string[]) => Files, Adapter, Adapter]>([
    ["Quorlite's, then Drizzle's", journal, first, drizzle],
    ["Quorlite's, then db.migrate on Drizzle's files", journal, first, generic],
    ["Quorlite's, then Wrangler's", flat, first, wrangler],
    ["Wrangler's, then db.migrate", flat, wrangler, generic],
    ["Wrangler's, then Drizzle's", journal, wrangler, drizzle],
    ["Drizzle's, then Wrangler's", journal, drizzle, wrangler],
    ["Drizzle's, then its other table", journal, generic, custom],
    ["Prisma's, then Wrangler's", nested, prisma, wrangler],
    ["Wrangler's, then Prisma's", nested, wrangler, prisma],
  ])('%s', async (_, filesOf, before, after) => {
    save(filesOf([A, B]));
    await before();
    save(filesOf([A, B, A]));
    await after();
    save(filesOf([A, B, A, C]));
    for (const migrate of filesOf === nested ? [after] : [generic, after]) await migrate();
    expect(await runs()).toBe('abac');
  });

  test("Wrangler's imported table, under any name", async () => {
    await db.batch(`CREATE TABLE "mine"(\n\t\tid INTEGER PRIMARY KEY AUTOINCREMENT,\n\t\tname       TEXT UNIQUE,
      applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP NOT NULL); INSERT INTO mine (name) VALUES ('0000_f.sql')`);
    save(flat([A, B]));
    await expect(wrangler()).rejects.toMatchObject({ code: 'MIGRATION_MISMATCH' });
    expect(await generic()).toEqual({ applied: [{ id: 1, name: '0001_f.sql' }], current: 1 });
    await wrangler({ migrationsTable: 'mine' });
    expect(await runs()).toBe('b');
  });

  test("Drizzle's table must be named if it is not the default", async () => {
    save(journal([A]));
    await custom();
    save(journal([`${A} -- edited`, B]));
    await expect(generic()).rejects.toThrow('recorded in the table mine');
    await generic({ migrationsTable: 'mine' });
    expect(await runs()).toBe('ab');
  });

  const LATER_LAYOUT = { ...nested([A, B]), '20260101000000_f/snapshot.json': '{}' };
  test.each<[string, Adapter, Files, Adapter, string]>([
    ["Drizzle's hash", drizzle, journal([`${A}\r\n`, B]), wrangler, 'd1_migrations'],
    ["Wrangler's name", wrangler, LATER_LAYOUT, drizzle, '__drizzle_migrations'],
  ])(
    'if %s matches no file, the new table must be named',
    async (_, first, files, second, table) => {
      save(journal([A]));
      await first();
      rmSync(folder, { recursive: true });
      save(files);
      const refusal = { code: 'MIGRATION_MISMATCH', hint: expect.stringContaining(table) };
      await expect(second()).rejects.toMatchObject(refusal);
      expect(await runs()).toBe('a');
      await second({ migrationsTable: table });
      await second();
      expect(await runs()).toBe('aab');
    },
  );

  test('a file that has changed since is refused', async () => {
    await asOwn(A);
    save(journal([B]));
    await expect(drizzle()).rejects.toMatchObject({ code: 'MIGRATION_MISMATCH' });
  });

  test("it runs again after its row is deleted from the tool's table", async () => {
    await asOwn(A);
    save(journal([A]));
    await drizzle();
    await db.execute('DROP TABLE __drizzle_migrations');
    await drizzle();
    expect(await runs()).toBe('aa');
  });
});

test("a database keeps Quorlite's record of files that Wrangler's configuration names", async () => {
  await asOwn(A);
  save({ ...flat([A, B]), ...config({}) });
  expect(await generic()).toEqual({ applied: [{ id: 1, name: 'f' }], current: 1 });
});

describe("Wrangler's rules", () => {
  const UP_AND_DOWN = { '1_a.up.sql': A, '1_a.down.sql': B };
  const pattern = (glob: string) =>
    config({ migrations_dir: './migrations/', migrations_pattern: `migrations/${glob}` });
  test.each<[string, Files, string]>([
    [
      'numbers, then other names; no hidden files',
      { '10_c.sql': B, '9_x.sql': A, '0x/y.sql': C, '_z.sql': C, '.s.sql': C, ...config({}) },
      'abc',
    ],
    ['a pattern', { ...UP_AND_DOWN, ...pattern('*.up.sql') }, 'a'],
    [
      'nested files beside a seed',
      { ...nested([A, B]), 'seed.sql': C, ...pattern('*/migration.sql') },
      'ab',
    ],
    [
      'any depth',
      { '2/10/x.sql': C, '2/9.sql': B, '1.sql': A, '.git/1.sql': A, ...pattern('**/*.sql') },
      'abc',
    ],
    [
      'classes and alternatives',
      { '1-a.sql': A, '2-b.ddl': B, 'x-c.sql': C, ...pattern('[0-9]-?.{sql,ddl}') },
      'ab',
    ],
    [
      'JSON with comments',
      {
        ...UP_AND_DOWN,
        '../wrangler.jsonc':
          '{ // x\n"env": { "e": { /* y */ "d1_databases": [{ "migrations_dir": "migrations", "migrations_pattern": "migrations/**/*.up.sql", },] } } }',
      },
      'a',
    ],
    [
      'TOML',
      {
        ...UP_AND_DOWN,
        '../wrangler.toml':
          '[[d1_databases]]\nmigrations_dir = "migrations"\nmigrations_pattern = "migrations/*.up.sql"',
      },
      'a',
    ],
  ])('%s', async (_, files, expected) => {
    save(files);
    await generic();
    expect(await wrangler()).toEqual({ applied: [] });
    expect(await runs()).toBe(expected);
  });

  test('the configuration names the table', async () => {
    save({ ...flat([A]), ...config({ migrations_table: 'mine' }) });
    await wrangler();
    expect(await db.queryColumn('SELECT name FROM mine')).toEqual(['0000_f.sql']);
  });

  test.each<[string, Files]>([
    ['a Down file', UP_AND_DOWN],
    ['two layouts', { ...nested([B]), '1_a.up.sql': A }],
    [
      'two configurations',
      {
        '1_a.up.sql': A,
        ...config({}, { migrations_dir: 'migrations', migrations_pattern: 'migrations/1*' }),
      },
    ],
    ['an extended glob', { ...UP_AND_DOWN, ...pattern('!(*.down).sql') }],
  ])('%s: refused without the option', async (_, files) => {
    save(files);
    for (const migrate of [generic, wrangler])
      await expect(migrate()).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    for (const migrate of [generic, wrangler]) await migrate({ migrationsPattern: '*.up.sql' });
    expect(await runs()).toBe('a');
  });
});

test.each<[string, Files]>([
  ["Drizzle's journal and Prisma's lock", { ...journal([A]), 'migration_lock.toml': '' }],
  [
    "Drizzle's snapshot and Prisma's lock",
    { ...nested([A]), '20260101000000_f/snapshot.json': '', 'migration_lock.toml': '' },
  ],
  ["Prisma's files and numbered ones", { ...nested([A]), ...flat([B]), 'migration_lock.toml': '' }],
  ['no file of any tool', nested([A])],
  ['a Down file without its Up file', { '1_a.down.sql': A }],
])('a directory with %s is ambiguous', async (_, files) => {
  save(files);
  await expect(generic()).rejects.toThrow('ambiguous');
});
