/** Reads shared rows from one snapshot, with their exact values. */

import type { Connection, Statement } from '../../../wasm/engine.ts';
import { bindExact, writeExact } from '../../../wasm/sqlite/exact-values.ts';
import { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { quotedName } from '../../sql/names.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { DatabaseExport } from '../../state-machine/reads/export.ts';
import type { TakenReader } from '../../state-machine/reads/pool.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { DeviceTable } from '../../wire/sharing/pull.ts';
import { byteString, type Scope, stringBytes } from '../../wire/sharing/pull-scopes.ts';
import type { SqlValue } from '../../wire/value.ts';

/** A computation that yields about once per millisecond. */
export type Work<T> = Generator<undefined, T>;

/** Work is counted in bytes, because the clock of a Worker stands still. */
const COST = { slice: 256 * 1024, row: 256 } as const;
const DIGEST_RANGE = 2 ** 52;

export class RowSnapshot {
  readonly index: LogIndex;
  readonly pages: DatabaseExport;
  readonly #taken: TakenReader;
  readonly #scratch = new ByteWriter(64);
  #running: Statement | undefined;
  #spent = 0;
  #holders = 1;

  /** Open it between two entries, and always close it. */
  constructor(machine: StateMachine) {
    this.pages = machine.openExport();
    this.index = this.pages.index;
    try {
      this.#taken = this.pages.readers.take();
      this.#taken.reader.setDeadline(Infinity);
      this.#taken.reader.exec('BEGIN');
      this.#taken.reader.exec('SELECT 1 FROM sqlite_schema LIMIT 1');
    } catch (error) {
      this.close();
      throw this.pages.explain(error);
    }
  }

  /** Starts a query, and ends the previous one. `values` is a byte string of encoded parameters. */
  query(sql: string, values: string = ''): Statement {
    this.#running?.reset();
    this.#running = this.#taken.reader.prepare(sql)!;
    bindExact(this.#running, new ByteReader(stringBytes(values)));
    this.#spent += 4 * COST.row;
    return this.#running;
  }

  /** For queries of the schema. */
  all<Row extends SqlValue[]>(sql: string): Row[] {
    return new Inspector(this.#taken.reader).rows(sql) as Row[];
  }

  /** Starts a query of a table's rows in a scope. With `key`, it finds at most one. */
  select(table: DeviceTable, scope: Scope, key: string = ''): Statement {
    const columns = table.columns.map(quotedName).join();
    return this.query(`SELECT ${columns} ${fromWhere(table, key !== '')}`, scope.slice(1) + key);
  }

  /** Appends the current row. */
  writeRow(out: ByteWriter): void {
    const statement = this.#running!;
    for (let column = 0; column < statement.columnCount; column++)
      writeExact(out, this.#taken.reader, statement, column);
  }

  /** An encoded column of the current row, as a byte string. */
  cell(column: number): string {
    this.#scratch.length = 0;
    writeExact(this.#scratch, this.#taken.reader, this.#running!, column);
    return byteString(this.#scratch.view());
  }

  /** Counts a row. Returns whether the caller should yield. */
  isDue(bytes: number = 0): boolean {
    this.#spent += COST.row + bytes;
    if (this.#spent < COST.slice) return false;
    this.#spent = 0;
    return true;
  }

  *digest(table: DeviceTable, scope: Scope): Work<number> {
    const rows = this.select(table, scope);
    const digest = yield* digestOf(this.#taken.reader, rows, (bytes) => this.isDue(bytes));
    if (this.isDue()) yield;
    return digest;
  }

  /** Requires one more `close`. */
  retain(): void {
    this.#holders++;
  }

  close(): void {
    if (--this.#holders > 0) return;
    let isBroken = false;
    try {
      this.#running?.reset();
      this.#taken?.reader.exec('ROLLBACK');
    } catch {
      isBroken = true;
    }
    this.#taken?.give(isBroken);
    this.pages.close();
  }
}

/** The digest of a query's rows, on servers and devices. It is positive, and does not depend on their order. */
export function* digestOf(
  connection: Connection,
  rows: Statement,
  isDue: (bytes: number) => boolean,
): Work<number> {
  const out = new ByteWriter(64);
  let sum = 0;
  while (rows.step()) {
    out.length = 0;
    for (let column = 0; column < rows.columnCount; column++)
      writeExact(out, connection, rows, column);
    sum = (sum + hashBytes(out.view())) % DIGEST_RANGE;
    if (isDue(out.length)) yield;
  }
  rows.reset();
  return sum + 1;
}

/** Its parameters are the owner, if the table has one, and then the key. */
export function fromWhere({ name, owner, key, collations }: DeviceTable, hasKey: boolean): string {
  const conditions = owner === '' ? [] : [`${quotedName(owner)} = ?`];
  if (hasKey)
    conditions.push(
      ...key.map(
        (column, at) => `${quotedName(column)} = ? COLLATE ${quotedName(collations[at]!)}`,
      ),
    );
  return `FROM ${quotedName(name)} WHERE ${conditions.join(' AND ') || 1}`;
}

/** A 52-bit hash, which continues from `seed`. It is part of the format of pulls, and decides no access. */
export function hashBytes(bytes: Uint8Array, seed: number = 0): number {
  let low = seed ^ 0x9e3779b9;
  let high = (seed / 2 ** 32) ^ bytes.length;
  // A round takes four bytes, or one near the end. The last two rounds spread the last byte.
  for (let at = 0; at < bytes.length + 2; at++) {
    let word = at < bytes.length ? bytes[at]! : 1;
    if (at + 3 < bytes.length) {
      word |= (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
      at += 3;
    }
    low = Math.imul(low ^ word, 0x85ebca6b);
    high = Math.imul(high + (low ^ (low >>> 15)), 0xc2b2ae35);
    high ^= high >>> 16;
    low = (low + high) | 0;
  }
  return (high >>> 12) * 2 ** 32 + (low >>> 0);
}
