/** `quorlite/sqlite3` on Node.js, Deno and Bun, where its `Database` also opens file names. */

export * from '../adapters/sqlite3/constants.ts';
export type { DriverOptions, OpenArgs } from '../adapters/sqlite3/database.ts';
export type { Cached, Driver } from '../adapters/sqlite3/driver.ts';
export { Sqlite3Error } from '../adapters/sqlite3/errors.ts';
export { Backup } from '../adapters/sqlite3/files/backup.ts';
export * from '../adapters/sqlite3/files/constants.ts';
export { Database } from '../adapters/sqlite3/files/database.ts';
export {
  type CachedFiles,
  cached,
  createDriver,
  type Sqlite3,
  sqlite3 as default,
  sqlite3 as 'module.exports',
  verbose,
} from '../adapters/sqlite3/files/driver.ts';
export {
  type Args,
  type Callback,
  type EachArgs,
  Statement,
  type Value,
  type Values,
} from '../adapters/sqlite3/statement.ts';
export { createDataSource, type DataSourceOptions } from '../adapters/sqlite3/typeorm.ts';
