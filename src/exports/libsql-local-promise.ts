/** `quorlite/libsql-local/promise`: the API of `libsql/promise` on a replicated database. */
import { PromiseDatabase as Database } from '../drivers/libsql/database.ts';

export { SqliteError } from '../drivers/libsql/errors.ts';
export type { PromiseStatement as Statement } from '../drivers/libsql/statement.ts';
export {
  Authorization,
  type DatabaseOptions as Options,
  type RunResult,
} from '../drivers/libsql/types.ts';
export { Database, Database as default, Database as 'module.exports' };
