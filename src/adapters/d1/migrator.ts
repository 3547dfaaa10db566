/**
 * Applies Wrangler migrations, and maintains `d1_migrations` as `wrangler d1 migrations apply`
 * does.
 */
import { listFolder, readText } from '../../runtime/local-files.ts';
import {
  applyPending,
  filesOf,
  type Ledger,
  type Migrated,
  type MigrationFile,
  type MigrationSource,
} from '../../runtime/migrators/ledger.ts';
import { quotedText } from '../../sql/names.ts';
import { badRequest } from '../../util/error.ts';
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
  source: MigrationSource & { readonly migrationsTable?: string | undefined },
): Promise<Migrated> {
  const files = filesOf(source, ['migrationsTable'], readFolder);
  const ledger: Ledger<MigrationFile> = {
    table: source.migrationsTable ?? 'd1_migrations',
    definition:
      'id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP NOT NULL',
    selected: 'name',
    next(rows) {
      const applied = new Set(rows.flat());
      return files.find(({ name }) => !applied.has(name));
    },
    rowOf: ({ name }) => `(name) VALUES (${quotedText(name)})`,
  };
  return applyPending(requireMethod(client, 'migrate'), ledger, source);
}

function readFolder(folder: string): MigrationFile[] {
  const names = listFolder(folder).filter((path) => /^[^/]+\.sql$/.test(path));
  if (names.length === 0) throw badRequest(`${folder} contains no .sql file`);
  names.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10) || 0);
  return names.map((name) => ({ name, sql: readText(`${folder}/${name}`) }));
}
