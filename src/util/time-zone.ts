/**
 * The time zone of this process or browser, and those of other processes. A time zone is `OWN_ZONE`, an IANA name, or a fixed
 * offset in seconds.
 */

export const OWN_ZONE = 'own';
/** Replaces a client's zone that this runtime does not know. A read that may convert a time then fails. */
export const UNKNOWN_ZONE = '-0';

/** The seconds by which this process is ahead of UTC at a Unix time. `getTimezoneOffset` may drop a part of a minute. */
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

/** This process's time zone, for another process. Undefined in UTC. */
export function portableTimeZone(): string | undefined {
  if (!isOutsideUtc()) return undefined;
  const name: string | undefined = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  // A value of `TZ` such as `JST-9` has no name, and the runtimes treat it as a fixed offset.
  const hasName =
    name !== undefined && isTimeZone(name) && PROBES.every((day) => agrees(name, day));
  return hasName ? name : String(localOffset(0));
}

function agrees(zone: string, day: string): boolean {
  const seconds = Date.parse(day) / 1000;
  return offsetIn(zone, seconds) === localOffset(seconds);
}

export function isTimeZone(zone: string): boolean {
  try {
    offsetIn(zone, 0);
    return true;
  } catch {
    return false;
  }
}

const MAX_FORMATS = 16;
const formats = new Map<string, Intl.DateTimeFormat>();

/** Like `localOffset`, in any time zone. Throws for an unknown one. */
export function offsetIn(zone: string, seconds: number): number {
  if (zone === OWN_ZONE) return localOffset(seconds);
  if (/^-?\d{1,5}$/.test(zone)) return Number(zone);
  let format = formats.get(zone);
  if (format === undefined) {
    format = new Intl.DateTimeFormat('en-US', { timeZone: zone, timeZoneName: 'longOffset' });
    if (formats.size === MAX_FORMATS) formats.clear();
    formats.set(zone, format);
  }
  const found = /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(format.format(seconds * 1000));
  if (found === null) return 0;
  const [, sign, hours, minutes, rest = 0] = found;
  const offset = Number(hours) * 3600 + Number(minutes) * 60 + Number(rest);
  return sign === '-' ? -offset : offset;
}
