/**
 * Parses JSON with access to the source text of its numbers, faster than a reviver of
 * `JSON.parse`, and also in browsers whose reviver gets none.
 */
import { parse } from 'lossless-json';
import type { Real } from '../value.ts';

/** A string without escaped quotes. A colon follows if it is a field name. */
const STRING = /"[^"]*"(\s*:)?/g;

/**
 * Parses valid JSON as `JSON.parse` does, except that `parseNumber` converts each number.
 *
 * The strings that lossless-json builds take 32 bytes per character, and its short arrays have
 * spare capacity. Either would exceed the memory that a request reserves. So it gets an index in
 * place of each string value, and its arrays are copied.
 */
export function parseWithNumbers(
  text: string,
  parseNumber: (source: string) => number | bigint | Real,
): unknown {
  const strings: string[] = [];
  const indexed = text
    .replaceAll('\\\\', '\\u005c')
    .replaceAll('\\"', '\\u0022')
    .replace(STRING, (token, colon) => {
      if (colon !== undefined) return token;
      strings.push(JSON.parse(token) as string);
      return `"${strings.length - 1}"`;
    });
  const value = parse(indexed, null, { parseNumber, onDuplicateKey: ({ newValue }) => newValue });
  return withStrings(value, strings);
}

/** The library's reviver would skip an object that has a field named `isLosslessNumber`. */
function withStrings(value: unknown, strings: readonly string[]): unknown {
  if (typeof value === 'string') return strings[Number(value)];
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => withStrings(item, strings));
  const fields = value as { [name: string]: unknown };
  for (const name of Object.keys(fields)) fields[name] = withStrings(fields[name], strings);
  return fields;
}
