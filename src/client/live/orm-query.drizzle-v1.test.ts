import { defineRelations, eq } from 'drizzle-orm-1';
import { integer, sqliteTable, text } from 'drizzle-orm-1/sqlite-core';
import { expect, expectTypeOf, onTestFinished, test } from 'vitest';
import { nextRows } from '../../../test/support/live.ts';
import { drizzle } from '../../exports/drizzle-v1.ts';
import { startNode } from '../../runtime/node/start-node.ts';
import type { LiveQuery } from './contract.ts';
import { compileOrmQuery } from './orm-query.ts';

const users = sqliteTable('users', { id: integer().primaryKey(), name: text().notNull() });
const todos = sqliteTable('todos', {
  id: integer().primaryKey(),
  userId: integer('user_id'),
  done: integer({ mode: 'boolean' }).notNull(),
  dueAt: integer('due_at', { mode: 'timestamp' }).notNull(),
  tags: text({ mode: 'json' }).$type<string[]>(),
});
const relations = defineRelations({ users, todos }, (r) => ({
  users: { todos: r.many.todos({ from: r.users.id, to: r.todos.userId }) },
}));
type Todo = typeof todos.$inferSelect;
type User = typeof users.$inferSelect;

test.each([false, true])('live maps the queries of Drizzle 1.0, with jit: %s', async (jit) => {
  const { client, shutdown } = await startNode({ storage: 'memory', log: 'silent' });
  onTestFinished(shutdown);
  await client.batch(`
    CREATE TABLE users (id INTEGER PRIMARY KEY, name);
    CREATE TABLE todos (id INTEGER PRIMARY KEY, user_id, done, due_at, tags);
    INSERT INTO users VALUES (7, 'ada'), (8, 'bob');
    INSERT INTO todos VALUES (1, 7, 0, 1000, '["home"]'), (2, NULL, 1, 2000, NULL)`);
  const db = drizzle(client, { relations, jit });
  const join = client.live(db.select().from(todos).leftJoin(users, eq(users.id, todos.userId)), {
    key: 'todos.id',
  });
  const many = client.live(db.query.users.findMany({ with: { todos: true } }));
  const first = client.live(db.query.todos.findFirst({ where: { done: false } }));
  expectTypeOf(join).toEqualTypeOf<LiveQuery<{ todos: Todo; users: User | null }>>();
  expectTypeOf(first).toEqualTypeOf<LiveQuery<Todo>>();

  const todo = { id: 1, userId: 7, done: false, dueAt: new Date(1_000_000), tags: ['home'] };
  const [joined, nested] = [await nextRows(join), await nextRows(many)];
  expectTypeOf(nested[0]!.todos).toEqualTypeOf<Todo[]>();
  expect(joined).toMatchObject([{ todos: todo, users: { id: 7 } }, { users: null }]);
  expect(nested).toMatchObject([{ todos: [todo] }, { todos: [] }]);
  expect(await nextRows(first)).toEqual([todo]);

  await db.update(todos).set({ done: true });
  const [joinedAfter, nestedAfter] = [await nextRows(join), await nextRows(many)];
  expect(joinedAfter.changed).toMatchObject([{ todos: { id: 1, done: true } }]);
  expect(nestedAfter[0]!.todos).toEqual([{ ...todo, done: true }]);
  expect(joinedAfter[1]).toBe(joined[1]);
  expect(nestedAfter[1]).toBe(nested[1]);
  expect(await nextRows(first)).toEqual([]);

  const [a, b] = [db.select({ a: users.id }), db.select({ b: users.id })];
  expect(compileOrmQuery(a.from(users)).shape).not.toEqual(compileOrmQuery(b.from(users)).shape);
});
