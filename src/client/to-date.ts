/** `toDate`: makes a Date of a time that comes out of SQL. */
import { badRequest } from '../wire/error.ts';

/**
 * Parses a timestamp written by this client, CURRENT_TIMESTAMP or SQLite's date functions. A
 * timestamp without a time zone is UTC, whereas `new Date` would read it as local time. Throws
 * `BAD_REQUEST` for other strings.
 *
 * @example
 * toDate('2026-01-02 03:04:05').toISOString(); // '2026-01-02T03:04:05.000Z'
 */
export function toDate(text: string): Date {
  const hasZone = /(?:Z|[+-]\d\d:\d\d|^[^ T]*)$/.test(text);
  const date = new Date(hasZone ? text.replace(' ', 'T') : `${text.replace(' ', 'T')}Z`);
  if (/^[+-]?\d{4,6}-\d\d-\d\d/.test(text) && !Number.isNaN(date.getTime())) return date;
  throw badRequest('toDate() expects a timestamp such as 2026-01-02 03:04:05');
}
