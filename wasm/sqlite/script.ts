/** A script in the instance's memory. It is encoded once, and compiled statement by statement. */
import { NAMED_PARAMETERS_MAX } from '../limits.ts';
import { SQLITE } from './codes.ts';
import { plainError } from './errors.ts';
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';
import {
  countNamedParameters,
  type GeneratedColumns,
  nextGenerated,
  repeatsSelect,
} from './sql-text.ts';
import type { Rewritten } from './statement.ts';
import { encodeText, unitsOfBytes } from './text.ts';

/** Named parameters are counted only in SQL of at least this length. */
const NAMED_CHARS = 1000;

/** Holds the UTF-8 copy of the SQL, and converts between UTF-16 and byte offsets. */
export class Script {
  readonly sql: string;
  /** Set if `sql` is not the caller's text. */
  readonly rewritten: Rewritten | null;
  readonly #instance: Instance;
  readonly #pointer: Pointer;
  readonly #bytes: number;
  #freed = false;
  /** The position reached, in UTF-16 units and in bytes. */
  #units = 0;
  #offset = 0;
  #named: number | null = null;
  #mayHaveSubquery: boolean | null = null;
  /** Cached result of `generatedAhead`, from offset `#lookedFrom`. */
  #generated: GeneratedColumns | null = null;
  #lookedFrom = 0;

  /** Throws if the SQL contains NUL, where SQLite would silently stop. */
  constructor(instance: Instance, sql: string, rewritten: Rewritten | null = null) {
    const nul = sql.indexOf('\0');
    if (nul >= 0) throw plainError(SQLITE.ERROR, 'the SQL text contains a NUL character', nul);
    const { pointer, bytes } = instance.allocateText(sql);
    this.sql = sql;
    this.rewritten = rewritten;
    this.#instance = instance;
    this.#pointer = pointer;
    this.#bytes = bytes;
  }

  /** Whether this script can continue with `sql` at UTF-16 offset `from`. */
  continues(sql: string, from: number): boolean {
    return !this.#freed && this.sql === sql && from >= this.#units;
  }

  get #isAscii(): boolean {
    return this.#bytes === this.sql.length;
  }

  get done(): boolean {
    return this.#offset >= this.#bytes;
  }

  /** Returns a function that goes back to the current position. */
  savePosition(): () => void {
    const [units, offset] = [this.#units, this.#offset];
    return () => {
      this.#units = units;
      this.#offset = offset;
    };
  }

  /** Address of UTF-16 offset `units`, which must not be before the current position. */
  seek(units: number): Pointer {
    if (units > this.#units) {
      this.#offset += this.#byteLength(this.#units, units);
      this.#units = units;
    }
    return this.#pointer + this.#offset;
  }

  /** UTF-16 offset of the byte at address `at`, which becomes the position reached. */
  unitsAt(at: Pointer): number {
    const bytes = at - this.#pointer - this.#offset;
    this.#units += this.#isAscii ? bytes : unitsOfBytes(this.sql, this.#units, bytes);
    this.#offset += bytes;
    return this.#units;
  }

  /** Number of named parameters in long SQL, up to one more than the limit. */
  get named(): number {
    if (this.sql.length < NAMED_CHARS) return 0;
    this.#named ??= countNamedParameters(this.sql, NAMED_PARAMETERS_MAX);
    return this.#named;
  }

  /** False if none of the statements has a SELECT inside another. */
  get mayHaveSubquery(): boolean {
    return (this.#mayHaveSubquery ??= repeatsSelect(this.sql));
  }

  /**
   * The number of generated columns in the next statement from `from` that defines any. The result
   * is cached, so that statements without them are scanned only once.
   */
  generatedAhead(from: number): number {
    const known = this.#generated;
    if (known !== null && from >= this.#lookedFrom && from <= known.first) return known.count;
    this.#lookedFrom = from;
    this.#generated = nextGenerated(this.sql, from);
    return this.#generated.count;
  }

  free(): void {
    if (this.#freed) return;
    this.#freed = true;
    if (!this.#instance.dead) this.#instance.x.free(this.#pointer);
  }

  #byteLength(from: number, to: number): number {
    if (this.#isAscii) return to - from;
    const instance = this.#instance;
    const copy = instance.allocate(3 * (to - from));
    const bytes = encodeText(instance.u8, copy, this.sql.slice(from, to));
    instance.x.free(copy);
    return bytes;
  }
}
