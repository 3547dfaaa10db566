/** Parses transaction control statements: BEGIN, COMMIT, END, ROLLBACK, SAVEPOINT and RELEASE. */
import { Tokens, unquoted } from '../../sql/tokenizer.ts';
import type { TransactionMode } from '../../wire/transaction-steps.ts';
import { endOfToken, skipBlank } from '../database/sql-text.ts';

/** Savepoint names are unquoted. A plain BEGIN has no mode. */
export type Control =
  | { readonly verb: 'begin'; readonly mode: TransactionMode | undefined }
  | { readonly verb: 'commit' | 'rollback' }
  | { readonly verb: 'savepoint' | 'release' | 'rollbackTo'; readonly name: string };

const VERB = /(?:begin|commit|end|rollback|savepoint|release)\b/iy;
const KEYWORD =
  /^(?:begin|commit|end|rollback|savepoint|release|transaction|to|deferred|immediate|exclusive|readonly)$/i;
const NAME = /^(?:[a-z_\u0080-\uffff]|(["'`]).*\1$|\[.*\]$)/is;
/** The longest is ROLLBACK TRANSACTION name TO SAVEPOINT name. */
const TOKENS_MAX = 6;

/** Patterns over keywords, with `n` for a name. READONLY comes from libSQL. */
const GRAMMAR: readonly (readonly [Control['verb'], RegExp])[] = [
  ['begin', /^BEGIN( DEFERRED| IMMEDIATE| EXCLUSIVE| READONLY)?( TRANSACTION( \w+)?)?$/],
  ['commit', /^(COMMIT|END)( TRANSACTION( n)?)?$/],
  ['rollback', /^ROLLBACK( TRANSACTION( n)?)?$/],
  ['rollbackTo', /^ROLLBACK( TRANSACTION( n)?)? TO( SAVEPOINT)? \w+$/],
  ['savepoint', /^SAVEPOINT \w+$/],
  ['release', /^RELEASE( SAVEPOINT)? \w+$/],
];

/** Parses the statement at `from`. Null for any other or a malformed statement. */
export function controlOf(sql: string, from: number = 0): Control | null {
  if (isBeginConcurrent(sql, from)) return { verb: 'begin', mode: 'concurrent' };
  return loggedControlOf(sql, from);
}

function isBeginConcurrent(sql: string, from: number): boolean {
  const tokens = new Tokens(sql, skipBlank(sql, from, true));
  if (!tokens.take('BEGIN', 'CONCURRENT')) return false;
  tokens.take('TRANSACTION');
  return tokens.token === '' || tokens.token === ';';
}

/** The same for a statement in a transcript. Its grammar affects results, so it must not change. */
export function loggedControlOf(sql: string, from: number = 0): Control | null {
  const start = skipBlank(sql, from, true);
  VERB.lastIndex = start;
  if (!VERB.test(sql)) return null;
  const tokens = tokensAt(sql, start);
  const form = tokens.map(kindOf).join(' ');
  const verb = GRAMMAR.find(([, rule]) => rule.test(form))?.[0];
  if (verb === undefined) return null;
  if (verb === 'commit' || verb === 'rollback') return { verb };
  if (verb !== 'begin') return { verb, name: unquoted(tokens.at(-1)!) };
  if (form.includes('READONLY')) return { verb, mode: 'readonly' };
  if (/IMMEDIATE|EXCLUSIVE/.test(form)) return { verb, mode: 'immediate' };
  return { verb, mode: form.includes('DEFERRED') ? 'deferred' : undefined };
}

function tokensAt(sql: string, start: number): string[] {
  const tokens: string[] = [];
  for (let at = start; at < sql.length && sql[at] !== ';' && tokens.length <= TOKENS_MAX;) {
    const end = endOfToken(sql, at);
    tokens.push(sql.slice(at, end));
    at = skipBlank(sql, end);
  }
  return tokens;
}

function kindOf(token: string): string {
  if (KEYWORD.test(token)) return token.toUpperCase();
  return NAME.test(token) ? 'n' : '?';
}
