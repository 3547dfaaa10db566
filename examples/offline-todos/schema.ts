import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';

export const todos = sqliteTable('todos', {
  // A device cannot know the next integer id while it is offline, so it chooses a random one.
  id: text()
    .primaryKey()
    .$defaultFn(() => crypto.randomUUID()),
  title: text().notNull().unique(),
  done: integer({ mode: 'boolean' }).notNull().default(false),
});
