/** Maintains `d1_migrations` as `wrangler d1 migrations apply` does. */
import { quotedText } from '../../sql/names.ts';
import {
  applyPending,
  type Ledger,
  type Migrated,
  type MigrationClient,
  type MigratorOptions,
  type ToolFile,
} from './ledger.ts';

/** Options for Wrangler's migrations. For a directory, their defaults come from Wrangler's configuration file. */
export interface WranglerOptions {
  /** The table that records the applied files. Default: `migrations_table`, or `d1_migrations`. */
  readonly migrationsTable?: string | undefined;
  /** A glob for the files, relative to their directory, such as `*.up.sql`. Default: `migrations_pattern`, or `*.sql`. */
  readonly migrationsPattern?: string | undefined;
}

/** Applies the pending files in the given order. If there are none, it only reads. */
export function applyWrangler(
  client: MigrationClient,
  files: readonly ToolFile[],
  options: WranglerOptions & MigratorOptions,
): Promise<Migrated> {
  return applyPending(client, wranglerLedger(files, options.migrationsTable), options);
}

/** The files run in the given order. */
export function wranglerLedger(files: readonly ToolFile[], table: string | undefined): Ledger {
  return {
    tool: 'Wrangler',
    files,
    table: table ?? 'd1_migrations',
    isTableGiven: table !== undefined,
    definition:
      'id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP NOT NULL',
    selected: 'name',
    backlog(rows) {
      const applied = new Set(rows.flat());
      return { files: files.filter(({ name }) => !applied.has(name)) };
    },
    rowOf: ({ name }) => `(name) VALUES (${quotedText(name)})`,
  };
}
