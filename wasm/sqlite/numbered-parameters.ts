/**
 * Rewrites many named parameters as numbered ones. SQLite looks up each name linearly, so thousands
 * of names take a tenth of a second, while ascending numbers cost nothing.
 */
import { tokensAt } from './sql-text.ts';
import type { Rewritten } from './statement.ts';

const COLON = 0x3a;
const OPENING = 0x28;

/**
 * Every token keeps its offset. Returns null if SQLite would tokenize a name differently, or if a number would be longer than its
 * name.
 */
export function numberNames(given: string): Rewritten | null {
  const numbers = new Map<string, number>();
  const parts: string[] = [];
  let copied = 0;
  for (const tokens = tokensAt(given, 0); tokens.token !== ''; tokens.next()) {
    if (tokens.kind !== 'parameter') continue;
    const { token: name, at } = tokens;
    const following = given.charCodeAt(at + name.length);
    if (name[0] === '?' || following === COLON || following === OPENING) return null;
    const number = numbers.get(name) ?? numbers.size + 1;
    numbers.set(name, number);
    const text = `?${number}`;
    if (text.length > name.length) return null;
    parts.push(given.slice(copied, at), text.padEnd(name.length));
    copied = at + name.length;
  }
  parts.push(given.slice(copied));
  return { sql: parts.join(''), given, from: 0, names: [...numbers.keys()] };
}
