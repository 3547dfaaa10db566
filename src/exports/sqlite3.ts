/** `quorlite/sqlite3`: a driver in the shape of the `sqlite3` package, for knex, Sequelize, TypeORM and programs that use it. */

export * from '../adapters/sqlite3/constants.ts';
export {
  BaseDatabase as Database,
  type DriverOptions,
  type OpenArgs,
} from '../adapters/sqlite3/database.ts';
export {
  type Cached,
  cached,
  createDriver,
  type Driver,
  verbose,
} from '../adapters/sqlite3/driver.ts';
export { Sqlite3Error } from '../adapters/sqlite3/errors.ts';
export {
  type Args,
  type Callback,
  type EachArgs,
  Statement,
  type Value,
  type Values,
} from '../adapters/sqlite3/statement.ts';
export { createDataSource, type DataSourceOptions } from '../adapters/sqlite3/typeorm.ts';
