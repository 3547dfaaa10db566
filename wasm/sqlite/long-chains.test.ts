import { expect, test } from 'vitest';
import {
  all,
  CommandHost,
  generator,
  limits,
} from '../../test/support/conformance/engine-support.ts';
import { list } from '../../test/support/large-sql.ts';
import { loadSqliteEngine } from '../load/node.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { groupChains } from './long-chains.ts';

/** `@` is an operand. */
const TERMS = [
  '@',
  'NOT @',
  '@ = NOT @',
  '@ BETWEEN @ AND @',
  '@ not between @ BETWEEN @ AND @ and @',
  '@ IS NOT DISTINCT FROM @',
  'CASE WHEN @ OR @ AND @ THEN @ OR @ ELSE @ AND @ END',
  'CASE @ WHEN CASE WHEN @ THEN @ END THEN @ end',
  '(@, @ OR @) = (@ AND @, @)',
  '(SELECT @ OR @ WHERE @ AND @)',
  "@ -- OR (\n + length(' AND )') /* CASE */ > 6",
];
const OPERANDS = ['a', 'end', 't.end', '"or"', '0', '1', 'NULL'];

test('SQLite gives the same results for random chains with and without their groups', () => {
  const store = createMemoryPageStore({ maxBytes: 2 ** 20 });
  const writer = loadSqliteEngine().openWriter(store, new CommandHost(), limits());
  const values = '(VALUES (0), (1), (NULL))';
  all(writer, 'CREATE TABLE t (a, end, "or")');
  all(writer, `INSERT INTO t SELECT * FROM ${values}, ${values}, ${values}`);
  const next = generator(1);
  const pick = (from: string[]): string => from[next(from.length)]!;
  function chain(): string {
    const [usual, rare, neutral] = next(2) ? ['AND', 'OR', '1'] : ['or', 'and', '0'];
    // Without neutral terms, a long chain would be constant.
    const term = (): string =>
      next(8) ? neutral : pick(TERMS).replaceAll('@', () => pick(OPERANDS));
    return `${list(30 + next(100), () => `${term()} ${next(40) ? usual : rare}`, ' ')} ${term()}`;
  }
  for (let round = 0; round < 200; round++) {
    const sql = `SELECT ${chain()}, ${chain()} FROM t WHERE ${chain()} UNION ALL SELECT 2, ${chain()} FROM t`;
    const grouped = groupChains(sql, { above: 12, isOpaque: round % 2 === 0 })!;
    expect(all(writer, grouped.sql), sql).toEqual(all(writer, sql));
    const [before, after] = [sql, grouped.sql].map((text) => text.indexOf('UNION'));
    expect(grouped.originalOffset(after!)).toBe(before);
  }
  writer.close();
});

test.each(TERMS)('a chain of %j is not interrupted', (term) => {
  for (const operator of [' AND ', ' OR ']) {
    const sql = list(101, () => term.replaceAll('@', 'end'), operator);
    expect(groupChains(sql, { above: 100 })).not.toBeNull();
    expect(groupChains(sql, { above: 101 })).toBeNull();
  }
});
