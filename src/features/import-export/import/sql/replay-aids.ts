/** Finds the text that a tool adds to a dump only so that its own shell can replay it. An import skips that text. */

/** The characters that must follow an offset, unless the input ends earlier, for a reliable match there. */
export const AID_LENGTH_MAX = 4096;

const AIDS: readonly RegExp[] = [
  // The first line of sqlite3's .recover, which permits writes to sqlite_schema.
  /\.dbconfig defensive off[ \t]*\r?\n/y,
  // APSW deletes each AUTOINCREMENT counter just before it inserts it.
  /DELETE FROM main\.sqlite_sequence WHERE name=('[^\n]{1,1000}');(?=\s{1,8}INSERT INTO main\.sqlite_sequence VALUES \(\1,)/y,
  // APSW makes SQLite reload the schema after it has added virtual tables.
  /BEGIN;\s{1,8}CREATE TABLE no_such_table\(x,y,z\);\s{1,8}ROLLBACK;/y,
];

/** Returns the offset after such text at `from`, or `from` if there is none. */
export function skipReplayAid(text: string, from: number): number {
  for (const aid of AIDS) {
    aid.lastIndex = from;
    if (aid.test(text)) return aid.lastIndex;
  }
  return from;
}
