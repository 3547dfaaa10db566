/** Queries that take few instructions of SQLite's virtual machine, but up to minutes of CPU time. Each returns one value. */
const ROWS = 'c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 50000)';

function overValue(value: string, expression: string): string {
  return `WITH RECURSIVE b(v) AS MATERIALIZED (SELECT ${value}), ${ROWS}
    SELECT count(${expression}) FROM b CROSS JOIN c`;
}

const DIGITS = "printf('%.*c', 2000000, '0')";
const OBJECT = 'json_group_object(value, 1) FROM generate_series(1, 100000)';

/** Returns 'long' after a few thousand steps that take almost no time: `instr` is charged for the whole blob. */
export const MANY_STEPS: string = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 6)
  SELECT max('long') FROM n WHERE instr(zeroblob(1000000 + i), x'00')`;

export const EXPENSIVE = {
  conversions: overValue(DIGITS, 'abs(iif(x, v, 0))'),
  comparisons: overValue(DIGITS, 'iif(x, v, 0) = v COLLATE NOCASE'),
  'values below 64 KiB': overValue("printf('%.*c', 60000, 'a')", 'quote(upper(v || x))'),
  'one quadratic call': `WITH b(v) AS MATERIALIZED (SELECT ${OBJECT}) SELECT length(json_patch(v, v)) FROM b`,
  'a regular expression': overValue(
    "printf('%.*c', 60000, 'a')",
    "iif(x, v, 0) REGEXP '(a|aa){1,200}x'",
  ),
} as const;
