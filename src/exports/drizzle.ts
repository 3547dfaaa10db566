/** `quorlite/drizzle`: drizzle-orm over a client, and its migrator. */

export { type DrizzleOptions, drizzle, QuorliteDatabase } from '../adapters/drizzle/database.ts';
export { type DrizzleMigrations, migrate } from '../adapters/drizzle/migrator.ts';
export type { QuorliteTransaction, TransactionConfig } from '../adapters/drizzle/session.ts';
export type { Migrated } from '../adapters/migrations.ts';
export { SqliteError } from '../adapters/sqlite-error.ts';
