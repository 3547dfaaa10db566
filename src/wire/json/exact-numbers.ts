/**
 * Preserves large integers and numbers such as `5.0` in requests. `JSON.parse` rounds integers
 * beyond 2^53 and reads `5.0` as 5, and not every runtime gives a reviver the source text. A body
 * with such numbers is therefore parsed a second time here.
 */
import { badRequest } from '../../util/error.ts';
import { INT64_MAX, INT64_MIN, type Real } from '../value.ts';
import { parseWithNumbers } from './source-numbers.ts';

/** A whole number written with a point or an exponent. Only the parser creates instances. */
export class WholeReal implements Real {
  readonly $real: number;

  constructor(value: number) {
    this.$real = value;
  }
}

const INT64_CHARS = 20;

/**
 * Parses valid JSON. Safe integers and fractions become numbers, other 64-bit integers bigints, and
 * whole numbers with a point or an exponent `WholeReal`. Throws `BAD_REQUEST` for an integer that
 * no SQL value equals.
 *
 * @example
 * readExactly('[5, 5.0, 1234567890123456789]'); // [5, WholeReal 5, 1234567890123456789n]
 */
export function readExactly(text: string): unknown {
  return parseWithNumbers(text, exactNumber);
}

function exactNumber(source: string): number | bigint | WholeReal {
  const value = Number(source);
  const isSafe = Number.isSafeInteger(value) && !Object.is(value, -0);
  if (/[.eE]/.test(source)) return isSafe ? new WholeReal(value) : value;
  if (isSafe || value === 0) return value;
  if (source.length <= INT64_CHARS) {
    const integer = BigInt(source);
    if (integer >= INT64_MIN && integer <= INT64_MAX) return integer;
  }
  // JavaScript writes REALs up to 1e21 without an exponent.
  if (String(value) === source) return value;
  const shown = source.length > 40 ? `${source.slice(0, 40)}…` : source;
  throw badRequest(
    `the integer ${shown} exceeds 64 bits`,
    'write it with an exponent, such as 1e30, for the nearest REAL',
  );
}
