/** Applies Wrangler's migrations, and maintains `d1_migrations` as `wrangler d1 migrations apply` does. */
import type { FencingOptions } from '../../client/contract.ts';
import { checkDialect, fromD1, NO_OP, splitScript, withoutOptimize } from '../../sql/d1-dialect.ts';
import { quotedText } from '../../sql/names.ts';
import { firstTokens } from '../../sql/tokenizer.ts';
import {
  applyPending,
  type Ledger,
  type Migrated,
  type MigrationClient,
  type MigrationFile,
} from './ledger.ts';

const WRAPPER = /^(?:BEGIN|COMMIT)(?: TRANSACTION)?$/;

/** Options for Wrangler's migrations. */
export interface WranglerOptions {
  /** The table that records the applied files. Default: `d1_migrations`. */
  readonly migrationsTable?: string | undefined;
  /** With `'d1'`, files can use D1's SQL dialect, and `BEGIN TRANSACTION` with `COMMIT`. Default: `'quorlite'`. */
  readonly dialect?: 'd1' | 'quorlite' | undefined;
}

/** Applies the pending files in the given order. If there are none, it only reads. */
export async function applyWrangler(
  client: MigrationClient,
  files: readonly MigrationFile[],
  options: WranglerOptions & FencingOptions,
): Promise<Migrated> {
  checkDialect(options.dialect);
  const ledger: Ledger<MigrationFile> = {
    table: options.migrationsTable ?? 'd1_migrations',
    definition:
      'id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP NOT NULL',
    selected: 'name',
    next(rows) {
      const applied = new Set(rows.flat());
      return files.find(({ name }) => !applied.has(name));
    },
    rowOf: ({ name }) => `(name) VALUES (${quotedText(name)})`,
    statementsOf: (sql) => scriptOfFile(sql, options.dialect),
  };
  return applyPending(client, ledger, options);
}

/** Converts a SQL file that was written for Wrangler to a script. */
export function scriptOfFile(sql: string, dialect: WranglerOptions['dialect']): string {
  const statements = splitScript(sql).map(withoutOptimize);
  return (dialect === 'd1' ? fromD1(statements.map(withoutWrapper)) : statements).join('');
}

/** A file is one transaction anyway. */
function withoutWrapper(sql: string): string {
  return WRAPPER.test(firstTokens(sql, 0, 3).join(' ')) ? NO_OP : sql;
}
