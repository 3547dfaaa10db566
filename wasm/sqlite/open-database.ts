/** Which switches and modules of SQLite are on, so that SQL from outside can do no harm. */
import { assert } from '../../src/wire/assert.ts';
import { AUTHORIZER_MASK } from './authorizer.ts';
import { SQLITE } from './codes.ts';
import { WORD } from './control.ts';
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';
import { DATABASE_NAME } from './vfs.ts';

/** `sqlite3_db_config` switches with the value they get. */
const SWITCHES: readonly (readonly [option: number, value: number])[] = [
  [1002, 1], // ENABLE_FKEY
  [1007, 1], // ENABLE_QPSG: plans do not depend on bound values
  [1010, 1], // DEFENSIVE
  [1013, 0], // DQS_DML
  [1014, 0], // DQS_DDL
  [1017, 0], // TRUSTED_SCHEMA
];
/** Modules that stay; all others (dbstat, sqlite_dbpage …) show pages or the process. */
const MODULES: readonly string[] = ['fts5', 'fts5vocab', 'rtree', 'json_each', 'json_tree'];
/** `SQLITE_OPEN_READONLY`; `SQLITE_OPEN_READWRITE` with `SQLITE_OPEN_CREATE`. */
const FLAGS = { reader: 1, writer: 6 } as const;

/** The handle. Callbacks are the connection's to register. */
export function openDatabase(instance: Instance, role: keyof typeof FLAGS): Pointer {
  const { x } = instance;
  const name = instance.allocateText(DATABASE_NAME).pointer;
  const open = (): number => x.sqlite3_open_v2(name, instance.scratch, FLAGS[role], 0);
  // FTS5 draws the bytes that every value of `fts5_locale()` begins with, and a write may store one.
  const rc = role === 'writer' ? instance.withFixedSeed(open) : open();
  x.free(name);
  const db = instance.i32[instance.scratch >> 2]!;
  assert(rc === SQLITE.OK, () => `opening the database gave ${rc}`);
  x.sqlite3_extended_result_codes(db, 1);
  for (const [option, value] of SWITCHES) x.sqlite3__wasm_db_config_ip(db, option, value, 0);
  keepModules(instance, db);
  instance.setWord(WORD.authMask, AUTHORIZER_MASK[0]);
  instance.setWord(WORD.authMask + 1, AUTHORIZER_MASK[1]);
  return db;
}

function keepModules(instance: Instance, db: Pointer): void {
  const names = MODULES.map((name) => instance.allocateText(name).pointer);
  const list = instance.allocate(4 * (names.length + 1));
  [...names, 0].forEach((pointer, i) => {
    instance.i32[(list >> 2) + i] = pointer;
  });
  instance.x.sqlite3_drop_modules(db, list);
  for (const pointer of [...names, list]) instance.x.free(pointer);
}
