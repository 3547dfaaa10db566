/**
 * Builds the `sqlite_schema` rows of hidden tables and indexes during an import. A hidden object
 * has the same pages and constraints under a prefixed name. It has no foreign keys or
 * AUTOINCREMENT, which would touch other tables.
 */
import { APPLY_DIALECT } from '../../../sql/dialects.ts';
import { foldCase, quotedName } from '../../../sql/names.ts';
import { Tokens as AnyTokens } from '../../../sql/tokenizer.ts';

const AUTOINDEX = 'sqlite_autoindex_';

/** A row of `sqlite_schema`. Views, triggers and virtual tables have no pages: their root is 0. */
export type SchemaRow = [
  type: string,
  name: string,
  table: string,
  root: number,
  sql: string | null,
];

export function hiddenName(prefix: string, name: string): string {
  return name.startsWith(AUTOINDEX)
    ? AUTOINDEX + prefix + name.slice(AUTOINDEX.length)
    : prefix + name;
}

export function hiddenRow(prefix: string, [type, name, table, root, sql]: SchemaRow): SchemaRow {
  const row: SchemaRow = [type, hiddenName(prefix, name), prefix + table, root, null];
  if (sql === null) return row;
  const tokens = new Tokens(sql);
  const unique = tokens.take('CREATE', 'UNIQUE') ? 'UNIQUE ' : '';
  const what = type === 'index' ? `${unique}INDEX ${quotedName(row[1])} ON` : 'TABLE';
  let text = `CREATE ${what} ${quotedName(row[2])}(`;
  for (tokens.pass('('); tokens.token !== '';) {
    const { at, token } = tokens;
    if (tokens.take('AUTOINCREMENT')) continue;
    if (takeForeignKey(tokens)) text += ' CHECK(1) ';
    else {
      const isTable = foldCase(tokens.name()) === foldCase(table) && !/^\d/.test(token);
      text += isTable && tokens.token === '.' ? quotedName(row[2]) : sql.slice(at, tokens.at);
    }
  }
  row[4] = text;
  return row;
}

/** Skips a column or table foreign key clause. */
function takeForeignKey(tokens: Tokens): boolean {
  if (tokens.take('FOREIGN')) tokens.pass('REFERENCES');
  else if (!tokens.take('REFERENCES')) return false;
  tokens.next();
  if (tokens.take('(')) tokens.pass(')');
  for (; ; tokens.next()) {
    if (tokens.take('MATCH')) continue;
    if (!tokens.take('ON')) break;
    tokens.next();
    if (!tokens.take('SET')) tokens.take('NO');
  }
  const isDeferrable = tokens.take('NOT', 'DEFERRABLE') || tokens.take('DEFERRABLE');
  if (isDeferrable && tokens.take('INITIALLY')) tokens.next();
  return true;
}

/** A cursor over the tokens of SQL, in the frozen `APPLY_DIALECT`. */
export class Tokens extends AnyTokens {
  constructor(sql: string, from: number = 0) {
    super(sql, from, APPLY_DIALECT);
  }
}
