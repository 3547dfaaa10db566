/** Replaces `prisma migrate deploy`, which can open SQLite only as a file. */
import {
  applyPending,
  checkSource,
  type Migrated,
  type MigrationSource,
} from '../../../../runtime/migrators/ledger.ts';
import { prismaLedger, readPrismaFolder } from '../../../../runtime/migrators/prisma.ts';
import { type AnyClient, requireMethod } from '../connection.ts';

/**
 * Applies the pending Prisma migrations and records them in `_prisma_migrations`. It replaces
 * `prisma migrate deploy`. Rebuilding a table keeps the rows that reference it.
 *
 * @example
 * await migrate(client, { migrationsFolder: './prisma/migrations' });
 */
export async function migrate(client: AnyClient, source: MigrationSource): Promise<Migrated> {
  checkSource(source, []);
  const files =
    'migrationsFolder' in source ? readPrismaFolder(source.migrationsFolder) : source.migrations;
  return applyPending(requireMethod(client, 'migrate'), prismaLedger(files), source);
}
