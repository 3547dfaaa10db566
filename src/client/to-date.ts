/** `toDate`: parses the time values that SQLite's date functions read. */
import { badRequest } from '../util/error.ts';

/** Years with a sign and six digits are not SQLite's, but a stored `Date` can have them. */
const DATE = /^(-?\d{4}|[+-]\d{6})-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])[\sT]*/i;
const TIME = /^([01]\d|2[0-4]):([0-5]\d)(?::([0-5]\d)(\.\d+)?)?\s*/;
const ZONE = /^(?:Z|([+-])([01]\d|2[0-3]):([0-5]\d))?\s*$/i;
const NUMBER = /^\s*\+?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?\s*$/i;

const DAY_MS = 86_400_000;
/** Julian days of 1970-01-01, and of the years 0000 to 9999, for which SQLite's date functions are defined. */
const EPOCH_DAY = 2_440_587.5;
const FIRST_DAY = 1_721_059.5;
const END_DAY = 5_373_484.5;

/**
 * Parses a time as SQLite's date functions do: a date, a time of day (on 2000-01-01) or both, with an optional time
 * zone, or a Julian day number. A time without a zone is UTC, whereas `new Date` would read it as local time. Throws
 * `BAD_REQUEST` for other values, including Unix timestamps and `'now'`.
 *
 * @example
 * toDate('2026-01-02 03:04:05').toISOString(); // '2026-01-02T03:04:05.000Z'
 */
export function toDate(value: string | number): Date {
  const text = `${value}`;
  const date = new Date(NUMBER.test(text) ? fromJulianDay(Number(text)) : fromText(text));
  if (!Number.isNaN(date.getTime())) return date;
  throw badRequest('toDate() expects a timestamp such as 2026-01-02 03:04:05');
}

/** Milliseconds since 1970, or NaN. */
function fromJulianDay(day: number): number {
  if (day < FIRST_DAY || day >= END_DAY) return Number.NaN;
  return Math.round(day * DAY_MS) - EPOCH_DAY * DAY_MS;
}

/** Milliseconds since 1970, or NaN. As in SQLite, February 31 and 24:00 overflow. */
function fromText(text: string): number {
  const [date = '', year = 2000, month = 1, day = 1] = DATE.exec(text) ?? [];
  const [time = '', hour = 0, minute = 0, second = 0, fraction = 0] =
    TIME.exec(text.slice(date.length)) ?? [];
  const zone = ZONE.exec(text.slice(date.length + time.length));
  if (zone === null || date + time === '') return Number.NaN;
  if (+hour === 24 && +minute + +second + +fraction > 0) return Number.NaN;
  const [, sign, zoneHours = 0, zoneMinutes = 0] = zone;
  const offset = (sign === '-' ? -1 : 1) * (+zoneHours * 60 + +zoneMinutes);
  const midnight = new Date(0).setUTCFullYear(+year, +month - 1, +day);
  const ms = Math.round((+second + Math.min(+fraction, 0.999)) * 1000);
  return midnight + (+hour * 60 + +minute - offset) * 60_000 + ms;
}
