/**
 * Gives SQLite numbers in the place of named parameters where there are very many. SQLite looks up each name among all
 * before it, so that thousands of them take a tenth of a second; numbers in their order cost nothing.
 */
import { tokensAt } from './sql-text.ts';

const COLON = 0x3a;
const OPENING = 0x28;

/** A text with numbers in the place of names, each token where it was. */
export interface NumberedText {
  readonly sql: string;
  readonly given: string;
  /** The name of parameter i + 1. */
  readonly names: readonly string[];
}

/** Null where the text stays as it is, because SQLite reads some of its names in another way, or numbers would be longer. */
export function numberNames(given: string): NumberedText | null {
  const numbers = new Map<string, number>();
  const parts: string[] = [];
  let copied = 0;
  for (const tokens = tokensAt(given, 0); tokens.token !== ''; tokens.next()) {
    if (tokens.kind !== 'parameter') continue;
    const { token: name, at } = tokens;
    const behind = given.charCodeAt(at + name.length);
    if (name[0] === '?' || behind === COLON || behind === OPENING) return null;
    const number = numbers.get(name) ?? numbers.size + 1;
    numbers.set(name, number);
    const text = `?${number}`;
    if (text.length > name.length) return null;
    parts.push(given.slice(copied, at), text.padEnd(name.length));
    copied = at + name.length;
  }
  parts.push(given.slice(copied));
  return { sql: parts.join(''), given, names: [...numbers.keys()] };
}
