/**
 * Copies the state of a connection to one on another build of SQLite. A connection that commits statements runs the
 * replicas' engine, so it follows a switch of that.
 */
import { CONFIG, type LocalDatabase } from '../engine/database.ts';
import { changeSettings, readSettings } from '../pragmas.ts';
import { countersOf } from '../transaction.ts';

/** The number of run-time limits that every build has. */
const LIMITS = 12;
/** The PRAGMAs that belong to a connection, apart from those of `readSettings`. */
const PRAGMAS = [
  'busy_timeout',
  'cache_size',
  'cell_size_check',
  'checkpoint_fullfsync',
  'full_column_names',
  'fullfsync',
  'hard_heap_limit',
  'journal_size_limit',
  'max_page_count',
  'read_uncommitted',
  'secure_delete',
  'short_column_names',
  'soft_heap_limit',
  'synchronous',
  'temp_store',
  'wal_autocheckpoint',
  'query_only',
];

export const STAYS_ON_ENGINE: string =
  'the cluster has switched to another SQLite, but a connection with a TEMP object, an attached memory database or a session still runs the previous one, and its queries may miss rows: reopen it, or restart the application';

/** Whether it has data that only its own instance holds: a session, a TEMP object or an attached memory database. */
export function hasLocalData(local: LocalDatabase, hasLocalSchemas: boolean): boolean {
  if (local.sessions > 0) return true;
  if (!hasLocalSchemas) return false;
  const isAttached = local.rows('PRAGMA database_list').some(([at]) => Number(at) > 1);
  return isAttached || local.rows('SELECT 1 FROM temp.sqlite_schema LIMIT 1').length > 0;
}

export function copyState(from: LocalDatabase, to: LocalDatabase): void {
  for (const define of from.definitions.values()) define(to);
  for (const option of Object.values(CONFIG)) to.config(option, from.config(option));
  changeSettings(to, readSettings(to), readSettings(from));
  for (const name of PRAGMAS) {
    const value = pragmaOf(from, name);
    if (value !== pragmaOf(to, name)) to.rows(`PRAGMA ${name} = ${value}`);
  }
  for (let id = 0; id < LIMITS; id++)
    to.x.sqlite3_limit(to.db, id, from.x.sqlite3_limit(from.db, id, -1));
  to.setApplicationAuthorizer(from.applicationAuthorizer);
  to.setCounters(countersOf(from));
}

function pragmaOf(local: LocalDatabase, name: string): string {
  return String(local.rows(`PRAGMA ${name}`)[0]?.[0]);
}
