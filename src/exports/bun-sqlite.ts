/** `quorlite/bun-sqlite`: the API of `bun:sqlite` on a replicated database. */

export { constants } from '../drivers/bun-sqlite/constants.ts';
export {
  Database,
  Database as default,
  type DatabaseOptions,
  type UpdateHook,
} from '../drivers/bun-sqlite/database.ts';
export { SQLiteError } from '../drivers/bun-sqlite/errors.ts';
export { Statement } from '../drivers/bun-sqlite/statement.ts';
export type { Changes, SQLQueryBindings } from '../drivers/bun-sqlite/types.ts';
export type { AggregateOptions, FunctionOptions } from '../drivers/common/types.ts';
