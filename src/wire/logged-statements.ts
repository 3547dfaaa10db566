/**
 * Reads the `connection` operation (`connection-log.ts`). Clients send it, so every field is checked.
 *
 *     uint base, blob seed, uint count, then per statement: u8 `Field` bits, those fields, its parameters
 *
 * Without its field, a statement has the SQL, time and settings of the previous one, and the next position.
 */
import { type ByteReader, malformed, SQL_TEXT } from './bytes.ts';
import type { LogIndex } from './entry.ts';
import { readParams } from './value.ts';

/** In the order of the encoding. */
export const Field = {
  /** text: SQL that the log has not contained yet. */
  text: 1,
  /** uint: the number of an earlier `text`, from 0. */
  earlierText: 2,
  /** uint */
  position: 4,
  /** uint: milliseconds since 1970. */
  wall: 8,
  /** uint: bits of `Setting`. */
  settings: 16,
  /** int64 last rowid, uint changes, uint total changes. */
  counters: 32,
  /** uint: the changed rows plus 1, or 0 if they are not compared. Without it, no part of the outcome is compared. */
  changes: 64,
  /** uint error code, uint digest of the rows. Both default to 0. */
  result: 128,
} as const;

const SEED_LENGTH = 32;
const SETTINGS_MAX = 1023;
const INT32_MAX = 0x7fffffff;
/** The end of the year 9999, where SQLite's date functions end. */
const WALL_MAX = 253_402_300_799_999;

/** The results of `last_insert_rowid()`, `changes()` and `total_changes()`. */
export interface ConnectionCounters {
  readonly lastInsertRowid: number | bigint;
  readonly changes: number;
  readonly totalChanges: number;
}

type DecodedParams = ReturnType<typeof readParams>;

/** The form of a statement of a decoded `txn`. */
interface ListedStatement {
  readonly sql: string;
  readonly params: DecodedParams;
  readonly many: readonly DecodedParams[] | undefined;
  readonly expect: undefined;
  readonly call: undefined;
}

/** A cursor over the statements. It reuses its fields, because a log may have a million of them. */
export class LoggedStatements<Text> {
  readonly base: LogIndex;
  readonly seed: Uint8Array;
  readonly count: number;
  text!: Text;
  position = -1;
  wallMs = -1;
  settings = -1;
  counters: ConnectionCounters | null = null;
  hasOutcome = false;
  /** -1 if they are not compared. */
  changes = -1;
  errorCode = 0;
  digest = 0;
  /** The distinct SQL strings so far. */
  readonly texts: Text[] = [];
  readonly #input: ByteReader;
  readonly #readText: () => Text;

  /** `input` is positioned after the op code. Throws `BAD_REQUEST`, as `next` does. */
  constructor(input: ByteReader, readText: () => Text) {
    this.#input = input;
    this.#readText = readText;
    this.base = input.uint();
    this.seed = input.blob();
    if (this.seed.length !== SEED_LENGTH) throw malformed('the seed of a connection log');
    this.count = input.uint();
  }

  /** Reads the next statement up to its parameters. */
  next(): void {
    const input = this.#input;
    const fields = input.u8();
    if (fields & Field.text) this.texts.push((this.text = this.#readText()));
    if (fields & Field.earlierText) this.text = this.texts[input.uint()]!;
    const position = fields & Field.position ? input.uint() : this.position + 1;
    if (position < this.position || position > INT32_MAX) throw malformed('a statement position');
    this.position = position;
    if (fields & Field.wall) this.wallMs = this.#atMost(WALL_MAX, 'time');
    if (fields & Field.settings) this.settings = this.#atMost(SETTINGS_MAX, 'settings');
    if (this.text === undefined || this.wallMs < 0 || this.settings < 0)
      throw malformed('a statement without its SQL, time or settings');
    this.counters = fields & Field.counters ? this.#readCounters() : null;
    this.hasOutcome = (fields & Field.changes) !== 0;
    this.changes = this.hasOutcome ? input.uint() - 1 : -1;
    if (fields & Field.result && !this.hasOutcome) throw malformed('the outcome of a statement');
    this.errorCode = fields & Field.result ? input.uint() : 0;
    this.digest = fields & Field.result ? input.uint() : 0;
  }

  #readCounters(): ConnectionCounters {
    return {
      lastInsertRowid: this.#input.int64(),
      changes: this.#atMost(INT32_MAX, 'counters'),
      // The writer counts modulo 2^32.
      totalChanges: this.#input.uint() % 2 ** 32,
    };
  }

  #atMost(most: number, what: string): number {
    const value = this.#input.uint();
    if (value > most) throw malformed(`the ${what} of a statement`);
    return value;
  }
}

/**
 * Each distinct SQL string once, in the order of first use, with all its parameter lists. Repeating the strings instead
 * would let a small operation decode to gigabytes.
 */
export function readLoggedStatements(
  input: ByteReader,
  readList: typeof readParams = readParams,
): ListedStatement[] {
  const log = new LoggedStatements(input, () => ({
    sql: input.text(SQL_TEXT),
    lists: [] as DecodedParams[],
  }));
  for (let left = log.count; left > 0; left--) {
    log.next();
    log.text.lists.push(readList(input));
  }
  return log.texts.map(({ sql, lists }) => ({
    sql,
    params: lists.length === 1 ? lists[0] : undefined,
    many: lists.length === 1 ? undefined : lists,
    expect: undefined,
    call: undefined,
  }));
}
