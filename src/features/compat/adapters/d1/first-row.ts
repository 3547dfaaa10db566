/** Limits a query to its first row, for `first()` on a result that is too large to return. */
import { endOfToken, skipBlank } from '../../../../sql/tokenizer.ts';

const WRITES = ['INTO', 'UPDATE', 'DELETE'];

/** Returns null unless `sql` is a single SELECT. A subquery would be simpler, but renames columns that share a name. */
export function limitedToOneRow(sql: string): string | null {
  const words: { word: string; end: number }[] = [];
  let depth = 0;
  for (let at = skipBlank(sql, 0); skipBlank(sql, at, true) < sql.length;) {
    const end = endOfToken(sql, at);
    const word = sql.slice(at, end).toUpperCase();
    if (word === ';' || WRITES.includes(word)) return null;
    if (word === '(') depth++;
    if (word === ')') depth--;
    if (depth === 0) words.push({ word, end });
    at = skipBlank(sql, end);
  }
  if (words[0]?.word !== 'SELECT' && words[0]?.word !== 'WITH') return null;
  const limit = words.findIndex(({ word }) => word === 'LIMIT');
  if (limit < 0) return `${sql.slice(0, words.at(-1)!.end)} LIMIT 1`;
  // `0 OR count` is 1 unless the count is 0, and keeps its parameters. After a comma, the count comes second.
  const { end } = words.slice(limit).find(({ word }) => word === ',') ?? words[limit]!;
  return `${sql.slice(0, end)} 0 OR ${sql.slice(end)}`;
}
