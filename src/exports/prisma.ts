/** `quorlite/prisma`: a driver adapter and a migrator for Prisma. */

export type { ClientSource } from '../features/compat/adapters/connection.ts';
export { type PrismaOptions, PrismaQuorlite } from '../features/compat/adapters/prisma/adapter.ts';
export {
  addToCommit,
  type PrismaRawClient,
} from '../features/compat/adapters/prisma/add-to-commit.ts';
export { withConcurrentTransactions } from '../features/compat/adapters/prisma/concurrent.ts';
export { migrate } from '../features/compat/adapters/prisma/migrator.ts';
export type { Migrated, MigrationFile, MigrationSource } from '../runtime/migrators/ledger.ts';
