/**
 * Refuses a `Date` that an ORM has not converted for its column. The column may store seconds, milliseconds or one of several
 * text formats, and a comparison with any other format matches the wrong rows: SQLite sorts every number before every string.
 */
import { badRequest } from '../../../util/error.ts';

const ADVICE = {
  drizzle:
    "write sql.param(date, column) or sql.param(sql.placeholder('name'), column) for a timestamp column, and otherwise pass the number or string that the column stores",
  kysely:
    'pass the string or number that the column stores, such as date.toISOString() or date.getTime()',
};

/** Throws `BAD_REQUEST`. The advice is in the message, because a `SqliteError` has no hint. */
export function refuseDates(params: readonly unknown[], orm: keyof typeof ADVICE): void {
  for (let i = 0; i < params.length; i++) {
    const value = params[i];
    if (typeof value !== 'object' || !(value instanceof Date)) continue;
    throw badRequest(
      `the statement did not run, because parameter ${i + 1} is a Date and the format of its column is unknown: ${ADVICE[orm]}`,
    );
  }
}
