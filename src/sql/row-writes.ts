/** Reads the outline of a statement that changes rows: its table, the tables that it selects from, and its conditions. */
import { foldCase } from './names.ts';
import { Tokens } from './tokenizer.ts';

/** An INSERT, UPDATE, DELETE or CREATE TABLE … AS. Names are unquoted and folded. */
export interface RowWrite {
  /** The first keyword after the common table expressions. An upsert is `replace`. */
  verb: string;
  table: string;
  /** The other tables and views in its FROM clauses, if it inserts the result of a query. */
  sources: string[];
  /** Whether it has WHERE or LIMIT. */
  isPartial: boolean;
  /** Whether a condition looks up rows by value, with `=` or IN. */
  hasLookup: boolean;
}

/** The keywords that start a query, or a clause whose commas separate no tables. */
const QUERY_WORD = /^(select|with|values|group|window|order|limit|set|returning)$/i;

/** Parses one statement. `table` is '' for any other kind. */
export function rowWriteOf(sql: string): RowWrite {
  const write: RowWrite = { verb: '', table: '', sources: [], isPartial: false, hasLookup: false };
  const tokens = new Tokens(sql);
  /** For each level of parentheses, whether a comma there precedes a table. */
  const isInFrom = [false];
  function tableName(): string {
    const first = tokens.name();
    return foldCase(tokens.take('.') ? tokens.name() : first);
  }
  for (let previous = ''; tokens.token !== '';) {
    const word = foldCase(tokens.next());
    if (write.verb === '' && /^(insert|replace|update|delete|create)$/.test(word)) {
      if (tokens.token === '(') continue;
      write.verb = word;
      if (tokens.take('OR') && foldCase(tokens.next()) === 'replace') write.verb = 'replace';
      if (word === 'create' && !tokens.take('TABLE')) break;
      for (const keyword of ['INTO', 'FROM']) tokens.take(keyword);
      tokens.take('IF', 'NOT', 'EXISTS');
      write.table = tableName();
    } else if (word === 'values' && write.verb !== '' && write.sources.length === 0) {
      if (tokens.pass('DO', 'UPDATE')) write.verb = 'replace';
      return write;
    } else if (word === 'from' || word === 'join' || (word === ',' && isInFrom.at(-1))) {
      isInFrom.splice(-1, 1, true);
      while (tokens.take('(')) isInFrom.push(true);
      if (QUERY_WORD.test(tokens.token)) continue;
      const source = tableName();
      if (tokens.token !== '(') write.sources.push(source);
    } else if (word === 'where' || word === 'limit') write.isPartial = true;
    else if (word === 'update' && previous === 'do') write.verb = 'replace';
    else if (word === 'in' || (word[0] === '=' && !/^[<>]$/.test(previous)))
      write.hasLookup ||= write.isPartial;
    if (word === '(') isInFrom.push(false);
    else if (word === ')') isInFrom.pop();
    else if (QUERY_WORD.test(word)) isInFrom.splice(-1, 1, false);
    previous = word;
  }
  const isCopy = write.verb !== 'update' && write.verb !== 'delete';
  write.sources = write.sources.filter((source) => isCopy && source !== write.table);
  return write;
}
