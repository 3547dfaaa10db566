/** The time zone of this process or browser. */

/** The seconds by which it is ahead of UTC at a Unix time. `getTimezoneOffset` may drop a part of a minute. */
export function localOffset(seconds: number): number {
  const date = new Date(seconds * 1000);
  const day = Date.UTC(date.getFullYear(), date.getMonth(), date.getDate()) / 1000;
  return day + date.getHours() * 3600 + date.getMinutes() * 60 + date.getSeconds() - seconds;
}

/** Winter and summer, in years before and after most changes of a zone's rules. */
const PROBES = ['1970-01-01', '1970-07-01', '2025-01-01', '2025-07-01'];

export function isOutsideUtc(): boolean {
  return PROBES.some((day) => localOffset(Date.parse(day) / 1000) !== 0);
}
