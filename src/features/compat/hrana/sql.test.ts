/** Compares Hrana's analysis of statements with SQLite's. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { all, CommandHost, limits } from '../../../../test/support/conformance/engine-support.ts';
import { engineUnderTest } from '../../../../test/support/engine.ts';
import { createMemoryPageStore } from '../../../../wasm/page-store/memory.ts';
import { bind, parametersOf } from '../../../client/connection/parameters.ts';
import { kindOf } from '../../../client/connection/statement-kind.ts';
import { bindValues, shapeOf } from '../../../state-machine/database/params.ts';
import { plainStmt } from './requests.ts';

const writer = engineUnderTest().openWriter(
  createMemoryPageStore({ maxBytes: 1024 * 1024 }),
  new CommandHost(),
  limits(),
);
const RUNS = { seed: 1, numRuns: 500 };

test('arguments bind to the same parameters as in SQLite', async () => {
  const term = fc.constantFrom(
    '?',
    '?1',
    '?02',
    '?2',
    '?5',
    ':a',
    '@a',
    '$a',
    '$1',
    '$2',
    ':ž',
    "':a''?'",
    '1 AS a$b',
    '? /* :c */',
    '2 AS "?"',
    '?3x',
    '$a::b',
    '@a(;)',
    '#a',
  );
  const property = fc.property(fc.array(term, { minLength: 1 }), (terms) => {
    const sql = `SELECT ${terms}`;
    const original = writer.prepare(sql)!;
    const args = Array.from({ length: original.parameterCount }, (_, i) => i + 1);
    expect(parametersOf(sql).names).toEqual(args.map((i) => original.parameterName(i)));
    const bound = bind({ ...plainStmt(sql), args });
    const statement = writer.prepare(bound.sql)!;
    statement.clearBindings();
    bindValues(statement, shapeOf(statement, bound.sql), bound.params);
    statement.step();
    const row = statement.row();
    statement.reset();
    expect([row]).toEqual(all(writer, sql, args));
  });
  await fc.assert(property, RUNS);
});

test('kindOf distinguishes reads from writes after comments and common table expressions', async () => {
  writer.exec('CREATE TABLE t (a)');
  const before = fc.constantFrom('', '\n', '/* select */', '-- delete\n', ';');
  const tables = fc.subarray([
    'replace AS (SELECT 1)',
    '"delete"(a) AS NOT MATERIALIZED (VALUES ((1)))',
    "c AS (SELECT ') update')",
  ]);
  const main = fc.constantFrom(
    'select 1',
    'VALUES(1)',
    'delete from t',
    'REPLACE INTO t SELECT (1)',
    'UPDATE t SET a = 1',
  );
  const property = fc.property(before, tables, main, (blank, common, verb) => {
    const sql = blank + (common.length > 0 ? `with ${common}` : '') + verb;
    expect(kindOf(sql).verb).toBe(writer.prepare(sql)!.readonly ? 'read' : 'write');
  });
  await fc.assert(property, RUNS);
});
