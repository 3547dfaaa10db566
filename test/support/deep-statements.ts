/** The statements that need the most of a runtime's stack: each kind of nesting, with the deepest expression at its bottom. */
import { list } from './large-sql.ts';

/** BETWEEN takes the most stack for each level. */
export function deepExpression(column: string, depth: number): string {
  return `${`${column} BETWEEN 1 AND (`.repeat(depth)}${column}${')'.repeat(depth)}`;
}

export interface Nesting {
  /** A script for `levels` levels. */
  schema(levels: number, expression: string): string;
  /** A statement with this many levels, on the schema for any larger number. */
  statement(levels: number, expression: string): string;
}

function bottom(event: string, expression: string): string {
  return `CREATE TABLE t0 (a INTEGER PRIMARY KEY REFERENCES t1 ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TRIGGER bottom AFTER ${event} ON t0 BEGIN SELECT ${expression} FROM t0; END;`;
}

function cascades(event: string, statement: (table: string) => string): Nesting {
  const table = (i: number, levels: number): string =>
    `CREATE TABLE t${i + 1} (a INTEGER PRIMARY KEY ${i + 1 < levels ? `REFERENCES t${i + 2} ON ${event} CASCADE` : ''});`;
  return {
    schema: (levels, expression) =>
      bottom(event, expression) + list(levels, (i) => table(i, levels), ''),
    statement: (levels) => statement(`t${levels}`),
  };
}

function triggers(event: string, write: (table: string) => string): Nesting {
  const level = (i: number): string =>
    `CREATE TABLE t${i + 1} (a INTEGER PRIMARY KEY);
     CREATE TRIGGER r${i} AFTER ${event} ON t${i + 1} BEGIN ${write(`t${i}`)}; END;`;
  return {
    schema: (levels, expression) =>
      bottom(event, expression).replace(/ REFERENCES.*CASCADE/, '') + list(levels, level, ''),
    statement: (levels) => write(`t${levels}`),
  };
}

function compound(operator: string, tail: string = ''): Nesting {
  return {
    schema: () => 'CREATE TABLE t0 (a)',
    statement: (levels, expression) =>
      `INSERT INTO t0 SELECT ${expression} FROM t0 ${`${operator} SELECT a FROM t0 `.repeat(levels - 1)}${tail}`,
  };
}

export const NESTINGS: { readonly [name: string]: Nesting } = {
  'cascading deletes': cascades('DELETE', (table) => `DELETE FROM ${table}`),
  'cascading updates': cascades('UPDATE', (table) => `UPDATE ${table} SET a = 2`),
  'triggers that insert': triggers('INSERT', (table) => `INSERT INTO ${table} VALUES (NULL)`),
  'triggers that update': triggers('UPDATE', (table) => `UPDATE ${table} SET a = 2`),
  'triggers that delete': triggers('DELETE', (table) => `DELETE FROM ${table}`),
  'UNION ALL': compound('UNION ALL'),
  'sorted UNION ALL': compound('UNION ALL', 'ORDER BY 1'),
  UNION: compound('UNION'),
  EXCEPT: compound('EXCEPT'),
};

/** Expressions of a given depth over the column `a`. Compiling them takes little of SQLite's stack, and much of the runtime's. */
export const MERGED_EXPRESSIONS: { readonly [name: string]: (depth: number) => string } = {
  sums: (depth) => `a${' + 1'.repeat(depth)}`,
  functions: (depth) => `${'abs('.repeat(depth)}a${')'.repeat(depth)}`,
  CASE: (depth) => `${'CASE WHEN '.repeat(depth)}a${' THEN 1 END'.repeat(depth)}`,
  IN: (depth) => `a${' IN (1, 2)'.repeat(depth)}`,
};

/** A query of nested common table expressions, which SQLite merges into one expression unless the `hint` prevents it. */
export function mergedQuery(table: string, expression: string, levels: number, hint = ''): string {
  const level = (i: number): string =>
    `c${i + 1} AS ${hint} (SELECT ${expression} AS a FROM ${i === 0 ? table : `c${i}`})`;
  return `WITH ${list(levels, level)} SELECT a FROM c${levels}`;
}
