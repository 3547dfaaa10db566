/** `sqlite3_load_extension`, for the one extension that is compiled in. */
import { SQLITE } from '../../../../wasm/sqlite/codes.ts';
import type { LocalDatabase } from './database.ts';
import { SqliteFailure } from './errors.ts';

/** The file is not read. As in SQLite, its name gives the default entry point. */
export function loadExtension(local: LocalDatabase, path: string, entryPoint?: string): void {
  if ((entryPoint || defaultEntryPoint(path)) !== 'sqlite3_vec_init')
    throw new SqliteFailure(
      SQLITE.ERROR,
      'Native extensions cannot be loaded, because Quorlite runs SQLite in WebAssembly. Only sqlite-vec is compiled in, and FTS5, R*Tree and JSON need no loading. Define other functions in JavaScript with function() or aggregate()',
    );
  const { loadSqliteVec } = local.build;
  if (loadSqliteVec === null)
    throw new SqliteFailure(
      SQLITE.ERROR,
      "sqlite-vec cannot be loaded on this connection, because the cluster's nodes repeat its statements and lack the extension. Use a token with the pages right",
    );
  local.check(loadSqliteVec(local.db));
}

function defaultEntryPoint(path: string): string {
  const file = path.toLowerCase().split(/[/\\]/).at(-1)!;
  return `sqlite3_${file.replace(/^lib|\..*|[^a-z]/gs, '')}_init`;
}
