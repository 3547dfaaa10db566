/**
 * Cache of facts about SQL statements: parameters, columns and written tables. It is keyed by the
 * encoded bytes, so that a repeated statement is not decoded.
 */
import type { Statement } from '../../../wasm/engine.ts';
import { type TableChange, tableChangeAt } from '../../sql/rebuilds.ts';
import type { ByteReader } from '../../wire/bytes.ts';
import type { Column } from '../../wire/result.ts';
import { type Effect, effectOf } from './effect.ts';
import { type ParamShape, shapeOf } from './params.ts';
import { type Pragma, pragmaAt } from './pragmas.ts';
import { type Maintenance, maintenanceOf } from './sql-text.ts';

/** A collision evicts the slot's previous statement. */
const SLOTS = 1024;
/** Longer statements are not cached. */
const TEXT_BYTES = 4096;
const NONE: readonly string[] = [];

export class SqlText {
  readonly sql: string;
  readonly bytes: Uint8Array;
  readonly maintenance: Maintenance | null;
  readonly pragma: Pragma | null;
  readonly effect: Effect;
  readonly tableChange: TableChange | null;
  readonly hasVerticalTab: boolean;
  #shape: ParamShape | null = null;
  #columns: readonly Column[] | undefined;
  #written: readonly string[] = NONE;
  #columnsAt = -1;
  #writtenAt = -1;

  constructor(sql: string, bytes: Uint8Array) {
    this.sql = sql;
    this.bytes = bytes;
    this.maintenance = maintenanceOf(sql);
    this.pragma = pragmaAt(sql);
    this.effect = effectOf(sql);
    this.tableChange = tableChangeAt(sql);
    this.hasVerticalTab = sql.includes('\v');
  }

  shape(statement: Statement): ParamShape {
    return (this.#shape ??= shapeOf(statement, this.sql));
  }

  /** The result columns, cached per `schema` version. Call it after the first step. */
  columns(statement: Statement, schema: number): readonly Column[] | undefined {
    if (this.#columnsAt !== schema) {
      this.#columnsAt = schema;
      this.#columns = columnsOf(statement);
    }
    return this.#columns;
  }

  /**
   * The written tables, including those of triggers and foreign key actions. Call it before the
   * statement runs.
   */
  written(statement: Statement, schema: number): readonly string[] {
    if (this.#writtenAt !== schema) {
      this.#writtenAt = schema;
      this.#written = writtenBy(statement);
    }
    return this.#written;
  }
}

/** Call it before the statement runs, because afterwards it may no longer compile. */
export function writtenBy(statement: Statement): readonly string[] {
  return statement.readonly ? NONE : statement.tables().written;
}

/** Whether a statement that writes to these tables changes the schema. */
export function isSchemaChange(written: readonly string[]): boolean {
  return written.includes('sqlite_master') || written.includes('sqlite_schema');
}

/**
 * Undefined if the statement returns no rows. After the first step, the columns are never stale.
 */
export function columnsOf(statement: Statement): readonly Column[] | undefined {
  if (statement.columnCount === 0) return undefined;
  const types = statement.columnTypes();
  return statement.columnNames().map((name, i) => ({ name, decltype: types[i] ?? null }));
}

/** A direct-mapped cache. */
export class SqlTexts {
  readonly #slots = new Array<SqlText | null>(SLOTS).fill(null);

  /** Reads a SQL string from `input`. Throws `BAD_REQUEST` if it is truncated or not UTF-8. */
  read(input: ByteReader): SqlText {
    const start = input.at;
    const length = input.uint();
    const { bytes, at } = input;
    if (length > TEXT_BYTES || length > input.remaining || length === 0) {
      input.at = start;
      return new SqlText(input.text(), NO_BYTES);
    }
    const slot = slotOf(bytes, at, length);
    const known = this.#slots[slot];
    if (known?.bytes.length === length) {
      const cached = known.bytes;
      let same = 0;
      while (same < length && cached[same] === bytes[at + same]) same++;
      if (same === length) {
        input.at = at + length;
        return known;
      }
    }
    input.at = start;
    const text = new SqlText(input.text(), bytes.slice(at, at + length));
    this.#slots[slot] = text;
    return text;
  }
}

const NO_BYTES = new Uint8Array(0);

/** A cheap hash: statements differ in length, near their start, in the middle or at the end. */
function slotOf(bytes: Uint8Array, at: number, length: number): number {
  const quarter = length >> 2;
  let hash = length;
  for (let i = 1; i <= 4; i++)
    hash = (hash * 31 + bytes[at + Math.min(i * quarter, length - 1)]!) | 0;
  hash = (hash * 31 + bytes[at + Math.min(12, length - 1)]!) | 0;
  hash = (hash * 31 + bytes[at + Math.min(17, length - 1)]!) | 0;
  return (hash ^ (hash >>> 10)) & (SLOTS - 1);
}
