/** Classifies a statement as a read, a write, or a change of connection state. */

import { endOfStatement } from '../../sql/statements.ts';
import { firstTokens, skipBlank, tokensOf } from '../../sql/tokenizer.ts';
import { pragmaAt, switchOf } from '../../state-machine/database/pragmas.ts';
import { type Control, controlOf } from '../../state-machine/interactive/control.ts';

/**
 * `schema` is a write that may be slow. `other` is a PRAGMA or invalid SQL; SQLite decides whether
 * it writes.
 */
export type Kind =
  | { readonly verb: 'read' | 'write' | 'schema' | 'other' | 'alterColumn' }
  | Control
  | { readonly verb: 'foreignKeys'; readonly on: boolean | null };

const READ: Kind = { verb: 'read' };
const WRITE: Kind = { verb: 'write' };
const SCHEMA: Kind = { verb: 'schema' };
const OTHER: Kind = { verb: 'other' };

const READS = /^(?:select|values|explain)\b/i;
const WRITES = /^(?:insert|update|delete|replace)\b/i;
const CHANGES_SCHEMA = /^(?:CREATE|DROP|ALTER|VACUUM|ANALYZE|REINDEX)$/;

/** Fast path for the statements that clients put around every batch. */
const COMMON_CONTROLS: ReadonlyMap<string, Kind> = new Map(
  ['BEGIN IMMEDIATE', 'BEGIN DEFERRED', 'BEGIN TRANSACTION READONLY', 'COMMIT', 'ROLLBACK'].map(
    (sql) => [sql, controlOf(sql)!],
  ),
);

/** Never throws. SQLite reports invalid statements. */
export function kindOf(sql: string): Kind {
  if (READS.test(sql)) return READ;
  if (WRITES.test(sql)) return WRITE;
  const control = COMMON_CONTROLS.get(sql);
  if (control !== undefined) return control;
  const words = firstTokens(sql, 0, 9);
  const first = words[0] === 'WITH' ? verbOf(sql) : (words[0] ?? '');
  if (READS.test(first)) return READ;
  if (WRITES.test(first)) return WRITE;
  if (first === 'ALTER' && altersColumn(words)) return { verb: 'alterColumn' };
  if (CHANGES_SCHEMA.test(first)) return SCHEMA;
  if (!isSingleStatement(sql)) return OTHER;
  const pragma = pragmaAt(sql);
  return pragma?.name === 'foreign_keys'
    ? { verb: 'foreignKeys', on: switchOf(pragma) }
    : (controlOf(sql) ?? OTHER);
}

/** The first keyword after the common table expressions. */
function verbOf(sql: string): string {
  let before = '';
  for (const { word, depth } of tokensOf(sql)) {
    if (depth > 0) continue;
    if (before === ')' && word !== ',' && word !== 'AS') return word;
    before = word;
  }
  return '';
}

function altersColumn(words: readonly string[]): boolean {
  const [alter, column, , to] = words.slice(words[3] === '.' ? 5 : 3);
  return alter === 'ALTER' && column === 'COLUMN' && to === 'TO';
}

function isSingleStatement(sql: string): boolean {
  return skipBlank(sql, endOfStatement(sql, 0), true) === sql.length;
}

export function isControl(kind: Kind): boolean {
  return 'mode' in kind || 'name' in kind || kind.verb === 'commit' || kind.verb === 'rollback';
}

export function switchesKeysOff(kind: Kind): boolean {
  return kind.verb === 'foreignKeys' && kind.on === false;
}
