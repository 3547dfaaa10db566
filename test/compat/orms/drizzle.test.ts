/** drizzle-orm 0.45 and drizzle-kit 0.31 on three nodes. */
import { join } from 'node:path';
import * as orm from 'drizzle-orm';
import { Cache, type MutationOption } from 'drizzle-orm/cache/core';
import { readMigrationFiles } from 'drizzle-orm/migrator';
import { blob, integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
import { expect, test } from 'vitest';
import * as driver from '../../../src/exports/drizzle.ts';
import { useProject } from '../../support/orm-cluster.ts';
import { testDrizzle } from './drizzle-suite.ts';

const { drizzle, migrate } = driver;

const users = sqliteTable('users', {
  id: integer().primaryKey({ autoIncrement: true }),
  name: text().notNull(),
  admin: integer({ mode: 'boolean' }),
  bornAt: integer({ mode: 'timestamp_ms' }),
  tags: text({ mode: 'json' }).$type<string[]>(),
  big: blob({ mode: 'bigint' }),
  photo: blob({ mode: 'buffer' }),
});
const posts = sqliteTable('posts', { id: integer().primaryKey(), userId: integer() });
const schema = {
  users,
  posts,
  ofUsers: orm.relations(users, ({ many }) => ({ posts: many(posts) })),
  ofPosts: orm.relations(posts, ({ one }) => ({
    user: one(users, { fields: [posts.userId], references: [users.id] }),
  })),
};
export type Schema = typeof schema;
const OPTIONS = { schema, casing: 'snake_case' } as const;

const project = useProject();

test('two table rebuilds in one drizzle-kit file keep the child rows of both', async () => {
  async function generate(more: string): Promise<void> {
    project.write(
      'schema.ts',
      `import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
        export const a = sqliteTable('a', { id: integer().primaryKey(), n: integer()${more} });
        export const b = sqliteTable('b', { id: integer().primaryKey(), n: integer()${more} });
        const child = (of) => integer().references(() => of.id, { onDelete: 'cascade' });
        export const c = sqliteTable('c', { a: child(a), b: child(b) });`,
    );
    await project.tool('drizzle-kit', 'generate', '--dialect', 'sqlite', '--schema', 'schema.ts');
  }
  const db = drizzle(project.client);
  const source = { migrationsFolder: join(project.folder, 'drizzle') };
  await generate('');
  await migrate(db, source);
  await db.$client.batch(
    'INSERT INTO a VALUES (1, 1); INSERT INTO b VALUES (1, 1); INSERT INTO c VALUES (1, 1)',
  );
  await generate('.notNull()');
  const files = readMigrationFiles(source);
  expect(files[1]!.sql.join()).toMatch(/foreign_keys=ON.*DROP TABLE/s);
  expect((await migrate(db, source)).applied).toHaveLength(1);
  expect(await db.values('SELECT * FROM c')).toEqual([[1, 1]]);
  expect(await db.values('SELECT hash, created_at FROM __drizzle_migrations')).toEqual(
    files.map(({ hash, folderMillis }) => [hash, folderMillis]),
  );
  await db.run('DELETE FROM b');
  expect(await db.values('SELECT * FROM c')).toEqual([]);
}, 60_000);

test('the query cache holds no uncommitted data, and commits and batches invalidate it', async () => {
  const kept = new Map<string, unknown[]>();
  const cache = new (class extends Cache {
    strategy = () => 'all' as const;
    get = async (key: string) => kept.get(key);
    put = async (key: string, rows: unknown[]) => void kept.set(key, rows);
    onMutate = async (_: MutationOption) => kept.clear();
  })();
  const cached = drizzle(project.client, { ...OPTIONS, cache });
  await cached.transaction(async (tx) => {
    await tx.insert(users).values({ name: 'a' });
    expect(await tx.select().from(users)).toHaveLength(1);
    expect(await cached.select().from(users)).toHaveLength(0);
  });
  expect(await cached.select().from(users)).toHaveLength(1);
  expect(kept.size).toBe(1);
  await cached.batch([cached.insert(users).values({ name: 'b' })]);
  expect(await cached.select().from(users)).toHaveLength(2);
});

testDrizzle(project, { orm, driver, options: OPTIONS, schema });
