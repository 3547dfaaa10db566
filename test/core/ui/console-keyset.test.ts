/**
 * Tests that the console's keyset pagination shows each row once and in order, on a real SQLite.
 */
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import {
  type Order,
  type PagedTable,
  type Position,
  pageQuery,
  positionColumns,
  quote,
  rowidName,
} from '../../../ui/console/logic/keyset.ts';
import type { JsonValue } from '../../../ui/kit/values.ts';
import type { SqlValue } from '../../../wasm/engine.ts';
import { createMemoryPageStore } from '../../../wasm/page-store/memory.ts';
import { all, CommandHost, command, limits } from '../../support/conformance/engine-support.ts';
import { engineUnderTest } from '../../support/engine.ts';

const PAGE = 3;

const store = createMemoryPageStore({ maxBytes: 1 << 24 });
const writer = engineUnderTest().openWriter(store, new CommandHost(), limits());
afterAll(() => writer.close());

function run(sql: string, params: readonly JsonValue[] = []): SqlValue[][] {
  return command(writer, () => all(writer, sql, params as readonly SqlValue[]));
}

/** All rows, page by page, as the browser turns them. */
function turned(table: PagedTable, order: Order): SqlValue[][] {
  const places = positionColumns(table, order).length;
  const found: SqlValue[][] = [];
  for (let after: Position | null = null, page = 0; ; page++) {
    const { sql, params } = pageQuery(table, order, after, page * PAGE, PAGE);
    const rows = run(sql, params);
    found.push(...rows.slice(0, PAGE).map((row) => row.slice(places)));
    if (rows.length <= PAGE) return found;
    after = rows[PAGE - 1]!.slice(0, places) as Position;
  }
}

/** Column values that include duplicates, NULL, and strings that differ only in case. */
const value = fc.constantFrom(null, 0, 1, 2.5, '', 'a', 'A', 'b');
const rows = fc.array(fc.tuple(value, value), { maxLength: 12 });
const order = fc.record({
  column: fc.constantFrom(null, 'a', 'select'),
  descending: fc.boolean(),
});

/** Tables with the same columns and different kinds of key. */
const KINDS: readonly {
  readonly name: string;
  readonly make: string;
  readonly table: PagedTable;
}[] = [
  {
    name: 'by row id',
    make: 'CREATE TABLE "t 1" (a COLLATE NOCASE, "select")',
    table: { name: 't 1', columns: ['a', 'select'], key: ['rowid'], rowid: 'rowid' },
  },
  {
    name: 'where a column hides the row id',
    make: 'CREATE TABLE "t 1" (a, "select", rowid DEFAULT 7)',
    table: { name: 't 1', columns: ['a', 'select'], key: ['_rowid_'], rowid: '_rowid_' },
  },
  {
    name: 'by two columns, without a row id',
    make: `CREATE TABLE "t 1" (a, "select", n INTEGER, m TEXT, PRIMARY KEY (m, n)) WITHOUT ROWID`,
    table: { name: 't 1', columns: ['a', 'select'], key: ['m', 'n'], rowid: null },
  },
];

describe('table pagination', () => {
  test.each(KINDS)('$name: each row once, in order', async ({ make, table }) => {
    await fc.assert(
      fc.property(rows, order, (content, by) => {
        run('DROP TABLE IF EXISTS "t 1"');
        run(make);
        content.forEach((row, i) => {
          if (table.rowid !== null) run('INSERT INTO "t 1" (a, "select") VALUES (?, ?)', row);
          else run('INSERT INTO "t 1" VALUES (?, ?, ?, ?)', [...row, i >> 1, i & 1 ? 'x' : 'y']);
        });
        const direction = by.descending ? ' DESC' : '';
        const places = positionColumns(table, by).map((name) => quote(name) + direction);
        const whole = run(`SELECT a, "select" FROM "t 1" ORDER BY ${places.join(', ')}`);
        expect(turned(table, by)).toEqual(whole);
        expect(whole.length).toBe(content.length);
      }),
      { numRuns: 60 },
    );
  });

  test('a view has no key and is paged by offset', () => {
    run("CREATE VIEW seven AS SELECT value AS n FROM json_each('[1,2,3,4,5,6,7]')");
    const view = { name: 'seven', columns: ['n'], key: [], rowid: null };
    const found = turned(view, { column: 'n', descending: true });
    expect(found.flat()).toEqual([7, 6, 5, 4, 3, 2, 1]);
  });

  test('a row that is added before the page changes nothing on the next one', () => {
    run('CREATE TABLE growing (n INTEGER PRIMARY KEY)');
    for (let n = 10; n < 20; n++) run('INSERT INTO growing VALUES (?)', [n]);
    const table = { name: 'growing', columns: ['n'], key: ['rowid'], rowid: 'rowid' };
    run('INSERT INTO growing VALUES (1)');
    const { sql, params } = pageQuery(table, { column: null, descending: false }, [12], 3, PAGE);
    expect(run(sql, params).map((row) => row[1])).toEqual([13, 14, 15, 16]);
  });
});

test('the rowid alias is one that no column shadows, or null', () => {
  expect(rowidName(['a'])).toBe('rowid');
  expect(rowidName(['ROWID', 'oid'])).toBe('_rowid_');
  expect(rowidName(['rowid', '_rowid_', 'OID'])).toBeNull();
});
