/**
 * Where FTS5 counts its cursors. The hidden column that has its table's name shows that number, which would tell how
 * many searches the connection has run. No call resets it, so it is found through the connection's list of modules.
 */
import type { Connection } from './connection.ts';

/** Of the connection object, in which the list begins. */
const SEARCHED_WORDS = 256;
/** More than there are: each PRAGMA that was read as a table adds one. */
const MODULES_MAX = 100;
/** Positions of words in SQLite's `HashElem`, `Module` and `Fts5Global`. */
const FIELD = { next: 0, data: 2, key: 3, pAux: 3, db: 6, iNextId: 8 } as const;
const NAME = 'fts5\0';

/** Its position among the words of the memory; 0 in an engine without FTS5. */
export function findCursorCounter({ instance, db }: Connection): number {
  const word = (pointer: number, field: number): number =>
    instance.i32[(pointer >>> 2) + field] ?? 0;
  const bytes = new Uint8Array(instance.i32.buffer);
  for (let field = 0; field < SEARCHED_WORDS; field++) {
    let element = word(db, field);
    for (let left = MODULES_MAX; element !== 0 && left > 0; left--) {
      const global = word(word(element, FIELD.data), FIELD.pAux);
      const key = word(element, FIELD.key);
      if (
        word(global, FIELD.db) === db &&
        String.fromCharCode(...bytes.subarray(key, key + NAME.length)) === NAME
      )
        return (global >>> 2) + FIELD.iNextId;
      element = word(element, FIELD.next);
    }
  }
  return 0;
}
