/**
 * Makes FTS5 cursors independent of the connection's history. The hidden column named after the
 * table shows the cursor's id, which counts all searches. After `MATCH '*reads'` it shows the pages
 * read, which depend on the cache. SQLite has no API to reset either, so FTS5's state is located
 * through the connection's module list.
 */
import type { Connection } from './connection.ts';
import { WORD } from './control.ts';

/** Words of the connection object that are searched for the head of the list. */
const SEARCHED_WORDS = 256;
/** Upper bound on the list's length. Each PRAGMA that is read as a table adds a module. */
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
 * Makes `'*reads'` return the cursor's id, like `'*id'`. Returns the word index of the id counter,
 * or 0 without FTS5. Call it once per instance.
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
