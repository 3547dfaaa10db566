/** Reads Prisma's migrations, and maintains `_prisma_migrations` as `prisma migrate deploy` does. */
import { quotedText } from '../../sql/names.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { foldersWith, readText } from '../local-files.ts';
import type { Ledger, ToolFile } from './ledger.ts';

const NOW = 'unixepoch() * 1000';

/** Throws `BAD_REQUEST` if the directory has no migration. */
export function readPrismaFolder(folder: string): ToolFile[] {
  const names = foldersWith(folder, 'migration.sql');
  if (names.length === 0) throw badRequest(`${folder} contains no NAME/migration.sql`);
  return names.map((name) => {
    const path = `${folder}/${name}/migration.sql`;
    return { name, sql: readText(path), path };
  });
}

export function prismaLedger(files: readonly ToolFile[]): Ledger {
  return {
    tool: 'Prisma',
    files,
    table: '_prisma_migrations',
    isTableGiven: false,
    definition: `id TEXT PRIMARY KEY NOT NULL, checksum TEXT NOT NULL, finished_at DATETIME, migration_name TEXT NOT NULL,
      logs TEXT, rolled_back_at DATETIME, started_at DATETIME NOT NULL DEFAULT current_timestamp,
      applied_steps_count INTEGER UNSIGNED NOT NULL DEFAULT 0`,
    selected: 'migration_name, finished_at, rolled_back_at',
    backlog(rows) {
      const standing = rows.filter(([, , rolledBack]) => rolledBack === null);
      const failed = standing.find(([, finished]) => finished === null);
      const applied = new Set(
        standing.flatMap(([name, finished]) => (finished === null ? [] : [name])),
      );
      return {
        files: files.filter(({ name }) => !applied.has(name)),
        problem: failed && halfApplied(String(failed[0])),
      };
    },
    rowOf: (
      { name },
      sha256,
    ) => `(id, checksum, migration_name, started_at, finished_at, applied_steps_count)
      VALUES (lower(hex(randomblob(16))), '${sha256}', ${quotedText(name)}, ${NOW}, ${NOW}, 1)`,
  };
}

/** Only an imported database can contain an unfinished migration. */
function halfApplied(name: string): QuorliteError {
  return new QuorliteError(
    'MIGRATION_MISMATCH',
    `migration "${name}" was started but never finished`,
    {
      hint: 'finish or undo it, then set its finished_at or rolled_back_at in _prisma_migrations',
    },
  );
}
