/**
 * Which SQL is so ordinary that the hot half runs it, by its words: a quick look, which takes some for rare that is not. The
 * words are those of `test/kit/ordinary-sql.ts`, by which the halves are made.
 */
import { Tokens } from '../../src/wire/sql-tokenizer.ts';

/** Functions, and keywords that may stand before a parenthesis. */
const BEFORE_PARENTHESIS = words(`
  abs and as avg by cast char check coalesce count date datetime exists group_concat hex ifnull iif in instr json_array
  json_each json_extract json_group_array json_object json_set json_valid julianday key lag length lower max min not nullif on
  or over printf quote randomblob rank replace round row_number select strftime substr sum time total trim typeof unicode
  unixepoch upper values when where`);
/** A name stands behind them, with columns in parentheses. */
const BEFORE_NAME = words('exists into on references table');
/** Keywords of SQLite that ordinary SQL does without. */
const RARE = words(`
  abort action always analyze attach before cross database deferrable deferred detach escape exclude exclusive explain fail
  filter first following full generated groups ignore immediate indexed initially instead isnull last match materialized natural notnull
  nulls others outer pragma range regexp reindex release restrict right rollback savepoint temp temporary ties unbounded using
  vacuum virtual window`);

/** Whether nothing in `sql` is rare. */
export function isOrdinary(sql: string): boolean {
  let before = '';
  for (const tokens = new Tokens(sql); tokens.token !== ''; ) {
    const { kind } = tokens;
    const token = tokens.next();
    if (kind !== 'word' && kind !== 'name' && kind !== 'string') continue;
    const word = kind === 'word' ? token.toLowerCase() : '';
    if (RARE.has(word)) return false;
    const isCalled = tokens.token === '(' && !BEFORE_NAME.has(before);
    if (isCalled && !BEFORE_PARENTHESIS.has(word)) return false;
    before = word;
  }
  return true;
}

function words(list: string): ReadonlySet<string> {
  return new Set(list.trim().split(/\s+/));
}
