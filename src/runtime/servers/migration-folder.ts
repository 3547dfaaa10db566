/** Migrations from a directory of SQL files. */
import type { CallOptions, Client } from '../../client/contract.ts';
import { asQuorliteError } from '../../wire/error.ts';
import type { Migration } from '../../wire/operation.ts';
import type { MigrationFile } from './read-migrations.ts';

/** Extends the client's `migrate` to accept a directory path. */
export function withMigrationFolders(client: Client): Client {
  return {
    ...client,
    migrate: async (migrations, options) => {
      if (typeof migrations !== 'string') return client.migrate(migrations, options);
      const { readMigrations } = await import('./read-migrations.ts').catch((cause: unknown) => {
        throw asQuorliteError(cause, 'not-applied');
      });
      return migrateFiles(client, await readMigrations(migrations), options);
    },
  };
}

/** Applies migration files. Errors name the file and line. */
export async function migrateFiles(
  client: Client,
  files: readonly MigrationFile[],
  options: CallOptions | undefined,
): ReturnType<Client['migrate']> {
  try {
    return await client.migrate(files.map(plain), options);
  } catch (error) {
    const failures = await import('./migration-failures.ts').catch(() => null);
    // The error itself counts more than what could be made of it.
    if (failures === null) throw error;
    const { asApplied, located } = failures;
    const same = await asApplied(client, files, error, options);
    if (same === null) throw located(error, files);
    return client.migrate(same.map(plain), options).catch((again: unknown) => {
      throw located(again, same);
    });
  }
}

function plain({ id, name, sql }: MigrationFile): Migration {
  return { id, name, sql };
}
