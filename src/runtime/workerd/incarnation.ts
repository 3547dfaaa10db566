/**
 * The incarnation of a standalone database: its creation time and a random value. It distinguishes it from
 * deleted databases of the same name, which had the same object ID. It is not secret.
 */
import type { ObjectStorage } from './contract.ts';

/** The response header in which an object reports its incarnation to `issueToken`. */
export const INCARNATION_HEADER = 'quorlite-incarnation';

/** Call it only for an object that has no database yet. */
export function createIncarnation({ sql }: ObjectStorage): void {
  sql.exec('CREATE TABLE IF NOT EXISTS incarnation (id INTEGER PRIMARY KEY, value TEXT)');
  const value = `${Date.now()}.${crypto.randomUUID()}`;
  sql.exec('INSERT OR REPLACE INTO incarnation (id, value) VALUES (1, ?)', value);
}

/** In Unix milliseconds. Null for a database that a release before 0.8 created, whose incarnation has no time. */
export function creationTimeOf(incarnation: string): number | null {
  return incarnation.includes('.') ? Number.parseInt(incarnation, 10) : null;
}

/** Empty for a database that a release before 0.4 created, so that its tokens stay valid. */
export function incarnationOf({ sql }: ObjectStorage): string {
  const [table] = [...sql.exec("SELECT 1 FROM sqlite_master WHERE name = 'incarnation'")];
  if (table === undefined) return '';
  const [row] = [...sql.exec('SELECT value FROM incarnation')];
  return String(row!['value']);
}
