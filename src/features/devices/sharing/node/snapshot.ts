/** Reads shared rows from one snapshot, with their exact values. */

import type { Statement } from '../../../../../wasm/engine.ts';
import { bindExact, writeExact } from '../../../../../wasm/sqlite/exact-values.ts';
import { Inspector } from '../../../../../wasm/sqlite/inspector.ts';
import { quotedName } from '../../../../sql/names.ts';
import type { StateMachine } from '../../../../state-machine/contract.ts';
import { WrongIndexes } from '../../../../state-machine/database/wrong-indexes.ts';
import type { DatabaseExport } from '../../../../state-machine/reads/export.ts';
import type { TakenReader } from '../../../../state-machine/reads/pool.ts';
import { ByteReader, ByteWriter } from '../../../../wire/bytes.ts';
import type { LogIndex } from '../../../../wire/entry.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import type { DeviceTable } from '../wire/pull.ts';
import { byteString, type Scope, stringBytes } from '../wire/pull-scopes.ts';
import { RowScan } from './row-scan.ts';

/** A computation that yields about once per millisecond. */
export type Work<T> = Generator<undefined, T>;

/** Work is counted in bytes, because the clock of a Worker stands still. */
const COST = { slice: 256 * 1024, row: 256 } as const;

export class RowSnapshot {
  readonly index: LogIndex;
  readonly pages: DatabaseExport;
  readonly #taken: TakenReader;
  readonly #wrongIndexes: WrongIndexes | null;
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
      this.#wrongIndexes = WrongIndexes.of(this.#taken.reader);
    } catch (error) {
      this.close();
      throw this.pages.explain(error);
    }
  }

  /** Starts a query, and ends the previous one. `values` is a byte string of encoded parameters. */
  query(sql: string, values: string = ''): Statement {
    this.#running?.reset();
    this.#running = this.#taken.reader.prepare(sql)!;
    this.#wrongIndexes?.check(this.#running);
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

  /** Like `select`, for comparisons. */
  scan(table: DeviceTable, scope: Scope): RowScan {
    return new RowScan(this.#taken.reader, this.select(table, scope), table);
  }

  /** The digest of each of `count` buckets. */
  *digests(table: DeviceTable, scope: Scope, count: number): Work<number[]> {
    const digests = yield* this.scan(table, scope).digests(count, (bytes) => this.isDue(bytes));
    if (this.isDue()) yield;
    return digests;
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
