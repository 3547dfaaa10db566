/** Tells a client whether its database has a migration. Like the schema, that is visible to a token with a list of tables. */
import type { Deadline } from '../../util/deadline.ts';
import { QuorliteError } from '../../util/error.ts';
import { coversDatabase } from '../../wire/access/grant.ts';
import { type DatabaseId, MAIN } from '../../wire/databases.ts';
import { findMigration, type MigrationRef } from '../../wire/required-migration.ts';
import type { RequestContext } from './contract.ts';

/** The caller's own service must have resolved `database`, which checks its access to any but `main`. */
export async function migrationIndex(
  { unguarded, caller }: RequestContext,
  migration: MigrationRef,
  database: DatabaseId | undefined,
  { timeoutMs, waitForLongWrites }: Deadline,
): Promise<number | null> {
  caller?.needs('read');
  if (caller && !database && !coversDatabase(caller.holder.grant, unguarded.databaseName ?? MAIN))
    throw new QuorliteError('FORBIDDEN', 'this token cannot open the database of this URL');
  const owner = caller?.poolOwner;
  return findMigration(migration, (read, done) => {
    unguarded.query({ ...read, database, timeoutMs, waitForLongWrites, owner }, done);
  });
}
