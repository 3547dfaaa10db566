/** SQLite's pre-update hook on a connection, and the values of the row that it reports, through SQLite's API. */
import type { ByteWriter } from '../../src/wire/bytes.ts';
import { TAG_BLOB, TAG_NULL, TAG_REAL, TAG_TEXT, writeValue } from '../../src/wire/value.ts';
import { SQLITE, VALUE_TYPE } from './codes.ts';
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';
import type { LinkedInstance } from './linked-instance.ts';
import { writeBytes, writeInteger } from './record.ts';
import type { RowShape } from './row-source.ts';

/** Byte offsets in the block that the `preupdate` trampoline receives. */
const BLOCK = { callback: 0, value: 4, oldRowid: 8, newRowid: 16, bytes: 24 } as const;

/**
 * Offsets in a `sqlite3_value`, which begins with its integer, and its flags. The change feed's
 * tests fail if a build differs.
 */
export const VALUE = { bytes: 8, length: 12, flags: 16, connection: 20, size: 40 } as const;
export const FLAGS = { types: 0x43f, text: 2, integer: 4, blob: 16 } as const;

export class PreUpdate {
  protected readonly instance: Instance;
  readonly #linked: LinkedInstance;
  readonly #db: Pointer;
  readonly #block: Pointer;
  /** The table of the last row. */
  #table = '';

  constructor(linked: LinkedInstance, db: Pointer) {
    this.instance = linked.instance;
    this.#linked = linked;
    this.#db = db;
    this.#block = this.instance.allocate(BLOCK.bytes);
  }

  /** Call it once. `action` is the authorizer's code. */
  protected onRow(report: (action: number, table: Pointer, schema: Pointer) => void): void {
    const { functions } = this.#linked;
    this.instance.i32[(this.#block + BLOCK.callback) >> 2] = functions.push(report) - 1;
  }

  protected setInstalled(isInstalled: boolean): void {
    const { instance } = this;
    const [hook, block] = isInstalled ? [instance.callback('preupdate'), this.#block] : [0, 0];
    instance.x.sqlite3_preupdate_hook(this.#db, hook, block);
  }

  writeRows(out: ByteWriter, shape: RowShape, hasBefore: boolean, hasAfter: boolean): boolean {
    return (
      (!hasBefore || this.#writeRow(out, false, shape, false)) &&
      (!hasAfter || this.#writeRow(out, true, shape, !hasBefore))
    );
  }

  /** For the listener: the size of the strings and blobs in these columns, before or after the change. */
  valueBytes(columns: readonly number[], isAfter: boolean): number {
    const { x } = this.instance;
    const read = isAfter ? x.sqlite3_preupdate_new : x.sqlite3_preupdate_old;
    const at = this.#block + BLOCK.value;
    let bytes = 0;
    for (const id of columns) {
      if (read(this.#db, id, at) !== SQLITE.OK) continue;
      const value = this.instance.i32[at >> 2]!;
      if (x.sqlite3_value_type(value) > VALUE_TYPE.REAL) bytes += x.sqlite3_value_bytes(value);
    }
    return bytes;
  }

  /** Rounded beyond 2^53. */
  protected get newRowid(): number {
    return this.#numberAt(this.#block + BLOCK.newRowid);
  }

  /** For the listener: the nesting of triggers and foreign key actions; 0 in the statement itself. */
  get depth(): number {
    return this.instance.x.sqlite3_preupdate_depth(this.#db);
  }

  /** For the listener: the rowid before or after the change. */
  rowid(isAfter: boolean): bigint {
    return this.instance.int64(this.#block + (isAfter ? BLOCK.newRowid : BLOCK.oldRowid));
  }

  /** Avoids decoding in the usual case: an ASCII name equal to the previous row's. */
  protected nameAt(at: Pointer): string {
    const { u8 } = this.instance;
    const last = this.#table;
    let i = 0;
    while (i < last.length && u8[at + i]! < 128 && u8[at + i] === last.charCodeAt(i)) i++;
    if (i < last.length || u8[at + i] !== 0) this.#table = this.instance.text(at)!;
    return this.#table;
  }

  #writeRow(
    out: ByteWriter,
    isAfter: boolean,
    { hasRowid, columns }: RowShape,
    isInserted: boolean,
  ): boolean {
    if (hasRowid)
      this.#writeInteger(out, this.#block + (isAfter ? BLOCK.newRowid : BLOCK.oldRowid));
    const instance = this.instance;
    const { x } = instance;
    const db = this.#db;
    const at = this.#block + BLOCK.value;
    for (let i = 0; i < columns.length; i++) {
      const { id, isReal, hasDefault } = columns[i]!;
      const rc = isAfter
        ? x.sqlite3_preupdate_new(db, id, at)
        : x.sqlite3_preupdate_old(db, id, at);
      if (rc !== SQLITE.OK) return false;
      const value = instance.i32[at >> 2]!;
      // INSERT … SELECT * copies records from before ADD COLUMN unchanged. SQLite reports their
      // missing columns as a NULL without a connection.
      if (hasDefault && isInserted && instance.i32[(value + VALUE.connection) >> 2] === 0)
        return false;
      this.#writeValue(out, value, isReal);
    }
    return true;
  }

  /** Rounded beyond 2^53. */
  #numberAt(at: Pointer): number {
    const { i32 } = this.instance;
    return i32[(at >> 2) + 1]! * 2 ** 32 + (i32[at >> 2]! >>> 0);
  }

  #writeInteger(out: ByteWriter, at: Pointer): void {
    if (!writeInteger(out, this.#numberAt(at), false)) writeValue(out, this.instance.int64(at));
  }

  /**
   * Plain integers and strings are read in place, because a call into SQLite costs as much as the
   * copy.
   */
  #writeValue(out: ByteWriter, value: Pointer, isReal: boolean): void {
    const { i32, u8 } = this.instance;
    const flags = i32[(value + VALUE.flags) >> 2]! & FLAGS.types;
    if (flags === FLAGS.integer && !isReal) this.#writeInteger(out, value);
    else if (flags === FLAGS.text) {
      const from = i32[(value + VALUE.bytes) >> 2]!;
      writeBytes(out, TAG_TEXT, u8, from, i32[(value + VALUE.length) >> 2]!);
    } else this.#writeOther(out, value, isReal);
  }

  #writeOther(out: ByteWriter, value: Pointer, isReal: boolean): void {
    const { x } = this.instance;
    const type = x.sqlite3_value_type(value);
    if (type === VALUE_TYPE.INTEGER && !isReal) this.#writeInteger(out, value);
    else if (type <= VALUE_TYPE.REAL) {
      out.u8(TAG_REAL);
      out.f64(x.sqlite3_value_double(value));
    } else if (type <= VALUE_TYPE.BLOB) {
      const tag = type === VALUE_TYPE.TEXT ? TAG_TEXT : TAG_BLOB;
      // This call may grow the memory.
      const from = x.sqlite3_value_blob(value);
      writeBytes(out, tag, this.instance.u8, from, x.sqlite3_value_bytes(value));
    } else out.u8(TAG_NULL);
  }
}
