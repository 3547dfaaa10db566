/** The previous engine as a module of the Worker, for Wrangler and other tools that list its modules (decision 0050). */
import sqlite from '../sqlite/sqlite3-cold.wasm';

export function previousSqlite(): WebAssembly.Module {
  return sqlite;
}
