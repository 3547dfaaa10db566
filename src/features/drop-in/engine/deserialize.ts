/** Loads a SQLite file into a memory database. */
import { SQLITE } from '../../../../wasm/sqlite/codes.ts';
import type { LocalDatabase } from './database.ts';
import { withText } from './values.ts';

const FREE_ON_CLOSE = 1;
const RESIZABLE = 2;
const READ_ONLY = 4;
/** The offset of the header's write and read versions, which are 2 in WAL mode. */
const FILE_VERSIONS = 18;

/** Replaces the database `schema` with a copy of `file`. A malformed file fails on its first use. */
export function deserialize(
  local: LocalDatabase,
  file: Uint8Array,
  { schema = 'main', readOnly = false }: { schema?: string; readOnly?: boolean },
): void {
  const { instance, x, db } = local;
  // An unfinished statement would keep the old database locked.
  for (let at = 0; (at = x['sqlite3_next_stmt']!(db, at)) !== 0;) x.sqlite3_reset(at);
  const copy = x.sqlite3_malloc(file.length);
  if (copy === 0 && file.length > 0) throw local.errorOf(SQLITE.NOMEM);
  instance.u8.set(file, copy);
  // A memory database has no WAL. A copy of a mirror, with write version 3, can be written.
  if (file[FILE_VERSIONS + 1] === 2 || (file[FILE_VERSIONS] === 3 && file[FILE_VERSIONS + 1] === 1))
    instance.u8.fill(1, copy + FILE_VERSIONS, copy + FILE_VERSIONS + 2);
  const flags = FREE_ON_CLOSE | RESIZABLE | (readOnly ? READ_ONLY : 0);
  const bytes = BigInt(file.length);
  // SQLite runs an ATTACH for it, which the driver would take for one of a file.
  const { authorizer } = local;
  local.authorizer = null;
  const rc: number = withText(instance, schema, (name) =>
    x['sqlite3_deserialize']!(db, name, copy, bytes, bytes, flags),
  );
  local.authorizer = authorizer;
  local.check(rc);
}
