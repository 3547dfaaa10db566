/** Checks that error codes are compared by value, and that no file has its own backoff or retry loop. */
import { constants } from 'node:os';
import { expect, test } from 'vitest';
import { ERROR_CODES } from '../../../src/util/error.ts';
import { lineAt, listFiles, parseSource, readSource, type Source } from '../../support/source.ts';

const product = listFiles(['src', 'wasm', 'worker', 'browser-demo'], (path) => /\.tsx?$/.test(path))
  .filter((path) => !/\.(test|d)\.tsx?$/.test(path))
  .map(readSource);

/** `CONFLICT` is also a keyword of SQL, and `ENCRYPTION_KEY` a setting. */
const NAMES = [...ERROR_CODES, ...Object.keys(constants.errno)].filter(
  (name) => name !== 'CONFLICT' && name !== 'ENCRYPTION_KEY',
);
const CODE_NAME = new RegExp(`\\b(?:${NAMES.join('|')})\\b|\\b(?:SQLITE|SQL|ERR)_`);
/** In `Source.code`, the inside of a regular expression is blank. */
const REGEXP_LITERAL = /\/ +\//g;
const CODE_VALUE = String.raw`(?:\w[?!]?\.code|\bsqliteCode|\bcodeName|\bcodeOf\(\w+\))`;
const MATCHED_CODE = new RegExp(
  String.raw`\.(?:test|exec)\((?:String\()?[\w.?]*${CODE_VALUE}(?!\w)|${CODE_VALUE}[?!]?\.(?:match|search|replace)\(`,
  'g',
);

const POWER_OF_FAILURES =
  /(?:\b2 \*\*|<<|Math\.pow\(2,) (?!Math\.ceil)[\w.#(+]*(?:attempt|failure|tries|timeouts|count\b)/gi;
const DOUBLED_PAUSE =
  /\b(\w*(?:pause|delay|backoff|wait)\w*) (?:\*= 2|= [^;\n]*(?:\b2 \* [\w.#]*\1\b|\1 \* 2\b))/gi;
const RETRY_LOOP =
  /\b(?:for \(.*;.*|while \(.*)\) \{\s*(?:const .*\s*)*try \{\s*(?:const .*\s*)*return await\b/g;

function placesOf({ path, text }: Source, matches: readonly RegExpExecArray[]): string[] {
  return matches.map(({ index }) => `${path}:${lineAt(text, index)}`);
}

function codePatterns(source: Source): string[] {
  const naming = [...source.code.matchAll(REGEXP_LITERAL)].filter((match) => {
    const literal = source.text.slice(match.index, match.index + match[0].length);
    return CODE_NAME.test(literal.replaceAll('\\b', ' '));
  });
  return placesOf(source, [...naming, ...source.code.matchAll(MATCHED_CODE)]);
}

function ownRetries(source: Source): string[] {
  const patterns = [POWER_OF_FAILURES, DOUBLED_PAUSE, RETRY_LOOP];
  return patterns.flatMap((pattern) => placesOf(source, [...source.code.matchAll(pattern)]));
}

test('no regular expression matches error codes: use a typed list, hasSystemCode or isSqliteCode', () => {
  expect(product.flatMap(codePatterns)).toEqual([]);
});

test('only src/util/retry.ts has a backoff formula or a plain retry loop', () => {
  const others = product.filter(({ path }) => path !== 'src/util/retry.ts');
  expect(others.flatMap(ownRetries)).toEqual([]);
});

test.each([
  'const GONE = /^(NO_QUORUM|TIMEOUT)$/;',
  'const FULL = /\\bENOSPC/;',
  'const DAMAGED = /^SQLITE_(CORRUPT|NOTADB)/;',
  'FINAL.test(error.code)',
  '/^E/.test(codeOf(error))',
  'error.sqliteCode?.match(KIND)',
])('%s is flagged as a pattern for codes', (text) => {
  expect(codePatterns(parseSource('x.ts', text))).not.toEqual([]);
});

test.each([
  'FIRST_MS * 2 ** (attempt - 1)',
  'FIRST_MS * 2 ** this.#failures++',
  'this.#pauseMs = Math.min(2 * this.#pauseMs, MAX_MS);',
  'delay *= 2;',
  'for (;;) {\n try {\n return await call();\n } catch {}\n}',
])('%j is flagged as a retry', (text) => {
  expect(ownRetries(parseSource('x.ts', text))).not.toEqual([]);
});
