/**
 * Keeps FTS5's cursors from telling what a connection did before. The hidden column that has its table's name shows the cursor's
 * number, which counts all searches, and after `MATCH '*reads'` the pages that the index has read, which depends on its cache.
 * No call resets either, so FTS5 is found through the connection's list of modules.
 */
import type { Connection } from './connection.ts';
import { WORD } from './control.ts';

/** Of the connection object, in which the list begins. */
const SEARCHED_WORDS = 256;
/** More than there are: each PRAGMA that was read as a table adds one. */
const MODULES_MAX = 100;
/** Positions of words in SQLite's `HashElem`, `Module`, `sqlite3_module` and `Fts5Global`. */
const FIELD = {
  next: 0,
  data: 2,
  key: 3,
  pModule: 0,
  xFilter: 8,
  pAux: 3,
  db: 6,
  iNextId: 8,
} as const;
const NAME = 'fts5\0';

/**
 * From now on `'*reads'` answers as `'*id'` does, with the cursor's number. Returns the position of their counter among the words
 * of the memory; 0 in an engine without FTS5. Once for an instance.
 */
export function takeOverCursors({ instance, db }: Connection): number {
  const word = (pointer: number, field: number): number =>
    instance.i32[(pointer >>> 2) + field] ?? 0;
  const bytes = new Uint8Array(instance.i32.buffer);
  for (let field = 0; field < SEARCHED_WORDS; field++) {
    let element = word(db, field);
    for (let left = MODULES_MAX; element !== 0 && left > 0; left--) {
      const module = word(element, FIELD.data);
      const global = word(module, FIELD.pAux);
      const key = word(element, FIELD.key);
      if (
        word(global, FIELD.db) === db &&
        String.fromCharCode(...bytes.subarray(key, key + NAME.length)) === NAME
      ) {
        const filter = (word(module, FIELD.pModule) >>> 2) + FIELD.xFilter;
        instance.setWord(WORD.filter, instance.i32[filter]!);
        instance.i32[filter] = instance.callback('filter');
        return (global >>> 2) + FIELD.iNextId;
      }
      element = word(element, FIELD.next);
    }
  }
  return 0;
}
