import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { shapeOf, unboundStatements } from './shape.ts';

test.each([
  [
    'SELECT t1.a2, "it\'s", [b 3] FROM t1 WHERE x=-1.5e+3',
    'SELECT t1.a2, "it\'s", [b 3] FROM t1 WHERE x=-?',
  ],
  ["INSERT INTO t VALUES (x'ff', 0xAB), (1_000, .5),\n(?3, $a)", 'INSERT INTO t VALUES (?, …)'],
  ["SELECT /* ' */ 'a''--' -- '\n AS é1", 'SELECT ? AS é1'],
  [
    'SELECT a FROM t WHERE a in (?) OR b IN (-1, 2)',
    'SELECT a FROM t WHERE a in (?, …) OR b IN (?, …)',
  ],
  ['VALUES (null, f(1), 2), (3, f(4), TRUE)', 'VALUES (?, f(?), ?)'],
])('%s', (sql, shape) => expect(shapeOf(sql, true)).toBe(shape));

test('rows that are cut off do not change the shape', () => {
  const sql = `INSERT INTO t VALUES ${"(1, 'a'), ".repeat(20)}`;
  for (let length = 40; length < 60; length++)
    expect(shapeOf(sql, true, length)).toBe('INSERT INTO t VALUES (?, …)');
});

test('no value or comment leaks, wherever the SQL is truncated', async () => {
  const unit = fc.constantFrom(
    "'",
    '"',
    '`',
    '[',
    '--',
    '/*',
    '*/',
    '\n',
    '\r',
    ';',
    '?',
    '\\',
    'Z',
  );
  const property = fc.property(fc.string({ unit }), fc.nat(120), (text, cut) => {
    const value = `'${text.replaceAll("'", "''")}'`;
    const sql = `SELECT ${value} /* ${text.replaceAll('/', '')} */ + :a -- ${text.replaceAll('\n', '')}\n+ ${value}`;
    expect(shapeOf(sql)).toBe('SELECT ? + ? + ?');
    expect(shapeOf(sql.slice(0, cut))).not.toContain('Z');
    expect(unboundStatements(sql)).toEqual([
      { sql: `SELECT ${value} + ? + ${value}`, parameters: 1 },
    ]);
  });
  await fc.assert(property, { seed: 42, numRuns: 500 });
});

test.each(["'", '/*', '(?),', '? ,', ' ', '1e+', '['])(
  'a megabyte of %j has a short shape',
  (part) => {
    expect(shapeOf(part.repeat(1_000_000)).length).toBeLessThanOrEqual(2001);
  },
);

test.each([
  [
    'UPDATE "t" SET "a" = "Z", b = "Z" WHERE "id" = 1',
    'UPDATE "t" SET "a" = ?, b = ? WHERE "id" = ?',
  ],
  ['SELECT "t"."a" AS "b" FROM "t" WHERE "Z" = a', 'SELECT "t"."a" AS "b" FROM "t" WHERE ? = a'],
  ['SELECT f("Z", "Z") WHERE a IS DISTINCT FROM "Z', 'SELECT f(?, …) WHERE a IS DISTINCT FROM ?'],
])(
  'in SQL that may not compile, double quotes show only where they cannot be strings: %s',
  (sql, shape) => expect(shapeOf(sql)).toBe(shape),
);
