/**
 * Normalizes and hashes migration files. Two files are the same migration if their statements are
 * equal, because editors, formatters and version control change line endings, indentation, blank
 * lines and comments.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Sliced, TimeSlicer } from '../time-slicing.ts';
import { endOfToken, skipBlank } from './sql-text.ts';

/** Characters or bytes processed between two clock checks. */
const PIECE = 256 * 1024;

/** Tokens processed between two clock checks. */
const PIECE_TOKENS = 4096;

/** White space next to these characters is insignificant. */
const SEPARATORS = '(),;';

/**
 * The normal form that is hashed. White space and comments become one space, or nothing next to a
 * separator. Quoted text is unchanged, except that line endings become line feeds.
 */
export function* statementsText(slicer: TimeSlicer, sql: string): Sliced<string> {
  let text = '';
  let tokens: string[] = [];
  for (let at = skipBlank(sql, 0, true); at < sql.length;) {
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
    if (slicer.due()) yield;
  }
  return text + tokens.join('');
}

function isSeparator(sql: string, at: number): boolean {
  return SEPARATORS.includes(sql[at]!);
}

/**
 * The file as most editors save it: with line feeds, and without trailing or surrounding white
 * space.
 */
function* savedText(slicer: TimeSlicer, sql: string): Sliced<string> {
  let text = '';
  for (let at = 0; at < sql.length;) {
    // Pieces end at a line break, so they can be processed independently.
    const end = sql.indexOf('\n', at + PIECE) + 1 || sql.length;
    const lines = sql.slice(at, end).split(/\r\n|\r|\n/);
    text += lines.map((line) => line.trimEnd()).join('\n');
    at = end;
    if (slicer.due()) yield;
  }
  return text.trim();
}

/** SHA-256 in lower-case hex. */
export function* hashOf(slicer: TimeSlicer, sql: string): Sliced<string> {
  const bytes = new TextEncoder().encode(sql);
  const hash = sha256.create();
  for (let at = 0; at < bytes.length; at += PIECE) {
    hash.update(bytes.subarray(at, at + PIECE));
    if (slicer.due()) yield;
  }
  return bytesToHex(hash.digest());
}

/**
 * Returns the normalized hash of `sql` if it matches the recorded `hash`, otherwise null. Below
 * feature level 2, the raw file was hashed.
 */
export function* hashOfSame(slicer: TimeSlicer, hash: string, sql: string): Sliced<string | null> {
  const own = yield* hashOf(slicer, yield* statementsText(slicer, sql));
  return hash === own || (yield* isHashOfFile(slicer, hash, sql)) ? own : null;
}

/** Tries the raw file with either line ending, with and without a final one. */
function* isHashOfFile(slicer: TimeSlicer, hash: string, sql: string): Sliced<boolean> {
  if (hash === (yield* hashOf(slicer, sql))) return true;
  const text = yield* savedText(slicer, sql);
  for (const lineEnd of ['\n', '\r\n']) {
    const saved = lineEnd === '\n' ? text : text.replaceAll('\n', lineEnd);
    if (hash === (yield* hashOf(slicer, saved))) return true;
    if (hash === (yield* hashOf(slicer, saved + lineEnd))) return true;
  }
  return false;
}

export function isEmptyMigration(sql: string): boolean {
  return skipBlank(sql, 0, true) === sql.length;
}
