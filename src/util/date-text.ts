/**
 * Converts a JavaScript Date to its stored string. The form is chosen when the cluster is
 * bootstrapped, so that stored values remain comparable.
 */

/**
 * `iso` is ISO 8601: `2026-01-02T03:04:05.678Z`. `sqlite` matches SQLite's date functions:
 * `2026-01-02 03:04:05.678`, in UTC and without a zero fraction, so that it sorts correctly with
 * CURRENT_TIMESTAMP.
 */
export type DateForm = 'iso' | 'sqlite';

/**
 * Formats a valid Date. Years after 9999 have a sign, which SQLite's date functions cannot parse.
 */
export function dateText(date: Date, form: DateForm): string {
  const iso = date.toISOString();
  return form === 'iso' ? iso : iso.replace('T', ' ').replace(/(\.000)?Z$/, '');
}

/**
 * Returns null until the replica has applied the first two log entries, which bootstrap the
 * cluster.
 */
export function knownDateForm(
  index: number,
  settings: { readonly [name: string]: number },
): DateForm | null {
  if (index < 2) return null;
  return settings['dateForm'] === 1 ? 'sqlite' : 'iso';
}
