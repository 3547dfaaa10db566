/** Tests the console's cells: exact round trips through SQLite, typed input, links and JSON. */
import { toBase64 } from '@exodus/bytes/base64.js';
import * as fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import {
  type Cell,
  cellExpression,
  NULL,
  parameterOf,
  previewOf,
  storedCell,
  typedCell,
  validationError,
} from '../../../ui/console/logic/cells.ts';
import { conditionOf, filterFor, filtersIn, queryOf } from '../../../ui/console/logic/filters.ts';
import { formatJson, jsonTree } from '../../../ui/console/logic/json-tree.ts';
import { conflictingColumns, stepsOf } from '../../../ui/console/logic/row-changes.ts';
import { withLiterals, withParameters } from '../../../ui/console/logic/statement.ts';
import { cellText, fullText } from '../../../ui/kit/values.ts';
import type { SqlValue } from '../../../wasm/engine.ts';
import { createMemoryPageStore } from '../../../wasm/page-store/memory.ts';
import { all, CommandHost, command, limits } from '../../support/conformance/engine-support.ts';
import { engineUnderTest } from '../../support/engine.ts';

const RUNS = { seed: 8, numRuns: 1000 };

const store = createMemoryPageStore({ maxBytes: 1 << 24 });
const writer = engineUnderTest().openWriter(store, new CommandHost(), limits());
afterAll(() => writer.close());

/** The cell that the grid gets for the value of `sql`. */
function selected(sql: string, params: SqlValue[] = [], maxBytes?: number): Cell {
  const query = `SELECT ${cellExpression('v', maxBytes)} FROM (SELECT ${sql} AS v)`;
  const value = command(writer, () => all(writer, query, params))[0]![0];
  const cell = storedCell(
    value instanceof Uint8Array ? { $blob: toBase64(value) } : (value as string | number | null),
  );
  expect(validationError(cell)).toBe('');
  return cell;
}

const texts = fc.string({ unit: fc.constantFrom(...'a7x \'"&=:?#%+\0\r\n\ufeff\ufffdé😀') });

test('stored values keep their type and content', async () => {
  const integers = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n);
  await fc.assert(
    fc.property(
      integers,
      fc.double({ noNaN: true }),
      fc.uint8Array(),
      texts,
      (integer, real, blob, text) => {
        expect(parameterOf(selected('?', [integer]))).toEqual({ $int: String(integer) });
        expect(parameterOf(storedCell(real))).toEqual({ $real: fullText(real) });
        expect(parameterOf(selected('?', [blob]))).toEqual({ $blob: toBase64(blob) });
        expect(parameterOf(selected('CAST(? AS TEXT)', [new TextEncoder().encode(text)]))).toBe(
          text,
        );
      },
    ),
    RUNS,
  );
  expect(selected('5.0')).toEqual({ kind: 'real', text: '5.0' });
  expect(selected('NULL')).toEqual(NULL);
  expect(selected("printf('%.300c', 'é')", [], 599)).toEqual({
    kind: 'text',
    text: 'é'.repeat(100),
    longBytes: 600,
    start: 'C3A9'.repeat(100),
  });
});

test.each([
  ['an unchanged value', 'v', false],
  ['another start', "'b' || substr(v, 2)", true],
  ['another length', "v || 'b'", true],
  ['another type', 'CAST(v AS BLOB)', true],
])('an edit of a value that was not loaded meets %s', (_, changed, isConflict) => {
  // Its start ends within a character.
  const long = "'a' || printf('%.300c', 'é')";
  const now = `(SELECT ${changed} FROM (SELECT ${long} AS v))`;
  const rowOf = (sql: string) => ({ key: [1], cells: new Map([['v', selected(sql, [], 599)]]) });
  const table = { name: 't', key: ['id'], columns: [{ name: 'v', key: 0, generated: false }] };
  const change = { id: '', seen: rowOf(long), edits: new Map([['v', NULL]]), isDeleted: false };
  const check = withLiterals(stepsOf(table, [change])[0]!.statement);
  const found = command(writer, () => all(writer, `WITH t (id, v) AS (SELECT 1, ${now}) ${check}`));
  expect(found).toEqual(isConflict ? [] : [[1]]);
  expect(conflictingColumns(table, change, rowOf(now))).toEqual(isConflict ? ['v'] : []);
});

test.each<[string, Cell['kind'], string, Cell['kind']]>([
  ['TEXT', 'null', '7', 'text'],
  ['TEXT', 'text', '', 'text'],
  ['INTEGER', 'integer', '', 'null'],
  ['INTEGER', 'null', 'seven', 'integer'],
  ['INTEGER', 'integer', '1.5', 'real'],
  ['REAL', 'null', '7', 'real'],
  ['BLOB', 'null', '07', 'blob'],
  ['', 'null', '7', 'integer'],
  ['', 'real', '7', 'real'],
  ['', 'text', '7', 'text'],
  ['DATETIME', 'null', '2026-01-01', 'text'],
])('in a column of type "%s", typing over %s makes "%s" %s', (declared, kind, text, expected) => {
  expect(typedCell(declared, { kind, text: '' }, text).kind).toBe(expected);
});

test('a link along a foreign key filters by exactly the value of the key', async () => {
  const cells = fc.oneof(
    texts.map((text): Cell => ({ kind: 'text', text })),
    fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map((n): Cell => ({ kind: 'integer', text: `${n}` })),
    fc.constantFrom<Cell>(
      { kind: 'blob', text: '' },
      { kind: 'blob', text: '07' },
      { kind: 'real', text: '2.0' },
    ),
  );
  await fc.assert(
    fc.property(texts, cells, (name, cell) => {
      const column = { name, type: '' };
      const filters = filtersIn(queryOf([filterFor(column, cell)]), [column]);
      expect(withParameters(conditionOf(filters)).params).toEqual([parameterOf(cell)]);
    }),
    RUNS,
  );
});

test('JSON is indented like JSON.stringify, and its tree keeps numbers and keys as written', async () => {
  await fc.assert(
    fc.property(fc.array(fc.jsonValue({ maxDepth: 4 })), (value) => {
      const indented = JSON.stringify(value, null, 2);
      expect(formatJson(JSON.stringify(value), true)).toBe(indented);
      expect(formatJson(indented, false)).toBe(JSON.stringify(value));
    }),
    { seed: 8, numRuns: 200 },
  );
  expect(jsonTree('{"2": 9007199254740993, "1": [":"], "2": 1.0}').children).toEqual([
    { name: '"2"', text: '9007199254740993' },
    { name: '"1"', text: '[', children: [{ name: null, text: '":"' }] },
    { name: '"2"', text: '1.0' },
  ]);
});

test('valid input becomes a literal of its type', async () => {
  const literals = { integer: /^-?\d+$/, real: /^-?\d+[.e][\de+-]+$/, blob: /^x'([\da-f]{2})*'$/ };
  const typed = fc.string({ unit: fc.constantFrom(..."0019eF.+- x'\n"), maxLength: 5 });
  await fc.assert(
    fc.property(fc.constantFrom('integer', 'real', 'blob'), typed, (kind, text) => {
      fc.pre(validationError({ kind, text }) === '');
      expect(withLiterals([{ value: parameterOf({ kind, text }) }])).toMatch(literals[kind]);
    }),
    RUNS,
  );
});

test('the grid and the result table show the elements of a vector column', () => {
  const bytes = new Uint8Array(Float32Array.of(0.5, -2).buffer);
  const cell = selected('?1', [bytes]);
  expect(previewOf(cell, 'F32_BLOB(2)')).toBe('[0.5, -2]');
  expect(previewOf(cell, 'BLOB')).toMatch(/^x'0000003f/);
  expect(cellText({ $blob: toBase64(bytes) }, 'FLOAT32(2)')).toEqual({
    text: '[0.5, -2]',
    cut: false,
  });
});
