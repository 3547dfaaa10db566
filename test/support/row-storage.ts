/** SQL storage with a Durable Object's limits and values: a real SQLite, in memory. */

import assert from 'node:assert/strict';
import type { RowParam, RowStorage } from '../../src/storage/row-storage.ts';
import { loadSqliteEngine } from '../../wasm/load/node.ts';
import { createMemoryPageStore } from '../../wasm/page-store/memory.ts';
import { CommandHost, limits } from './conformance/engine-support.ts';

/** A Durable Object's maximum value size. */
const VALUE_BYTES_MAX = 2_000_000;

/** The rows of one object. They outlive the stores that are opened on them. */
export class RowDatabase implements RowStorage {
  /** Called before each statement; throws to inject a fault. */
  before: (sql: string) => void = () => {};
  readonly #writer = loadSqliteEngine().openWriter(
    createMemoryPageStore({ maxBytes: 1024 * 1024 * 1024 }),
    new CommandHost(),
    limits(),
  );

  exec(sql: string, ...params: RowParam[]): Iterable<{ readonly [column: string]: unknown }> {
    this.before(sql);
    assert(params.length <= 100, 'too many variables');
    assert(sql.length <= 100_000, 'the statement is too long');
    for (const param of params) {
      if (param instanceof Uint8Array)
        assert(param.length <= VALUE_BYTES_MAX, 'the value is too long');
    }
    return this.#rows(sql, params);
  }

  #rows(sql: string, params: readonly RowParam[]): { readonly [column: string]: unknown }[] {
    const statement = this.#writer.prepare(sql);
    if (statement === null) return [];
    statement.clearBindings();
    for (const [i, value] of params.entries()) statement.bind(i + 1, value);
    const rows: { readonly [column: string]: unknown }[] = [];
    try {
      while (statement.step()) {
        const names = statement.columnNames();
        rows.push(Object.fromEntries(statement.row().map((v, i) => [names[i], plain(v)])));
      }
    } finally {
      statement.reset();
    }
    return rows;
  }
}

/** Durable Objects return blobs as ArrayBuffers. */
function plain(value: unknown): unknown {
  return value instanceof Uint8Array ? value.slice().buffer : value;
}
