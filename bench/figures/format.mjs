/** Formats figures. A value that is not a number throws, so that no page shows a gap as a result. */

export function number(value, digits = 3) {
  if (!Number.isFinite(value)) throw new Error(`a figure is ${value}`);
  return value.toLocaleString('en', { maximumSignificantDigits: digits });
}

export function ratio(value) {
  const text = number(value, 2);
  return value < 10 ? value.toPrecision(2) : text;
}

export function duration(ms) {
  if (ms < 0.1) return `${number(1000 * ms, 2)} µs`;
  return ms < 1000 ? `${number(ms, 2)} ms` : `${number(ms / 1000, 2)} s`;
}

export function count(value, noun) {
  return `${number(value, 15)} ${noun}${value === 1 ? '' : 's'}`;
}

export function table(columns, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`;
  return [line(columns), `|---|${'--:|'.repeat(columns.length - 1)}`, ...rows.map(line)].join('\n');
}
