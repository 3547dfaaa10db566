/** `quorlite/prisma`: a driver adapter for Prisma, and a migrator for its folder. */

export type { ClientSource } from '../adapters/connection.ts';
export type { Migrated, MigrationFile, MigrationSource } from '../adapters/migrations.ts';
export { type PrismaOptions, PrismaQuorlite } from '../adapters/prisma/adapter.ts';
export { migrate } from '../adapters/prisma/migrator.ts';
