/** Reports the rows that each statement changes on a device's overlay. It takes the place of the change feed's capture. */
import type { Statement, Writer } from '../../../../wasm/engine.ts';
import { RowHook } from '../../../../wasm/sqlite/row-hook.ts';
import { foldCase } from '../../../sql/names.ts';
import { endOfStatement } from '../../../sql/statements.ts';
import { Capture } from '../../../state-machine/capture/capture.ts';
import { describeTable, type FeedTable } from '../../../state-machine/capture/tables.ts';
import type { EntryHost } from '../../../state-machine/database/executor.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import type { TableLayout } from '../../../wire/modules/changes/format.ts';
import { readValue, type SqlValue, TAG_TEXT } from '../../../wire/value.ts';
import { unfencedSql } from './action.ts';

/** The shadow tables of FTS5 and R-Tree that have one row for each row of their virtual table. */
const SHADOW = /_(content|docsize|rowid)$/;
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

/** By column name in lower case. */
export type RowValues = ReadonlyMap<string, SqlValue>;

export interface RowChange {
  /** In lower case. */
  readonly table: string;
  readonly kind: 'insert' | 'update' | 'delete';
  /** Whether a trigger or a foreign key action made it. */
  readonly isIndirect: boolean;
  /** That of the old row, if there is one. Null in a table WITHOUT ROWID. */
  readonly rowid: bigint | null;
  /** Present if the listener wants them, except in a virtual table. */
  readonly before?: RowValues | undefined;
  readonly after?: RowValues | undefined;
}

/** One run of a statement. */
export interface TracedStatement {
  readonly sql: string;
  readonly written: readonly string[];
  readonly usedRandom: boolean;
  /** Null on an engine without the pre-update hook. */
  readonly changes: readonly RowChange[] | null;
}

export interface TraceListener {
  /** A write starts, or starts again after an attempt that left nothing. */
  begin?(sequence: number): void;
  wantsValues?(table: string, sql: string): boolean;
  /** May throw a `QuorliteError`, which fails the write. */
  ran(statement: TracedStatement): void;
}

/** Valid for one schema. */
export class RowTrace extends Capture {
  listener: TraceListener | null = null;
  readonly #host: EntryHost;
  readonly #shapes = new Map<string, (FeedTable & { readonly names: string[] }) | null>();
  readonly #values = new ByteWriter();
  #hook!: RowHook;
  #sql = '';
  #draws = 0;
  #changes: RowChange[] = [];

  constructor(host: EntryHost) {
    super(0);
    this.#host = host;
  }

  override attach(writer: Writer): void {
    this.#hook = new RowHook(writer, (table, hasBefore, hasAfter) => {
      if (this.listener !== null) this.#row(foldCase(table), hasBefore, hasAfter);
    });
  }

  override nextWrite(sequence: number): void {
    this.listener?.begin?.(sequence);
  }

  override before(statement: Statement): void {
    const { from } = statement;
    const sql = unfencedSql.get(statement) ?? statement.sql;
    this.#sql = sql.includes(';') ? sql.slice(from, endOfStatement(sql, from)) : sql;
    this.#draws = this.#host.draws;
    this.#changes = [];
  }

  override after(written: readonly string[]): void {
    const changes = this.#hook.reportsRows ? this.#changes : null;
    const usedRandom = this.#host.draws !== this.#draws;
    this.#changes = [];
    this.listener?.ran({ sql: this.#sql, written, usedRandom, changes });
  }

  #row(table: string, hasBefore: boolean, hasAfter: boolean): void {
    const hook = this.#hook;
    if (!this.#shapes.has(table)) {
      const found = describeTable(hook, table);
      const [, names = []] = JSON.parse(found?.layout ?? '[]') as TableLayout;
      this.#shapes.set(table, found && { ...found, names: names.map(foldCase) });
    }
    const shape = this.#shapes.get(table);
    if (!shape && !SHADOW.test(table)) return;
    this.#changes.push({
      table: shape ? table : table.replace(SHADOW, ''),
      kind: hasBefore ? (hasAfter ? 'update' : 'delete') : 'insert',
      isIndirect: hook.depth > 0,
      rowid: shape?.hasRowid === false ? null : hook.rowid(!hasBefore),
      ...(shape &&
        this.listener!.wantsValues?.(table, this.#sql) &&
        this.#read(table, hasBefore, hasAfter)),
    });
  }

  #read(table: string, hasBefore: boolean, hasAfter: boolean): Pick<RowChange, 'before' | 'after'> {
    const { columns, names } = this.#shapes.get(table)!;
    const out = this.#values;
    out.length = 0;
    if (!this.#hook.writeRows(out, { columns, hasRowid: false }, hasBefore, hasAfter)) return {};
    const input = new ByteReader(out.view());
    const before = hasBefore ? readRow(input, names) : undefined;
    return { before, after: hasAfter ? readRow(input, names) : undefined };
  }
}

/** Omits a text that may not be valid UTF-8, because no parameter equals it. */
function readRow(input: ByteReader, names: readonly string[]): RowValues {
  const row = new Map<string, SqlValue>();
  for (const name of names) {
    const isText = input.bytes[input.at] === TAG_TEXT;
    if (isText) input.u8();
    const value = isText ? UTF8.decode(input.blob()) : readValue(input);
    if (typeof value !== 'string' || !value.includes('\ufffd')) row.set(name, value);
  }
  return row;
}
