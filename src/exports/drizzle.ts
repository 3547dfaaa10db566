/** `quorlite/drizzle`: a driver and a migrator for Drizzle ORM 0.45. */

export { type DrizzleOptions, drizzle, QuorliteDatabase } from '../adapters/drizzle/database.ts';
export { type DrizzleMigrations, migrate } from '../adapters/drizzle/migrator.ts';
export type { QuorliteTransaction } from '../adapters/drizzle/session.ts';
export type { TransactionConfig } from '../adapters/drizzle/transactions.ts';
export { SqliteError } from '../adapters/sqlite-error.ts';
export type { Migrated } from '../runtime/migrators/ledger.ts';
