/** `quorlite/prisma`: a driver adapter and a migrator for Prisma. */

export type { ClientSource } from '../adapters/connection.ts';
export { type PrismaOptions, PrismaQuorlite } from '../adapters/prisma/adapter.ts';
export { withConcurrentTransactions } from '../adapters/prisma/concurrent.ts';
export { migrate } from '../adapters/prisma/migrator.ts';
export type { Migrated, MigrationFile, MigrationSource } from '../runtime/migrators/ledger.ts';
