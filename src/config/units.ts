/** Parsing and formatting of sizes and durations, such as `8MiB`, `200ms` and `5m`. */

export type AmountKind = 'bytes' | 'ms' | 'plain';

const UNITS: {
  readonly [unit: string]: { readonly kind: 'bytes' | 'ms'; readonly factor: number };
} = {
  b: { kind: 'bytes', factor: 1 },
  kib: { kind: 'bytes', factor: 1024 },
  mib: { kind: 'bytes', factor: 1024 * 1024 },
  gib: { kind: 'bytes', factor: 1024 * 1024 * 1024 },
  ms: { kind: 'ms', factor: 1 },
  s: { kind: 'ms', factor: 1000 },
  m: { kind: 'ms', factor: 60_000 },
  d: { kind: 'ms', factor: 86_400_000 },
  h: { kind: 'ms', factor: 3_600_000 },
};

/**
 * Parses a number, a size (`8MiB`, `64 KiB`) or a duration (`200ms`, `10s`, `5m`, `1h`, `30d`) into
 * bytes or milliseconds. Returns NaN if it is invalid or its unit is not of `kind`.
 */
export function parseAmount(text: string, kind: AmountKind): number {
  const match = /^(\d+(?:_\d+)*(?:\.\d+)?(?:e\d+)?)\s*([a-z]*)$/i.exec(text.trim());
  if (match === null) return Number.NaN;
  const value = Number(match[1]!.replaceAll('_', ''));
  const name = match[2]!.toLowerCase();
  if (name === '') return value;
  const unit = UNITS[name];
  return unit === undefined || unit.kind !== kind ? Number.NaN : value * unit.factor;
}

/** Names the units of `kind`, for the message about a `value` that could not be parsed. Otherwise ''. */
export function unitsHint(value: unknown, kind: string): string {
  if (typeof value !== 'string' || (kind !== 'bytes' && kind !== 'ms')) return '';
  if (!Number.isNaN(parseAmount(value, kind))) return '';
  return `; the units are ${kind === 'bytes' ? 'B, KiB, MiB and GiB' : 'ms, s, m, h and d'}`;
}

/** Formats a size, such as `8 MiB`, `1.5 GiB` or `300 B`. */
export function formatBytes(bytes: number): string {
  const names = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let power = 0;
  let value = bytes;
  while (value >= 1024 && power < names.length - 1) {
    value /= 1024;
    power++;
  }
  return `${Number.isInteger(value) ? value : value.toFixed(1)} ${names[power]!}`;
}
