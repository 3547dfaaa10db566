/** Which table a full-text index takes its content from: imports and exports keep the two in step. */
import { folded } from './sql-names.ts';

/** The index that a table of `fts5vocab` shows: its last argument but one. */
const VOCABULARY = /[(,]\s*['"`[]?([^'"`\],(]+?)['"`\]]?\s*,[^,]*$/;

/** The folded name in the definition of a virtual table; null when it keeps its content itself, or has none. */
export function contentTableOf(sql: string): string | null {
  // FTS5 takes every beginning of an option's name.
  const found =
    /\b(?:c|co|con|cont|conte|content?)\s*=\s*(?:['"`[](.*?)['"`\]]\s*[,)]|([^\s,)]+))/i.exec(sql);
  return folded(found?.[1] ?? found?.[2] ?? '') || null;
}

/** The table whose rows a virtual table shows, where that is another one. */
export function sourceOf(definition: string): string | null {
  if (!/\busing\W+fts5vocab\b/i.test(definition)) return contentTableOf(definition);
  return VOCABULARY.exec(definition)?.[1] ?? '';
}

/** The virtual table that would keep a table of this lower-case name for itself; any other name as it is. */
export function ownerOfShadow(name: string): string {
  return name.replace(/_(node|rowid|parent|data|idx|content|docsize|config)$/, '');
}
