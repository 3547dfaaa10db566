/**
 * Vector indexes in files that other programs read or wrote.
 *
 * `sqlite3` cannot write to a table with a vector index, because it lacks the function, and libSQL
 * expects shadow tables. An export therefore has a placeholder instead: a view that returns the
 * index's definition. An import turns the placeholder back into the index.
 */

import { quotedName, quotedText } from './names.ts';
import { Tokens } from './tokenizer.ts';
import { INDEX_FUNCTION, parseVectorIndex } from './vector-index-syntax.ts';

const COLUMN = 'create_vector_index';

/** Selects the name, table and SQL of every index for which `isVectorIndex` may hold. */
export const VECTOR_INDEXES: string = `SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'index' AND instr(lower(sql), '${INDEX_FUNCTION}')`;

/** Whether a statement creates a vector index. */
export function isVectorIndex(sql: string): boolean {
  return parseVectorIndex(sql) !== null;
}

/** The statement that creates the placeholder `view` for an index's definition. */
export function placeholderOf(view: string, definition: string): string {
  return `CREATE VIEW ${quotedName(view)} AS SELECT ${quotedText(definition)} AS ${COLUMN}`;
}

/** The definition of the index that a placeholder stands for. Null for any other statement. */
export function definitionIn(sql: string): string | null {
  if (!sql.includes(COLUMN)) return null;
  const tokens = new Tokens(sql);
  if (!tokens.take('CREATE', 'VIEW')) return null;
  tokens.take('IF', 'NOT', 'EXISTS');
  tokens.next();
  if (!tokens.take('AS', 'SELECT') || tokens.kind !== 'string') return null;
  const definition = tokens.name();
  const isWhole = tokens.take('AS') && tokens.next() === COLUMN && /^;?$/.test(tokens.token);
  return isWhole && isVectorIndex(definition) ? definition : null;
}
