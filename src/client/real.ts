/** `real()`: binds a whole number as REAL. */
import { badRequest } from '../util/error.ts';
import type { Real } from '../wire/value.ts';

/**
 * Binds a number as REAL even if it has no fraction. JavaScript does not distinguish 5.0 from 5, so
 * both bind as INTEGER, and `5 / 2` is 2 in SQL. Values stored in a column declared REAL do not
 * need this.
 *
 * @example
 * await db.queryOne('SELECT ? / 2 AS half', [real(5)]); // { half: 2.5 }
 */
export function real(value: number): Real {
  if (typeof value === 'number' && !Number.isNaN(value)) return { $real: value };
  throw badRequest('real() expects a number');
}
