/**
 * Vector indexes in files that other programs read or wrote.
 *
 * `sqlite3` cannot write to a table with a vector index, because it lacks the function, and libSQL
 * expects shadow tables. An export therefore has a placeholder instead: a view that returns the
 * index's definition. An import turns the placeholder back into the index.
 */
import { foldCase, quotedName } from './sql-names.ts';
import { Tokens } from './sql-tokenizer.ts';

const FUNCTION = 'libsql_vector_idx';
const COLUMN = 'create_vector_index';
const LIBSQL_METADATA = 'libsql_vector_meta_shadow';

/** Selects the name, table and SQL of every index for which `isVectorIndex` may hold. */
export const VECTOR_INDEXES = `SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'index' AND instr(lower(sql), '${FUNCTION}')`;

/** Whether a statement creates a vector index. */
export function isVectorIndex(sql: string): boolean {
  const tokens = new Tokens(sql);
  if (!tokens.take('CREATE', 'INDEX')) return false;
  tokens.pass('(');
  while (tokens.token !== '') {
    if (foldCase(tokens.name()) === FUNCTION && tokens.take('(')) return true;
  }
  return false;
}

/** The statement that creates the placeholder `view` for an index's definition. */
export function placeholderOf(view: string, definition: string): string {
  const literal = `'${definition.replaceAll("'", "''")}'`;
  return `CREATE VIEW ${quotedName(view)} AS SELECT ${literal} AS ${COLUMN}`;
}

/** Returns the index's definition for a placeholder, and any other statement unchanged. */
export function withoutPlaceholder(sql: string): string {
  if (!sql.includes(COLUMN)) return sql;
  const tokens = new Tokens(sql);
  if (!tokens.take('CREATE', 'VIEW')) return sql;
  tokens.take('IF', 'NOT', 'EXISTS');
  tokens.next();
  if (!tokens.take('AS', 'SELECT') || tokens.kind !== 'string') return sql;
  const definition = tokens.name();
  const isWhole = tokens.take('AS') && tokens.next() === COLUMN && /^;?$/.test(tokens.token);
  return isWhole && isVectorIndex(definition) ? definition : sql;
}

/** The folded names of the tables in which libSQL stores the vector indexes of a schema. */
export function libsqlShadowTables(
  schema: readonly { readonly name: string; readonly sql: string | null }[],
): string[] {
  if (!schema.some(({ name }) => foldCase(name) === LIBSQL_METADATA)) return [];
  const indexes = schema.filter(({ sql }) => isVectorIndex(sql ?? ''));
  return [LIBSQL_METADATA, ...indexes.map(({ name }) => `${foldCase(name)}_shadow`)];
}
