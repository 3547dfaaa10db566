/**
 * Finds an unqualified `distance` that SQLite resolves to the hidden column of `vector_top_k`, although it also names an
 * alias or a column of an outer query. SQLite itself decides, by compiling the statement with and without that column.
 */
import { foldCase } from '../../src/sql/names.ts';
import { Tokens } from '../../src/sql/tokenizer.ts';

const TOP_K = 'vector_top_k';
/** What `vector_top_k` shows to `SELECT *`, and its rowid. */
const WITHOUT_DISTANCE = '(SELECT 0 AS id, 0 AS rowid)';
const BEFORE_COLUMN = /^(?:select|distinct|all|,)$/;

export const AMBIGUOUS_DISTANCE =
  'ambiguous column name: distance is both a hidden column of vector_top_k and an alias or outer column; rename the alias, or qualify the column, as in v.distance';

/** Compiles a statement, and returns its number of references to the hidden column. Null if it does not compile. */
type CountReferences = (sql: string) => number | null;

export function hasAmbiguousDistance(statement: string, count: CountReferences): boolean {
  if (!/vector_top_k/i.test(statement) || !/\bdistance\b/i.test(statement)) return false;
  const { unqualified, withoutColumn } = variantsOf(statement);
  // The views that the statement reads may refer to the column too.
  const inViews = count(withoutColumn);
  return inViews !== null && (count(unqualified) ?? 0) > inViews;
}

/** Both variants lack the qualified references, which are never ambiguous. For CREATE VIEW, they are its query. */
function variantsOf(sql: string): { unqualified: string; withoutColumn: string } {
  const tokens = new Tokens(sql);
  if (tokens.take('CREATE', 'VIEW') || tokens.take('CREATE', 'TEMP', 'VIEW')) tokens.pass('AS');
  let unqualified = '';
  let withoutColumn = '';
  let previous = '';
  while (tokens.token !== '') {
    const { at } = tokens;
    const name = foldCase(tokens.name());
    const isQualified = takeQualified(sql, tokens, name);
    // In `v.distance AS distance`, both names have the same value.
    if (isQualified && BEFORE_COLUMN.test(previous)) tokens.take('AS', 'DISTANCE');
    previous = name;
    const isCall = !isQualified && name === TOP_K && takeArguments(tokens);
    const text = isQualified ? 'NULL ' : sql.slice(at, tokens.at);
    unqualified += text;
    withoutColumn += isCall ? WITHOUT_DISTANCE : text;
  }
  return { unqualified, withoutColumn };
}

/** Advances past `.distance`, and past any column of `vector_top_k`, whose replacement has no name. */
function takeQualified(sql: string, tokens: Tokens, qualifier: string): boolean {
  if (tokens.token !== '.') return false;
  const column = foldCase(new Tokens(sql, tokens.at + 1).name());
  if (column !== 'distance' && qualifier !== TOP_K) return false;
  tokens.next();
  tokens.next();
  return true;
}

function takeArguments(tokens: Tokens): boolean {
  if (!tokens.take('(')) return false;
  for (let depth = 1; depth > 0 && tokens.token !== '';) {
    const token = tokens.next();
    if (token === '(') depth++;
    else if (token === ')') depth--;
  }
  return true;
}
