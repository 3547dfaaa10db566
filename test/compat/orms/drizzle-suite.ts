/** The tests that the drivers for Drizzle 0.45 and 1.0 must both pass. They are written against the types of 0.45. */
import type * as orm from 'drizzle-orm';
import { beforeEach, describe, expect, expectTypeOf, test } from 'vitest';
import { connectSql } from '../../../src/exports/client-sql.ts';
import type * as driver from '../../../src/exports/drizzle.ts';
import { barrier, type Project, together } from '../../support/orm-cluster.ts';
import { type OrmTransaction, testCommitOperations } from './commit-suite.ts';
import type { Schema } from './drizzle.test.ts';

export interface DrizzleVersion {
  readonly orm: typeof orm;
  readonly driver: typeof driver;
  /** Options of `drizzle` that define the relations `users.posts` and `posts.user`. */
  readonly options: driver.DrizzleOptions<Schema>;
  readonly schema: Pick<Schema, 'users' | 'posts'>;
}

/** Call it after the file's own tests: its last test kills the leader. */
export function testDrizzle(project: Project, version: DrizzleVersion): void {
  const { DrizzleQueryError, desc, eq, sql, TransactionRollbackError } = version.orm;
  const { drizzle, migrate, SqliteError } = version.driver;
  const {
    options: OPTIONS,
    schema: { users, posts },
  } = version;
  let db: driver.QuorliteDatabase<Schema>;

  beforeEach(async () => {
    db = drizzle(project.client, OPTIONS);
    await project.client.batch(`DROP TABLE IF EXISTS posts; DROP TABLE IF EXISTS users;
    CREATE TABLE users (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL UNIQUE, admin, born_at, tags, big, photo);
    CREATE TABLE posts (id INTEGER PRIMARY KEY, user_id REFERENCES users)`);
  });

  function add(to: Pick<typeof db, 'insert'>, ...all: string[]) {
    return to.insert(users).values(all.map((name) => ({ name })));
  }

  function names(): Promise<string[]> {
    return project.client.queryColumn('SELECT name FROM users ORDER BY id');
  }

  function wrapped(tx: driver.QuorliteTransaction<Schema>): OrmTransaction {
    return {
      insert: (name) => add(tx, name),
      readAll: () => tx.select().from(users),
      addToCommit: (operation) => tx.addToCommit(operation),
      nested: (body) => tx.transaction((inner) => body(wrapped(inner))),
    };
  }

  testCommitOperations(project, 'users', (client) => {
    const orm = drizzle(client, OPTIONS);
    return {
      transaction: (body) => orm.transaction((tx) => body(wrapped(tx))),
      concurrent: (body) => orm.transaction((tx) => body(wrapped(tx)), { behavior: 'concurrent' }),
      names: () => client.queryColumn('SELECT name FROM users ORDER BY id'),
    };
  });

  describe('queries', () => {
    test('values round-trip', async () => {
      const ada = {
        id: 1,
        name: 'ada',
        admin: true,
        bornAt: new Date(1234),
        tags: ['a'],
        big: 2n ** 70n,
        photo: Buffer.from([0, 255]),
      };
      expect(await db.insert(users).values(ada).returning()).toEqual([ada]);
      const byId = db
        .select()
        .from(users)
        .where(eq(users.id, sql.placeholder('id')))
        .prepare();
      expect(await byId.get({ id: 1 })).toEqual(ada);
      expect(await db.values('SELECT photo FROM users')).toStrictEqual([[ada.photo]]);
      expect(await byId.get({ id: 2 })).toBeUndefined();
      expect(await add(db, 'bob')).toMatchObject({ rowsAffected: 1, lastInsertRowid: 2 });
      expect(await db.all(sql`SELECT 1 AS a, ${2n ** 60n} AS a`)).toEqual([{ a: 2n ** 60n }]);
    });

    test('joins keep columns with the same name, and relations are loaded', async () => {
      await add(db, 'ada', 'bob');
      await db.insert(posts).values({ id: 7, userId: 1 });
      expect(
        await db.select().from(users).leftJoin(posts, eq(posts.userId, users.id)),
      ).toMatchObject([
        { users: { id: 1 }, posts: { id: 7 } },
        { users: { id: 2 }, posts: null },
      ]);
      const found = await db.query.users.findFirst({
        columns: { name: true },
        with: { posts: true },
      });
      expectTypeOf(found!.posts).toEqualTypeOf<{ id: number; userId: number | null }[]>();
      expect(found).toEqual({ name: 'ada', posts: [{ id: 7, userId: 1 }] });
    });

    test('UPDATE and DELETE take ORDER BY and LIMIT', async () => {
      await add(db, 'a', 'b', 'c');
      const changed = db.update(users).set({ name: 'z' }).orderBy(desc(users.id)).limit(1);
      expect(await changed.returning({ n: sql`id + ${10}` })).toEqual([{ n: 13 }]);
      await db.delete(users).orderBy(users.name).limit(1);
      expect(await names()).toEqual(['b', 'z']);
    });

    test('LIMIT counts rows, also if a column named _rowid_ has equal values', async () => {
      await project.client.batch(`DROP TABLE users;
        CREATE TABLE users (id INTEGER PRIMARY KEY, name, admin, born_at, tags, big, photo, _rowid_ DEFAULT 0)`);
      await add(db, 'a', 'b', 'c');
      await db.delete(users).orderBy(users.name).limit(1);
      expect(await names()).toEqual(['b', 'c']);
      await db.batch([db.update(users).set({ name: 'z' }).orderBy(users.name).limit(1)]);
      expect(await names()).toEqual(['z', 'c']);
    });

    test("errors have SQLite's names", async () => {
      const error = await add(db, 'a', 'a').catch((thrown) => thrown);
      expect(error).toBeInstanceOf(DrizzleQueryError);
      expect(error.cause).toBeInstanceOf(SqliteError);
      expect(error.cause).toMatchObject({
        code: 'SQLITE_CONSTRAINT_UNIQUE',
        rawCode: 2067,
        constraint: { columns: ['name'] },
      });
    });

    test('a batch is atomic', async () => {
      const [, all, one] = await db.batch([
        add(db, 'a'),
        db.query.users.findMany(),
        db.get(sql`SELECT 1 AS n`),
      ]);
      expect([all.length, one]).toEqual([1, { n: 1 }]);
      await expect(db.batch([add(db, 'b'), add(db, 'a')])).rejects.toThrow('UNIQUE');
      expect(await names()).toEqual(['a']);
    });

    test('connectSql supports everything except transactions', async () => {
      const small = drizzle(connectSql(project.cluster.urls), OPTIONS);
      await add(small, 'a');
      expect(await small.$count(users)).toBe(1);
      await expect(small.transaction(async () => {})).rejects.toThrow('does not support begin()');
    });

    test('invalid arguments throw immediately', () => {
      expect(() => drizzle('http://127.0.0.1:1' as never)).toThrow('needs a client');
      expect(() => drizzle(project.client, { shema: {} } as never)).toThrow(
        'accepts only the options',
      );
      expect(() => drizzle(project.client, { consistency: 'x' as never })).toThrow(
        'consistency must be',
      );
    });
  });

  describe('migrations', () => {
    function journalOf(migrationsTable: string, ...files: [when: number, sql: string][]) {
      const entries = files.map(([when], idx) => ({ idx, when, tag: `f${idx}` }));
      const migrations = Object.fromEntries(files.map(([, text], i) => [`m000${i}`, text]));
      return { journal: { entries }, migrations, migrationsTable };
    }
    const adding = (name: string): string => `INSERT INTO users (name) VALUES ('${name}')`;

    test('concurrent servers apply each file of two folders once', async () => {
      const results = await together(8, (i) =>
        migrate(db, journalOf(`of "${i % 2}`, [1, adding(`a${i % 2}`)], [2, adding(`b${i % 2}`)])),
      );
      expect(results.flatMap(({ applied }) => applied).sort()).toEqual(['f0', 'f0', 'f1', 'f1']);
      expect((await names()).sort()).toEqual(['a0', 'a1', 'b0', 'b1']);
    });

    test('a failed file is rolled back, and can be fixed and applied', async () => {
      const source = (last: string) =>
        journalOf(
          'failing',
          [1, '-- empty'],
          [2, `${adding('a')}--> statement-breakpoint\n${last}`],
        );
      await expect(migrate(db, source('nonsense'))).rejects.toMatchObject({
        message: expect.stringContaining('"f1" failed'),
        statement: 1,
      });
      expect(await names()).toEqual([]);
      expect(await migrate(db, source(adding('b')))).toEqual({ applied: ['f1'] });
    });

    test('an imported database resumes its migrations, even with timestamps out of order', async () => {
      await db.$client.batch(
        "CREATE TABLE imported (id, hash, created_at); INSERT INTO imported VALUES (NULL, '', 5)",
      );
      await migrate(
        db,
        journalOf(
          'imported',
          [1, adding('a')],
          [5, adding('b')],
          [9, adding('c')],
          [3, adding('d')],
        ),
      );
      expect(await names()).toEqual(['c', 'd']);
    });

    test('the error for a missing folder names it', async () => {
      await expect(migrate(db, { migrationsFolder: 'nowhere' })).rejects.toThrow(
        'cannot read nowhere',
      );
    });
  });

  describe('transactions', () => {
    test('see their own writes, nest, and roll back', async () => {
      await db.transaction(async (tx) => {
        await add(tx, 'a');
        const inner = tx.transaction(async (nested) => {
          await add(nested, 'b');
          nested.rollback();
        });
        await expect(inner).rejects.toThrow(TransactionRollbackError);
        await tx.transaction((nested) => add(nested, 'c'));
        expect(await tx.query.users.findMany()).toHaveLength(2);
        expect(await names()).toEqual([]);
      });
      await expect(db.transaction((tx) => add(tx, 'd').then(() => add(tx, 'a')))).rejects.toThrow(
        'Failed query',
      );
      expect(await names()).toEqual(['a', 'c']);
    });

    test('concurrent nested transactions fail together', async () => {
      const both = db.transaction((tx) =>
        Promise.allSettled([
          tx.transaction((nested) => add(nested, 'a')),
          tx.transaction((nested) => add(nested, 'b').then(() => nested.rollback())),
        ]),
      );
      await expect(both).rejects.toThrow();
      expect(await names()).toEqual([]);
    });

    test.each([{}, { behavior: 'deferred', retries: 1 } as const])(
      'sixteen concurrent transactions lose no update: %j',
      async (config) => {
        await together(16, () =>
          db.transaction(async (tx) => add(tx, `${await tx.$count(users)}`), config),
        );
        expect(await names()).toEqual(Array.from({ length: 16 }, (_, i) => `${i}`));
      },
    );

    test('concurrent ones return final ids, and finish on a hot row', async () => {
      const concurrent = drizzle(project.client, { ...OPTIONS, transactionMode: 'concurrent' });
      const [begun, written] = [barrier(4), barrier(4)];
      let runs = 0;
      const made = await together(4, (i) =>
        concurrent.transaction(async (tx) => {
          runs++;
          await tx.run(sql`SELECT 1`).then(begun);
          const [user] = await add(tx, `a${i}`, `b${i}`).returning();
          const upsert = { target: users.name, set: { admin: true } };
          await add(tx, `c${i}`).onConflictDoUpdate(upsert);
          const [post] = await tx
            .insert(posts)
            .values({ userId: user!.id })
            .returning()
            .finally(written);
          return post!;
        }),
      );
      expect(runs).toBeGreaterThan(4);
      expect(await db.select().from(posts)).toEqual(made.sort((a, b) => a.id - b.id));
      await together(16, () =>
        concurrent.transaction(async (tx) => add(tx, `hot ${await tx.$count(users)}`)),
      );
      expect(await names()).toHaveLength(12 + 16);
    });

    test('with sequences, concurrent ones that return ids need no retry', async () => {
      for (const table of ['users', 'posts']) await project.client.sequences.enable(table);
      const concurrent = drizzle(project.client, { ...OPTIONS, transactionMode: 'concurrent' });
      const written = barrier(4);
      let runs = 0;
      const made = await together(4, (i) =>
        concurrent.transaction(async (tx) => {
          runs++;
          const [user] = await add(tx, `a${i}`, `b${i}`).returning();
          const post = tx.insert(posts).values({ userId: user!.id }).returning();
          return (await post.finally(written))[0]!;
        }),
      );
      expect(runs).toBe(4);
      expect(await db.select().from(posts)).toEqual(made.sort((a, b) => a.id - b.id));
    });

    test('concurrent inserts whose ids are read afterwards need no retry', async () => {
      const written = barrier(4);
      let runs = 0;
      const results = await together(4, (i) =>
        db.transaction(
          (tx) => {
            runs++;
            return add(tx, `${i}`).finally(written);
          },
          { behavior: 'concurrent' },
        ),
      );
      const stored = await project.client.queryColumn('SELECT id FROM users ORDER BY name');
      expect([runs, results.map(({ lastInsertRowid }) => lastInsertRowid)]).toEqual([4, stored]);
    });

    test.each([false, true])(
      'a failure that is not awaited rolls back (early: %s)',
      async (isEarly) => {
        const done = db.transaction(async (tx) => {
          await add(tx, 'a');
          void add(tx, 'a').run();
          if (isEarly) await add(tx, 'b');
        });
        await expect(done).rejects.toMatchObject({ cause: { code: 'SQLITE_CONSTRAINT_UNIQUE' } });
        expect(await names()).toEqual([]);
      },
    );

    test('the option lock is refused, and the error names addToCommit', async () => {
      const lock = await project.client.lock('option');
      await expect(db.transaction((tx) => add(tx, 'ada'), { lock } as never)).rejects.toMatchObject(
        {
          code: 'BAD_REQUEST',
          message: expect.stringContaining('tx.addToCommit({ lock })'),
        },
      );
      expect(await names()).toEqual([]);
      await lock.release();
    });

    test('a deferred transaction reports a conflict', async () => {
      const late = db.transaction(
        async (tx) => {
          await tx.$count(users);
          await add(db, 'a');
          await add(tx, 'b');
        },
        { behavior: 'deferred' },
      );
      await expect(late).rejects.toMatchObject({ cause: { code: 'SQLITE_BUSY_SNAPSHOT' } });
    });

    test('with retries a transaction survives failover and commits once', async () => {
      let runs = 0;
      await db.transaction(
        async (tx) => {
          await add(tx, `run ${++runs}`);
          if (runs === 1) await project.killLeader();
          await add(tx, 'end');
        },
        { retries: 5 },
      );
      expect(runs).toBeGreaterThan(1);
      expect(await names()).toEqual([`run ${runs}`, 'end']);
    });
  });
}
