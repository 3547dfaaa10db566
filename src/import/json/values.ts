import { decodeBase64 } from '../../wire/base64.ts';
import type { BoundValue } from '../../wire/value.ts';
import { closingQuote } from './objects.ts';

const TAGGED = /^\{\s*"\$(int|real|blob)"\s*:\s*("[^"]*")\s*\}$/;
const NUMBER = /^-?(?:\d+(?:\.\d+)?(?:e[-+]?\d+)?|Infinity)$/i;

/**
 * Converts valid JSON to a SQL value, as the inverse of `quorlite export`. Arrays, objects and
 * integers beyond 64 bits become text, so they lose nothing. Booleans become 1 and 0.
 */
export function sqlValueOf(json: string): BoundValue {
  switch (json[0]) {
    case '"':
      return json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1);
    case 'n':
      return null;
    case 't':
      return 1;
    case 'f':
      return 0;
    case '{':
    case '[':
      return taggedValueOf(json) ?? minified(json);
    default:
      return /[.e]|^-0$/i.test(json) ? { $real: Number(json) } : (integerOf(json) ?? json);
  }
}

/** Null unless the value is a valid `$int`, `$real` or `$blob`. */
function taggedValueOf(json: string): BoundValue {
  const [, tag, quoted] = TAGGED.exec(json) ?? [];
  if (tag === undefined) return null;
  const content = JSON.parse(quoted!) as string;
  if (tag === 'blob') return decodeBase64(content);
  if (tag === 'int') return integerOf(content);
  return NUMBER.test(content) && !Number.isNaN(Number(content)) ? { $real: Number(content) } : null;
}

function integerOf(digits: string): number | bigint | null {
  if (!/^-?\d{1,19}$/.test(digits)) return null;
  if (Number.isSafeInteger(Number(digits))) return Number(digits) || 0;
  const large = BigInt(digits);
  return BigInt.asIntN(64, large) === large ? large : null;
}

/** Removes the whitespace outside strings, as SQLite's `json()` does. */
function minified(json: string): string {
  const parts: string[] = [];
  for (let at = 0; at < json.length; ) {
    const quote = json.indexOf('"', at);
    const open = quote < 0 ? json.length : quote;
    const end = closingQuote(json, open) + 1;
    parts.push(json.slice(at, open).replace(/\s+/g, ''), json.slice(open, end));
    at = end;
  }
  return parts.join('');
}
