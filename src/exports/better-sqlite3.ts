/** `quorlite/better-sqlite3`: the API of better-sqlite3 on a replicated database. */
import { Database } from '../drivers/better-sqlite3/constructor.ts';

export type { DatabaseOptions as Options } from '../drivers/better-sqlite3/database.ts';
export { SqliteError } from '../drivers/better-sqlite3/errors.ts';
export type { RunResult, Statement } from '../drivers/better-sqlite3/statement.ts';
export { Database, Database as default, Database as 'module.exports' };
