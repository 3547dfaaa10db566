/** An earlier published build of SQLite, from the package in test/integration/engines. */
import { join } from 'node:path';
import type { EngineSource } from '../../src/config/node-config.ts';
import { loadSqliteEngine } from '../../wasm/load/node.ts';

export const EARLIER_VERSION = '3.53.4';
export const EARLIER_FILE = join(
  import.meta.dirname,
  '../integration/engines/node_modules/sqlite-wasm-earlier/dist/sqlite3.wasm',
) as EngineSource & string;

/** SQL whose value shows the engine that computed it: the builds differ in version, and only `sqljs` lacks FTS5. */
export const MARK = "sqlite_version() || '/' || sqlite_compileoption_used('ENABLE_FTS5')";

export const CURRENT_VERSION: string = loadSqliteEngine().id.version;
