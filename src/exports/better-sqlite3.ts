/** `quorlite/better-sqlite3`: the API of better-sqlite3 on a replicated database. */
import { Database } from '../drivers/better-sqlite3/constructor.ts';

export type { DatabaseOptions as Options } from '../drivers/better-sqlite3/database.ts';
export { SqliteError } from '../drivers/better-sqlite3/errors.ts';
export type { RunResult } from '../drivers/better-sqlite3/statement.ts';
export { Database, Database as default, Database as 'module.exports' };

/** A prepared statement. `P` is the list of its arguments, and `R` its row. */
export type Statement<P = unknown[], R = unknown> = Database.Statement<P, R>;
