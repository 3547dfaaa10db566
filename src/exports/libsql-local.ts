/** `quorlite/libsql-local`: the API of the libsql package on a replicated database. */
import { Database } from '../drivers/libsql/database.ts';

export { SqliteError } from '../drivers/libsql/errors.ts';
export type { Statement } from '../drivers/libsql/statement.ts';
export {
  Authorization,
  type DatabaseOptions as Options,
  type RunResult,
} from '../drivers/libsql/types.ts';
export { Database, Database as default, Database as 'module.exports' };
