/** `quorlite types` against a real node. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { runHere } from '../../support/cli.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorlite-types-'));
let node: Awaited<ReturnType<typeof startNode>>;
beforeAll(async () => {
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'error' });
  const sql = `
    CREATE TABLE order_items (id INTEGER PRIMARY KEY, at DATETIME NOT NULL, paid BOOLEAN, more JSON, price REAL, twice INT AS (id * 2));
    CREATE TABLE "Order Items" (code TEXT PRIMARY KEY, "a""; b\u009b\n" BLOB NOT NULL);
    CREATE TABLE "1 */ }" (k TEXT PRIMARY KEY) WITHOUT ROWID;
    CREATE VIEW prices AS SELECT price FROM order_items;
    CREATE VIEW broken AS SELECT * FROM gone;
    CREATE VIRTUAL TABLE notes USING fts5 (body);`;
  await node.client.migrate([{ id: 1, name: 'all', sql }]);
});
afterAll(async () => {
  await node.shutdown();
  rmSync(folder, { recursive: true });
});

test('generates types for tables and views with any name', async () => {
  const { code, stdout, stderr } = await runHere(['types', node.url!]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringMatching(/^skipped broken,/) });
  expect(transformSync(stdout, { loader: 'ts' }).code).toBe('');
  expect(stdout).toMatchInlineSnapshot(`
    "// Written by \`quorlite types\`. Run it again after a migration.

    export interface _1Row {
      k: string;
    }

    export interface OrderItemsRow {
      code: string | null;
      "a\\"; b\\u{9b}\\n": Uint8Array;
    }

    export interface NotesRow {
      body: string | number | Uint8Array | null;
    }

    export interface OrderItemsRow2 {
      id: number;
      at: string;
      paid: number | null;
      more: string | number | Uint8Array | null;
      price: number | null;
      twice: number | null;
    }

    export interface PricesRow {
      price: number | null;
    }

    export interface Tables {
      "1 */ }": _1Row;
      "Order Items": OrderItemsRow;
      notes: NotesRow;
      order_items: OrderItemsRow2;
      prices: PricesRow;
    }
    "
  `);
});

test('--decode, --bigint and --out', async () => {
  const file = join(folder, 'tables.ts');
  await runHere(['types', node.url!, '--decode', '--bigint', '--out', file]);
  expect(readFileSync(file, 'utf8')).toContain(
    '  id: bigint;\n  at: Date;\n  paid: boolean | null;\n  more: unknown;\n  price: number | null;\n',
  );
  const { code, stderr } = await runHere(['types', node.url!, '--out', folder]);
  expect([code, stderr]).toEqual([2, expect.stringContaining('cannot write the types')]);
});

test('a vector column is bytes, or a Float32Array with --vectors', async () => {
  await node.client.execute('CREATE TABLE docs (a F32_BLOB(3) NOT NULL, b FLOAT32(3), c FLOAT8)');
  const fields = (type: string) => `  a: ${type};\n  b: ${type} | null;\n  c: number | null;\n`;
  expect((await runHere(['types', node.url!, '--decode'])).stdout).toContain(fields('Uint8Array'));
  expect((await runHere(['types', node.url!, '--vectors'])).stdout).toContain(
    fields('Float32Array'),
  );
});
