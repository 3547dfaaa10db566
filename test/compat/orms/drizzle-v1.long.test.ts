/** drizzle-orm 1.0 and drizzle-kit 1.0 on three nodes. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import * as orm from 'drizzle-orm-1';
import { readMigrationFiles } from 'drizzle-orm-1/migrator';
import * as core from 'drizzle-orm-1/sqlite-core';
import { build } from 'esbuild';
import { expect, expectTypeOf, test } from 'vitest';
import type { Client, ExecuteResult } from '../../../src/client/contract.ts';
import * as oldDriver from '../../../src/exports/drizzle.ts';
import * as driver from '../../../src/exports/drizzle-v1.ts';
import { MODULES, together, useProject } from '../../support/orm-cluster.ts';
import { type DrizzleVersion, testDrizzle } from './drizzle-suite.ts';

const { blob, integer, numeric, real, sqliteTable, text } = core;
const { drizzle, migrate } = driver;
const { eq, sql } = orm;
const NEW_MODULES = join(import.meta.dirname, 'drizzle-1', 'node_modules');

const users = sqliteTable('users', {
  id: integer().primaryKey({ autoIncrement: true }),
  name: text().notNull(),
  admin: integer({ mode: 'boolean' }),
  bornAt: integer('born_at', { mode: 'timestamp_ms' }),
  tags: text({ mode: 'json' }).$type<string[]>(),
  big: blob({ mode: 'bigint' }),
  photo: blob({ mode: 'buffer' }),
});
const posts = sqliteTable('posts', { id: integer().primaryKey(), userId: integer('user_id') });
const relations = orm.defineRelations({ users, posts }, (r) => ({
  users: { posts: r.many.posts() },
  posts: { user: r.one.users({ from: r.posts.userId, to: r.users.id }) },
}));

const project = useProject();

test.each([false, true])('every column type round-trips, with jit: %s', async (jit) => {
  const samples = sqliteTable('samples', {
    id: integer().primaryKey(),
    on: integer({ mode: 'boolean' }),
    seconds: integer({ mode: 'timestamp' }),
    millis: integer({ mode: 'timestamp_ms' }),
    real: real(),
    json: text({ mode: 'json' }),
    bytes: blob({ mode: 'buffer' }),
    jsonBlob: blob({ mode: 'json' }),
    bigBlob: blob({ mode: 'bigint' }),
    decimal: numeric(),
    number: numeric({ mode: 'number' }),
    big: numeric({ mode: 'bigint' }),
  });
  const all = orm.defineRelations({ samples }, (r) => ({
    samples: { self: r.one.samples({ from: r.samples.id, to: r.samples.id }) },
  }));
  const db = drizzle(project.client, { relations: all, jit });
  const columns = core.getTableConfig(samples).columns.map((c) => `"${c.name}" ${c.getSQLType()}`);
  await db.$client.batch(`DROP TABLE IF EXISTS samples; CREATE TABLE samples (${columns})`);
  const row = {
    id: 1,
    on: false,
    seconds: new Date(2000),
    millis: new Date(1234),
    real: 0.5,
    json: { a: [1] },
    bytes: Buffer.from([0, 255]),
    jsonBlob: ['é'],
    bigBlob: 2n ** 70n,
    decimal: '1.5',
    number: 2.5,
    big: 2n ** 60n + 1n,
  };
  expect(await db.insert(samples).values(row).returning()).toStrictEqual([row]);
  const nested = db.query.samples.findFirst({ with: { self: true } });
  expect(await nested).toEqual({ ...row, self: row });
  expect(await db.batch([nested, db.select().from(samples)])).toEqual([await nested, [row]]);
  await db.run(sql`UPDATE samples SET id = ${2n ** 60n + 1n}`);
  expect(await db.select({ id: samples.id }).from(samples)).toEqual([{ id: 2n ** 60n + 1n }]);
});

test('relational filters, batches and transactions have their types', async () => {
  const db = drizzle(project.client, { relations });
  const [added, , authors, nobody, arrays, values] = await db.batch([
    db.insert(users).values([{ name: 'ada' }, { name: 'bob' }]),
    db.insert(posts).values({ id: 7, userId: 2 }),
    db.query.users.findMany({ columns: { name: true }, where: { posts: { id: { gt: 5 } } } }),
    db.query.users.findFirst({ where: { name: 'nobody' } }),
    db.all('SELECT 1, 2', 'arrays'),
    db.values('SELECT 3'),
  ]);
  expect([added.rowsAffected, authors, nobody]).toEqual([2, [{ name: 'bob' }], undefined]);
  expect([arrays, values]).toEqual([[[1, 2]], [[3]]]);
  const post = await db.transaction(
    (tx) => tx.query.posts.findFirst({ with: { user: { columns: { name: true } } } }),
    { behavior: 'readonly' },
  );
  expect(post?.user).toEqual({ name: 'bob' });
  expectTypeOf(added).toEqualTypeOf<ExecuteResult>();
  expectTypeOf(authors).toEqualTypeOf<{ name: string }[]>();
  expectTypeOf(post!.user).toEqualTypeOf<{ name: string } | null>();
  expectTypeOf(db.$client).toEqualTypeOf<Client>();
});

test('the logger sees every query, and errors have parameters only on request', async () => {
  const logged: unknown[] = [];
  const logger = { logQuery: (_: string, params: unknown[]) => void logged.push(params) };
  const db = core.withReplicas(drizzle(project.client, { logger }), [drizzle(project.client)]);
  await db.batch([db.select().from(users).where(eq(users.id, 1))]);
  await db.transaction((tx) => tx.run(sql`SELECT ${2}`));
  const failing = sql`SELECT missing, ${3}`;
  await expect(db.run(failing)).rejects.toMatchObject({ params: undefined });
  expect(logged).toEqual([[1], [2], [3]]);
  const verbose = drizzle(project.client, { paramsInErrors: true });
  await expect(verbose.run(failing)).rejects.toMatchObject({ params: [3] });
});

test('a live query maps its rows as the query does', async () => {
  const db = drizzle(project.client, { relations });
  const query = db.query.users.findMany({ columns: { admin: true }, with: { posts: true } });
  const seen: unknown[] = [];
  for await (const rows of project.client.live(query)) {
    if (seen.push([...rows]) === 2) break;
    await db.insert(users).values({ name: 'ada', admin: true });
  }
  expect(seen).toEqual([[], [{ admin: true, posts: [] }]]);
});

test.each(['schema', 'casing', 'cache'])('the option %s of 0.45 is refused', (name) => {
  expect(() => drizzle(project.client, { [name]: {} })).toThrow(
    expect.objectContaining({ code: 'BAD_REQUEST' }),
  );
});

test("a database migrated under 0.45 continues under 1.0, and then with Drizzle's own migrator", async () => {
  const db = drizzle(project.client);
  const source = { migrationsFolder: join(project.folder, 'drizzle') };
  function kit(modules: string, bin: string, ...args: string[]): Promise<string> {
    return project.node(join(modules, 'drizzle-kit', bin), ...args, '--dialect', 'sqlite');
  }
  function schemaIn(folder: string, columns: string): string[] {
    const code = `import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
      export const a = sqliteTable('a', { id: integer().primaryKey(), ${columns} });
      export const b = sqliteTable('b', { a: integer().references(() => a.id, { onDelete: 'cascade' }) });`;
    return ['generate', '--schema', project.write(`${folder}/schema.ts`, code)];
  }

  await kit(MODULES, 'bin.cjs', ...schemaIn('old', 'n: integer()'));
  await oldDriver.migrate(oldDriver.drizzle(project.client), source);
  await db.$client.batch('INSERT INTO a VALUES (1, 1); INSERT INTO b VALUES (1)');

  await kit(NEW_MODULES, 'bin.js', 'up', '--out', 'drizzle');
  expect(await migrate(db, source)).toEqual({ applied: [] });

  const rebuild = schemaIn('new', 'n: integer().notNull()');
  symlinkSync(NEW_MODULES, join(project.folder, 'new', 'node_modules'));
  await kit(NEW_MODULES, 'bin.js', ...rebuild, '--driver', 'durable-sqlite');
  const files = readMigrationFiles(source);
  expect(files[1]!.sql.join()).toContain('DROP TABLE');
  const results = await together(4, () => migrate(db, source));
  expect(results.flatMap(({ applied }) => applied)).toEqual([files[1]!.name]);
  expect(await db.values('SELECT * FROM b')).toEqual([[1]]);
  const rows = () => db.values('SELECT name, hash, applied_at FROM __drizzle_migrations');
  const recorded = await rows();
  expect(recorded).toEqual([
    [files[0]!.name, files[0]!.hash, null],
    [files[1]!.name, files[1]!.hash, expect.stringMatching(/^[\d-]{10}T[\d:.]{12}Z$/)],
  ]);

  const outfile = join(project.folder, 'bundled.js');
  const entryPoints = [join(source.migrationsFolder, 'migrations.js')];
  await build({ entryPoints, outfile, bundle: true, format: 'esm', loader: { '.sql': 'text' } });
  expect(await migrate(db, (await import(outfile)).default)).toEqual({ applied: [] });
  await core.migrateAsync(files, db);
  expect(await rows()).toEqual(recorded);

  project.write('drizzle/21000101000000_last/migration.sql', 'CREATE TABLE c (n)');
  await core.migrateAsync(readMigrationFiles(source), db);
  expect(await migrate(db, source)).toEqual({ applied: [] });
  expect(await db.values('SELECT * FROM c')).toEqual([]);
}, 120_000);

const version = { orm, driver, options: { relations }, schema: { users, posts } };
testDrizzle(project, version as unknown as DrizzleVersion);
