/** Applies Wrangler's migrations from a directory or a list. */
import {
  applyPending,
  checkSource,
  type Migrated,
  type MigrationSource,
} from '../../../../runtime/migrators/ledger.ts';
import { type WranglerOptions, wranglerLedger } from '../../../../runtime/migrators/wrangler.ts';
import { readWranglerFolder } from '../../../../runtime/migrators/wrangler-folder.ts';
import { type AnyClient, requireMethod } from '../connection.ts';

/**
 * Applies the pending Wrangler migrations and records them in `migrationsTable` (default
 * `d1_migrations`). It replaces `wrangler d1 migrations apply`. Rebuilding a table keeps the rows
 * that reference it.
 *
 * @example
 * await migrate(client, { migrationsFolder: './migrations' });
 */
export async function migrate(
  client: AnyClient,
  source: MigrationSource & WranglerOptions,
): Promise<Migrated> {
  const isFolder = source && 'migrationsFolder' in source;
  checkSource(source, isFolder ? ['migrationsTable', 'migrationsPattern'] : ['migrationsTable']);
  const ledger = isFolder
    ? readWranglerFolder(source.migrationsFolder, source)
    : wranglerLedger(source.migrations, source.migrationsTable);
  return applyPending(requireMethod(client, 'migrate'), ledger, source);
}
