/**
 * Empties and closes the writer's TEMP database. A script can read its root pages and copy them into a table, and they
 * depend on which objects it held before. Every transaction therefore begins with a new TEMP database, as it does on a
 * fresh instance.
 */
import { quotedName } from '../../src/sql/names.ts';
import type { Writer } from '../engine.ts';
import { withoutTextLimits } from './compile-limits.ts';
import type { Compiler } from './compiler.ts';

/** Values of `PRAGMA temp_store`. */
const FILE = 1;
const MEMORY = 2;

/** Indexes are dropped with their tables. A trigger may belong to a table of the main database. */
const OBJECTS =
  "SELECT type, name FROM sqlite_temp_schema WHERE type <> 'index' ORDER BY type <> 'trigger', rowid";

/** Works inside a transaction, and changes nothing in the main database. */
export function dropTempObjects(writer: Writer & Compiler): void {
  withoutTextLimits(writer.instance, writer.db, () => {
    const drops = writer
      .rowsOf(OBJECTS)
      .map(([type, name]) => `DROP ${type} temp.${quotedName(name as string)}`);
    if (drops.length === 0) return;
    // With foreign keys on, DROP TABLE would delete rows, and could fail.
    const enforced = writer.rowsOf('PRAGMA foreign_keys')[0]![0] === 1;
    writer.setForeignKeys(false);
    try {
      for (const drop of drops) writer.rowsOf(drop);
    } finally {
      if (!writer.instance.dead) writer.setForeignKeys(enforced);
    }
  });
}

/** No transaction may be open, and the caller must reload the schema. */
export function closeTempDatabase(writer: Writer & Compiler): void {
  const store = writer.rowsOf('PRAGMA temp_store')[0]![0];
  // SQLite closes it when this setting changes.
  const close = `PRAGMA temp_store = ${store === MEMORY ? FILE : MEMORY}; PRAGMA temp_store = ${store};`;
  // The query resets the schema cookie, which SQLite retains and EXPLAIN shows.
  writer.exec(`${close} SELECT 1 FROM sqlite_temp_schema; ${close}`);
}
