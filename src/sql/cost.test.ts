import { expect, test } from 'vitest';
import { list, MANY_NAMES } from '../../test/support/large-sql.ts';
import { hasTooManyNames, withoutLists } from './cost.ts';

test.each(Object.keys(MANY_NAMES))('too many names: %s', (kind) => {
  expect(hasTooManyNames(MANY_NAMES[kind]!)).toBe(true);
});

const column = (i: number): string => `"a_long_column_name_${i}"`;
const ORDINARY = {
  rows: `INSERT INTO t VALUES ${list(25_000, (i) => `(${i}, 'text ${i}', NULL, date('now'))`)}`,
  'sparse wide rows': `INSERT INTO t (${list(2000, column)}) VALUES ${list(90, () => `(${list(2000, () => 'null')})`)}`,
  'a wide upsert': `INSERT INTO t (${list(2000, column)}) VALUES (${list(2000, () => '?')}) ON CONFLICT DO UPDATE SET ${list(2000, (i) => `${column(i)} = excluded.${column(i)}`)}`,
  'strings in a common table expression': `WITH v AS (VALUES ${list(30_000, (i) => `('https://example.com/?${i}')`)}) SELECT * FROM v`,
  'numbered parameters': `INSERT INTO t VALUES ${list(32_000, (i) => `(?1, ?${i + 2})`)}`,
  'named parameters': `INSERT INTO t VALUES ${list(4000, (i) => `(:customer_name_${i})`)}`,
  'a long CASE': `UPDATE t SET a = CASE id ${list(20_000, (i) => `WHEN ${i} THEN 'v${i}'`, ' ')} END`,
};

test.each(Object.entries(ORDINARY).map(([name, sql]) => ({ name, sql })))(
  'long SQL within the limit: $name',
  ({ sql }) => {
    expect(hasTooManyNames(sql)).toBe(false);
  },
);

test.each([
  ["a IN (1, -2.5, 'x', x'00', ?, ?7, null) AND b", "a IN (1, -2.5, 'x' ) AND b"],
  ['values(1,2),(3,4),(5,6),/* ) */(7,8) RETURNING a', 'values(1,2),(3,4),(5,6) RETURNING a'],
  ['(a,b) in((1,2),(3,4),(5,6),(7,8))', '(a,b) in((1,2),(3,4),(5,6) )'],
  ['a IN (1,2,3,4,b,5,6,7,8)', 'a IN (1,2,3 ,b,5,6,7,8)'],
  ['VALUES (1),(2),(3),(4),(b IN (1,2,3,4))', 'VALUES (1),(2),(3) ,(b IN (1,2,3 ))'],
])('withoutLists shortens %s', (sql, outline) => {
  expect(withoutLists(sql)).toBe(outline);
});

test.each([
  'f(1,2,3,4,5)',
  "WITH w('a','b','c','d') AS (SELECT 1,2,3,4) SELECT 'IN (1,2,3,4)'",
  'a IN (:a,:b,:c,:d)',
  'a IN (1+1,2+2,3+3,4+4)',
  'a IN (SELECT 1,2,3,4)',
  'a IN (',
  'VALUES (1),(2),(3),(4',
  'VALUES',
])('withoutLists retains %s', (sql) => {
  expect(withoutLists(sql)).toBe(sql);
});
