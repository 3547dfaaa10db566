/** Formats numbers, sizes, durations and times. */

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** `1,234,567`. */
export function count(value: number): string {
  return Math.round(value)
    .toString()
    .replace(/\B(?=(\d{3})+(?!\d))/g, ',');
}

/** `1.5 MiB`, with at most three digits. */
export function bytes(value: number): string {
  let unit = 0;
  let amount = value;
  while (Math.abs(amount) >= 1000 && unit < UNITS.length - 1) {
    amount /= 1024;
    unit++;
  }
  return `${digits(amount)} ${UNITS[unit]}`;
}

/** `12 ms`, `1.5 s`, `3 min`. */
export function duration(ms: number): string {
  if (ms < 1000) return `${digits(ms)} ms`;
  if (ms < 60_000) return `${digits(ms / 1000)} s`;
  return ms < 3_600_000 ? `${digits(ms / 60_000)} min` : `${digits(ms / 3_600_000)} h`;
}

/** One decimal below 10, and none from 10 up. */
export function digits(value: number): string {
  if (value !== 0 && Math.abs(value) < 0.1) return value < 0 ? '-<0.1' : '<0.1';
  const text = Math.abs(value) >= 10 ? value.toFixed(0) : value.toFixed(1);
  return text.replace(/\.0$/, '');
}

/** `1 row`, `2 rows`. */
export function plural(amount: number, one: string, many: string = `${one}s`): string {
  return `${count(amount)} ${amount === 1 ? one : many}`;
}

/** Local time, with milliseconds. */
export function timeOfDay(wallMs: number): string {
  const date = new Date(wallMs);
  const parts = [date.getHours(), date.getMinutes(), date.getSeconds()];
  const clock = parts.map((part) => String(part).padStart(2, '0')).join(':');
  return `${clock}.${String(date.getMilliseconds()).padStart(3, '0')}`;
}
