/** Validators for configuration values. */
import { didYouMean } from '../util/did-you-mean.ts';
import { withoutUrlSecrets } from '../util/redact-url.ts';
import { parseHostPort, parseNodeUrl } from './address.ts';
import { unitsHint } from './units.ts';

/** Returns the predicate of an error message (`must be …`), or null if the value is valid. */
export type Check = (value: unknown) => string | null;

export function checkText(value: unknown): string | null {
  return typeof value === 'string' && value !== ''
    ? null
    : `must be a non-empty string, not ${show(value)}`;
}

export function oneOf(words: readonly string[]): Check {
  return (value) => {
    if (typeof value === 'string' && words.includes(value)) return null;
    const near = typeof value === 'string' ? didYouMean(value, words) : '';
    return `must be one of ${words.join(', ')}, not ${show(value)}${near}`;
  };
}

export function checkBoolean(value: unknown): string | null {
  return typeof value === 'boolean' ? null : `must be true or false, not ${show(value)}`;
}

export function integerWithin(min: number, max: number, unit: string = ''): Check {
  const range = `${min} to ${max}${unit && ` (${unit})`}`;
  return (value) =>
    Number.isInteger(value) && (value as number) >= min && (value as number) <= max
      ? null
      : `must be a whole number from ${range}, not ${show(value)}${unitsHint(value, unit)}`;
}

/** Accepts a list without duplicates. */
export function listOf(item: Check): Check {
  return (value) => {
    if (!Array.isArray(value)) return `must be a list, not ${show(value)}`;
    if (new Set(value).size !== value.length)
      return `contains a duplicate: ${withoutUrlSecrets(value.join(', '))}`;
    for (const entry of value as unknown[]) {
      const problem = item(entry);
      if (problem !== null) return problem;
    }
    return null;
  };
}

export function recordOf(items: { readonly [name: string]: Check }): Check {
  return (value) => {
    if (!isRecord(value)) return `must be NAME=NUMBER,… or a table, not ${show(value)}`;
    for (const [name, entry] of Object.entries(value)) {
      const item = Object.hasOwn(items, name) ? items[name] : undefined;
      if (item === undefined)
        return `has no option "${name}"${didYouMean(name, Object.keys(items))}`;
      const problem = item(entry);
      if (problem !== null) return `.${name} ${problem}`;
    }
    return null;
  };
}

/** Accepts unique URLs by node id. */
export function checkNodes(value: unknown): string | null {
  if (!isRecord(value))
    return `must be 1=URL,2=URL,… with unique node IDs, not ${show(value)}; in code, pass { 1: URL, 2: URL }`;
  const seen = new Map<string, string>();
  for (const [id, url] of Object.entries(value)) {
    if (!/^[1-9]\d{0,8}$/.test(id)) return `must have node IDs of 1 or more, not ${show(id)}`;
    if (typeof url !== 'string') return `.${id} must be a URL, not ${show(url)}`;
    const parsed = parseNodeUrl(url);
    if ('problem' in parsed) return `.${id}: ${parsed.problem}`;
    const other = seen.get(parsed.url);
    if (other !== undefined) return `gives nodes ${other} and ${id} the same URL ${parsed.url}`;
    seen.set(parsed.url, id);
  }
  return seen.size === 0 ? 'must name at least one node' : null;
}

export function checkAddress(value: unknown): string | null {
  return typeof value === 'string' && parseHostPort(value) !== null
    ? null
    : `must be HOST:PORT such as 127.0.0.1:4001 or 0.0.0.0:4001, not ${show(value)}`;
}

/** Formats a value for an error message, which may end up in a log or a bug report. */
export function show(value: unknown): string {
  return withoutUrlSecrets(quoted(value));
}

function quoted(value: unknown): string {
  // Escape control characters, so that the CR in "os\r" is visible.
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what must be seen
  if (typeof value === 'string' && /[\u0000-\u001f]/.test(value)) return JSON.stringify(value);
  if (typeof value === 'string') return `"${value}"`;
  if (typeof value === 'object' && value !== null) return JSON.stringify(value, hideSecret);
  return String(value);
}

/** In TOML, a secret that is written below a table's heading becomes a member of that table. */
function hideSecret(name: string, value: unknown): unknown {
  return /secret|token|key|password/i.test(name) ? '…' : value;
}

export function isRecord(value: unknown): value is { readonly [name: string]: unknown } {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
