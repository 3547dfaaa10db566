/** What a statement is to a stream: a read, a write, or something that changes the state of the connection that it stands for. */
import { type Control, controlOf } from '../../../state-machine/interactive/control.ts';
import { pragmaAt, switchOf } from '../../../state-machine/pragmas.ts';
import { endOfStatement } from '../../../wire/sql-statements.ts';
import { firstTokens, skipBlank, tokensOf } from '../../../wire/sql-tokenizer.ts';

/** `schema` is a write that may take long. Of `other`, a PRAGMA or a mistake, SQLite decides whether it writes. */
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

/** What clients put around every batch. */
const AROUND: ReadonlyMap<string, Kind> = new Map(
  ['BEGIN IMMEDIATE', 'BEGIN DEFERRED', 'BEGIN TRANSACTION READONLY', 'COMMIT', 'ROLLBACK'].map(
    (sql) => [sql, controlOf(sql)!],
  ),
);

/** Never throws: what is wrong with a statement is left to SQLite. */
export function kindOf(sql: string): Kind {
  if (READS.test(sql)) return READ;
  if (WRITES.test(sql)) return WRITE;
  const around = AROUND.get(sql);
  if (around !== undefined) return around;
  const words = firstTokens(sql, 0, 9);
  const first = words[0] === 'WITH' ? verbOf(sql) : (words[0] ?? '');
  if (READS.test(first)) return READ;
  if (WRITES.test(first)) return WRITE;
  if (first === 'ALTER' && altersColumn(words)) return { verb: 'alterColumn' };
  if (CHANGES_SCHEMA.test(first)) return SCHEMA;
  if (!isAlone(sql)) return OTHER;
  const pragma = pragmaAt(sql);
  return pragma?.name === 'foreign_keys'
    ? { verb: 'foreignKeys', on: switchOf(pragma) }
    : (controlOf(sql) ?? OTHER);
}

/** The word behind the common table expressions. */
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

function isAlone(sql: string): boolean {
  return skipBlank(sql, endOfStatement(sql, 0), true) === sql.length;
}

/** Whether it begins or ends a transaction or a savepoint. */
export function isControl(kind: Kind): boolean {
  return 'mode' in kind || 'name' in kind || kind.verb === 'commit' || kind.verb === 'rollback';
}

/** Whether it is `PRAGMA foreign_keys = OFF`. */
export function switchesKeysOff(kind: Kind): boolean {
  return kind.verb === 'foreignKeys' && kind.on === false;
}
