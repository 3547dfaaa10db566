import { expect, test } from 'vitest';
import { STATEMENT_CACHE } from '../limits.ts';
import { StatementCache } from './statement-cache.ts';

test('statements are evicted and cleared in the order of their last use', () => {
  const cache = new StatementCache();
  const retired: string[] = [];
  const put = (sql: string, compileBytes = STATEMENT_CACHE.bytes / 4) =>
    cache.put({ sql, compileBytes, retire: () => retired.push(sql) } as never);
  for (const sql of 'abcd') put(sql);
  cache.take('a');
  put('e', 10);
  expect(retired.splice(0)).toEqual(['b']);
  cache.take('c');
  cache.dropLarge(10);
  expect(retired.splice(0)).toEqual(['d', 'a', 'c']);
  put('large', 2 * STATEMENT_CACHE.bytes);
  expect(retired.splice(0)).toEqual(['e']);
  cache.clear();
  expect(retired).toEqual(['large']);
  expect(cache.take('large')).toBeUndefined();
});
