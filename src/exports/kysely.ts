/** `quorlite/kysely`: a dialect for kysely. */

export type { AdapterOptions, ClientSource } from '../features/compat/adapters/connection.ts';
export { addToCommit } from '../features/compat/adapters/kysely/add-to-commit.ts';
export { ConcurrentKysely } from '../features/compat/adapters/kysely/concurrent.ts';
export { QuorliteDialect } from '../features/compat/adapters/kysely/dialect.ts';
export { SqliteError } from '../features/compat/adapters/sqlite-error.ts';
