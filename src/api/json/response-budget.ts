/**
 * Limits results as they are sent in JSON. The node bounds their values when it reads them, but an encoding adds escapes,
 * Base64, type tags and, in objects, the column names of every row.
 *
 * A result that may be too large is measured by running its encoder and discarding the pieces. That is exact for every
 * format, holds one piece at a time, and refuses the result before the response has begun.
 */
import { rowBytes } from '../../state-machine/sessions/result-sizes.ts';
import { type Outcome, QuorliteError } from '../../util/error.ts';
import { utf8Length } from '../../util/utf8-length.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { Call } from '../context.ts';
import { runInSlices, TimeSlice } from '../time-slice.ts';
import type { JsonText } from './streaming.ts';

/** The node's limit on JSON, as a multiple of its limit on values. Ordinary rows grow two to five times. */
const JSON_FACTOR = 8;
/** `\u0000` for one character. */
const ESCAPE_BYTES = 6;
/** Upper bound of the punctuation, type tag and indentation around a value or a row. */
const FRAMING_BYTES = 40;
/** An event up to this size is encoded only once. */
const SHORT_EVENT_BYTES = 256 * 1024;

export type ResultTable = Pick<Partial<StatementResult>, 'columns' | 'rows'>;

type Table = { readonly [K in keyof ResultTable]-?: NonNullable<ResultTable[K]> };

export interface ResultEncoding {
  readonly repeatsNames: boolean;
  /** The most bytes for one byte of a value. Default: those of an escape. */
  readonly growth?: number | undefined;
  /** The JSON of the result's columns and rows. */
  encode(result: Table): JsonText;
}

/** The first result that does not fit, and why. */
export interface Excess {
  readonly at: number;
  readonly error: QuorliteError;
}

/**
 * The size limits of one response. The token's `bytes` applies to all calls of `measure` together, and the node's limit to
 * each. Results without columns are free, so that a write that returns nothing is never refused.
 */
export class ResponseBudget {
  readonly #call: Call<unknown>;
  readonly #tokenBytes: number;
  #used = 0;

  constructor(call: Call<unknown>) {
    this.#call = call;
    this.#tokenBytes = call.caller.holder.grant.limits?.bytes ?? Infinity;
  }

  /** False if the results certainly fit, and need not be measured. */
  mayExceed(results: readonly (object | null)[], encoding: ResultEncoding): boolean {
    let bound = 0;
    for (const result of results) if (hasColumns(result)) bound += upperBound(result, encoding);
    if (this.#tokenBytes !== Infinity) return bound > 0;
    return bound > JSON_FACTOR * this.#call.api.limits.maxReadBytes;
  }

  /** Null if all results fit. `outcome` is that of the statements, which have already run. */
  async measure(
    results: readonly (object | null)[],
    { encode, repeatsNames }: ResultEncoding,
    outcome: Outcome,
  ): Promise<Excess | null> {
    const slice = new TimeSlice(this.#call.api);
    const nodeBytes = this.#nodeBytes(outcome);
    const limit = Math.min(nodeBytes, this.#tokenBytes - this.#used);
    let bytes = 0;
    for (const [at, result] of results.entries()) {
      if (!hasColumns(result)) continue;
      const table = { columns: result.columns, rows: result.rows ?? [] };
      const isHopeless = repeatsNames && bytes + keyBytes(table.columns, table.rows.length) > limit;
      const size = isHopeless
        ? Infinity
        : await runInSlices(sizeOf(encode(table), limit - bytes), slice);
      if (bytes + size > limit) return { at, error: this.#tooLarge(limit, nodeBytes, outcome) };
      bytes += size;
      this.#used += size;
    }
    return null;
  }

  /** The JSON of one event of a stream, in pieces if it is long. `minBytes` is a lower bound of its size. Throws `RESULT_TOO_LARGE`. */
  async event(encode: () => Iterable<string>, minBytes: number = 0): Promise<JsonText> {
    const nodeBytes = this.#nodeBytes('not-applied');
    const limit = Math.min(nodeBytes, this.#tokenBytes);
    if (minBytes > limit) throw this.#tooLarge(limit, nodeBytes, 'not-applied');
    const pieces: string[] = [];
    const size = await runInSlices(sizeOf(encode(), limit, pieces), new TimeSlice(this.#call.api));
    if (size > limit) throw this.#tooLarge(limit, nodeBytes, 'not-applied');
    return size <= SHORT_EVENT_BYTES ? pieces.join('') : encode();
  }

  /** The values that a write returns are bounded by `resultBytes`, which may be the higher limit. */
  #nodeBytes(outcome: Outcome): number {
    const { limits, service } = this.#call.api;
    const written = outcome === 'not-applied' ? 0 : service.settings()['resultBytes']!;
    return JSON_FACTOR * Math.max(limits.maxReadBytes, written);
  }

  #tooLarge(limit: number, nodeBytes: number, outcome: Outcome): QuorliteError {
    const [exceeded, raise] =
      limit < nodeBytes
        ? [`this token's limit of ${this.#tokenBytes}`, 'use a token with a higher bytes limit']
        : [`the node's limit of ${nodeBytes}`, 'raise limits.maxReadBytes on the node'];
    return new QuorliteError('RESULT_TOO_LARGE', `as JSON, the result exceeds ${exceeded} bytes`, {
      outcome,
      hint: `select fewer rows or columns, shorten column names with AS, or ${raise}`,
    });
  }
}

export function hasColumns(result: object | null): result is ResultTable & Pick<Table, 'columns'> {
  return (result as ResultTable | null)?.columns !== undefined;
}

/** A lower bound of `rows` objects, which saves measuring a result that its keys alone make too large. */
export function keyBytes(columns: Table['columns'], rows: number): number {
  let bytes = 0;
  for (const name of new Set(columns.map(({ name }) => name))) bytes += name.length;
  return bytes * rows;
}

function upperBound(
  { columns = [], rows = [] }: ResultTable,
  { repeatsNames, growth = ESCAPE_BYTES }: ResultEncoding,
): number {
  let names = 0;
  let types = 0;
  for (const { name, decltype } of columns) {
    names += ESCAPE_BYTES * name.length;
    types += ESCAPE_BYTES * (decltype?.length ?? 0);
  }
  let values = 0;
  for (const row of rows) values += rowBytes(row);
  const framing = FRAMING_BYTES * (columns.length + 1);
  const perRow = framing + (repeatsNames ? names : 0);
  return names + types + 2 * framing + rows.length * perRow + growth * values;
}

/** The size in UTF-8, or any size above `limit`. `kept` receives the pieces of a short text. */
function* sizeOf(text: JsonText, limit: number, kept?: string[]): Steps<number> {
  if (typeof text === 'string') return utf8Length(text);
  let bytes = 0;
  for (const piece of text) {
    bytes += utf8Length(piece);
    if (bytes > limit) break;
    if (bytes <= SHORT_EVENT_BYTES) kept?.push(piece);
    yield;
  }
  return bytes;
}
