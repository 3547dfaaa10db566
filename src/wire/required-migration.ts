/** The migration that a client requires, and how a node or a client looks it up. */
import type { QuorliteError } from '../util/error.ts';

/** The id or the name of a migration. */
export type MigrationRef = number | string;

const MAX_NAME_LENGTH = 1024;

export function isMigrationRef(value: unknown): value is MigrationRef {
  if (typeof value === 'string') return value !== '' && value.length <= MAX_NAME_LENGTH;
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

export interface MigrationRead {
  readonly sql: string;
  readonly params: readonly MigrationRef[];
  readonly consistency: 'stale' | 'linearizable';
}

type Found = { readonly rows: readonly unknown[]; readonly index: number };

/** Returns a log index at which the database has the migration, or null. It needs the leader only if the node lacks it. */
export async function findMigration(
  migration: MigrationRef,
  query: (
    read: MigrationRead,
    done: (error: QuorliteError | null, found: Found | null) => void,
  ) => void,
): Promise<number | null> {
  const column = typeof migration === 'number' ? 'id' : 'name';
  const sql = `SELECT 1 FROM quorlite_migrations WHERE ${column} = ? LIMIT 1`;
  function read(consistency: MigrationRead['consistency']): Promise<number | null> {
    return new Promise((resolve, reject) => {
      query({ sql, params: [migration], consistency }, (error, found) => {
        if (error && !error.message.startsWith('no such table')) reject(error);
        else resolve(found?.rows.length ? found.index : null);
      });
    });
  }
  return (await read('stale')) ?? read('linearizable');
}
