/**
 * When a changed migration file still counts as the same: when its statements are, however they are laid out. Editors,
 * formatters and version control change line ends, indentation, blank lines and comments.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { hexOf } from '../../wire/hex.ts';
import type { Pace, Sliced } from '../pace.ts';
import { endOfToken, skipBlank } from '../sql-text.ts';

/** Characters or bytes that are worked through between two looks at the clock. */
const PIECE = 256 * 1024;

/** Tokens that are worked through between two looks at the clock. */
const PIECE_TOKENS = 4096;

/** White space beside them means nothing. */
const SEPARATORS = '(),;';

/**
 * The statements as they are hashed: one space stands for white space and comments, none for those beside a separator, and
 * quotes hold what they held, with line feeds as line ends.
 */
export function* statementsText(pace: Pace, sql: string): Sliced<string> {
  let text = '';
  let tokens: string[] = [];
  for (let at = skipBlank(sql, 0, true); at < sql.length; ) {
    const end = endOfToken(sql, at);
    const isEnd = sql[at] === ';';
    const next = skipBlank(sql, end, isEnd);
    // The last statement needs no semicolon.
    if (!isEnd || next < sql.length) tokens.push(sql.slice(at, end).replace(/\r\n?/g, '\n'));
    if (next > end && next < sql.length && !isSeparator(sql, at) && !isSeparator(sql, next)) {
      tokens.push(' ');
    }
    at = next;
    if (tokens.length < PIECE_TOKENS) continue;
    text += tokens.join('');
    tokens = [];
    if (pace.due()) yield;
  }
  return text + tokens.join('');
}

function isSeparator(sql: string, at: number): boolean {
  return SEPARATORS.includes(sql[at]!);
}

/** The lines as most editors save them: with a line feed as their end, nothing before it, and no blanks around the text. */
function* savedText(pace: Pace, sql: string): Sliced<string> {
  let text = '';
  for (let at = 0; at < sql.length; ) {
    // Pieces end behind a line, so that they can be put together again.
    const end = sql.indexOf('\n', at + PIECE) + 1 || sql.length;
    const lines = sql.slice(at, end).split(/\r\n|\r|\n/);
    text += lines.map((line) => line.trimEnd()).join('\n');
    at = end;
    if (pace.due()) yield;
  }
  return text.trim();
}

/** SHA-256 of a text, lower-case hex. */
export function* hashOf(pace: Pace, sql: string): Sliced<string> {
  const bytes = new TextEncoder().encode(sql);
  const hash = sha256.create();
  for (let at = 0; at < bytes.length; at += PIECE) {
    hash.update(bytes.subarray(at, at + PIECE));
    if (pace.due()) yield;
  }
  return hexOf(hash.digest());
}

/**
 * Whether the migration that was remembered with `hash` is this one: the hash of its statements, or null. Below feature level 2
 * the text was hashed as it stood in its file.
 */
export function* hashOfSame(pace: Pace, hash: string, sql: string): Sliced<string | null> {
  const own = yield* hashOf(pace, yield* statementsText(pace, sql));
  return hash === own || (yield* isHashOfFile(pace, hash, sql)) ? own : null;
}

/** As files are saved: with either line end, and one at their end or none. */
function* isHashOfFile(pace: Pace, hash: string, sql: string): Sliced<boolean> {
  if (hash === (yield* hashOf(pace, sql))) return true;
  const text = yield* savedText(pace, sql);
  for (const lineEnd of ['\n', '\r\n']) {
    const saved = lineEnd === '\n' ? text : text.replaceAll('\n', lineEnd);
    if (hash === (yield* hashOf(pace, saved))) return true;
    if (hash === (yield* hashOf(pace, saved + lineEnd))) return true;
  }
  return false;
}

/** Whether a migration holds no statement. */
export function isEmptyMigration(sql: string): boolean {
  return skipBlank(sql, 0, true) === sql.length;
}
