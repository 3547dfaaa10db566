/** `quorlite/drizzle`: a driver and a migrator for Drizzle ORM. */

export { type DrizzleOptions, drizzle, QuorliteDatabase } from '../adapters/drizzle/database.ts';
export { type DrizzleMigrations, migrate } from '../adapters/drizzle/migrator.ts';
export type { QuorliteTransaction, TransactionConfig } from '../adapters/drizzle/session.ts';
export type { Migrated } from '../adapters/migrations.ts';
export { SqliteError } from '../adapters/sqlite-error.ts';
