import { expect, test } from 'vitest';
import { SqlSearch } from './sql-search.ts';

test.each([
  'delete from "orders" where "orders"."id" < ?',
  'DELETE FROM `main`.`Orders` WHERE `main`.`Orders`.`id`<?',
  'DELETE\n  FROM [orders] /* old */ WHERE -- ones\n id  <  5',
  "DELETE FROM'orders'WHERE id<5",
])('finds %j', (sql) => {
  const script = `SELECT "a"  ,  'b'; ${sql}`;
  for (const wanted of ['delete from orders where id <', 'DELETE FROM "orders"', sql])
    expect(new SqlSearch(wanted).find(script)).toBe(script.indexOf(sql));
});

test('words stay apart, and comments and symbols are searched as they are', () => {
  expect(new SqlSearch('update users').find('UPDATE "user" SET a = 1')).toBe(-1);
  expect(new SqlSearch('ticket 12').find('DELETE FROM t -- Ticket 12')).toBeGreaterThan(0);
  expect(new SqlSearch('1.5').find('SELECT 125')).toBe(-1);
  expect(new SqlSearch('databases.').find('SELECT 1')).toBe(-1);
});

test('megabytes of white space and comments do not overflow the stack', () => {
  for (const gap of [' ', '/**/', 'a.'])
    expect(new SqlSearch('drop t').find(`${gap.repeat(4_000_000)} x`)).toBe(-1);
});
