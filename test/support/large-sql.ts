/** Statements that are long, or slow to compile. They refer to a table `t (a)`. */

export function list(count: number, item: (i: number) => string | number, by = ','): string {
  return Array.from({ length: count }, (_, i) => item(i)).join(by);
}

/** A query with one row and the column `a`, after `count` unused common table expressions. */
export function manyCtes(count: number): string {
  return `WITH ${list(count, (i) => `common_table_${i} AS (SELECT 1)`)} SELECT count(*) AS a FROM t`;
}

/** A short query whose expression doubles with each level. */
export function doubling(levels: number): string {
  const level = (i: number): string => `c${i + 1} AS (SELECT a + a AS a FROM c${i})`;
  return `WITH c0 AS (SELECT a FROM t), ${list(levels, level)} SELECT a FROM c${levels}`;
}

/** Queries beyond `NAME_WORK_MAX`, by the kind of name. */
export const MANY_NAMES: { readonly [kind: string]: string } = {
  'common table expressions': manyCtes(6000),
  'long names': `WITH ${list(1000, (i) => `${'n'.repeat(600)}${i} AS (SELECT 1)`)} SELECT 1`,
  'strings as names': `WITH ${list(1000, (i) => `'${'n'.repeat(600)}${i}' AS (VALUES (1))`)} SELECT 1`,
  windows: `SELECT 1 WINDOW w AS (), ${list(12_000, (i) => `w${i} AS (w)`)}`,
  'named parameters': `SELECT 1 IN (${list(3000, (i) => `:${'p'.repeat(100)}${i}`)})`,
  'descending parameters': `SELECT 1 IN (${list(20_000, (i) => `?${20_000 - i}`)})`,
};
