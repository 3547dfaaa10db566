/** `quorlite/bun-sqlite`: the API of `bun:sqlite` on a replicated database. */

export { constants } from '../drivers/bun-sqlite/constants.ts';
export {
  Database,
  Database as default,
  type DatabaseOptions,
  type UpdateHook,
} from '../drivers/bun-sqlite/database.ts';
export { SQLiteError } from '../drivers/bun-sqlite/errors.ts';
export type { Changes } from '../drivers/bun-sqlite/handle.ts';
export { Statement } from '../drivers/bun-sqlite/statement.ts';
export type { SQLQueryBindings } from '../drivers/bun-sqlite/values.ts';
export type { AggregateOptions, FunctionOptions } from '../drivers/common/user-functions.ts';
