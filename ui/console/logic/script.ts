/** Divides a script of the SQL view into the calls that run it. */
import { callsCounter } from '../../../src/client/connection/state.ts';
import { mayRead } from '../../../src/sql/may-read.ts';
import { RebuildFinder, tableChangeAt } from '../../../src/sql/rebuilds.ts';
import { firstTokens } from '../../../src/sql/tokenizer.ts';
import { controlOf } from '../../../src/state-machine/interactive/control.ts';

/**
 * `single` is one statement, and `atomic` is one call to `/v1/txn`. `interactive` includes its
 * BEGIN and its COMMIT or ROLLBACK, and runs statement by statement.
 */
export interface ScriptPart {
  readonly mode: 'single' | 'atomic' | 'interactive';
  readonly statements: readonly string[];
}

const SUSPENDS_KEYS =
  /^PRAGMA (FOREIGN_KEYS [=(] (OFF|0|FALSE|NO)|DEFER_FOREIGN_KEYS [=(] (ON|1|TRUE|YES))$/;

export function hasTransactionControl(statements: readonly string[]): boolean {
  return statements.some((sql) => controlOf(sql) !== null);
}

/**
 * `together` runs a script without BEGIN as one transaction. Returns the error if BEGIN and COMMIT
 * do not pair up.
 */
export function partsOf(
  statements: readonly string[],
  together: boolean,
): ScriptPart[] | { readonly sql: string; readonly error: string } {
  const parts: ScriptPart[] = [];
  let begin: number | null = null;
  let done = 0;
  for (const [i, sql] of statements.entries()) {
    const verb = controlOf(sql)?.verb;
    if (verb === 'begin') {
      if (begin !== null) return { sql, error: 'BEGIN is inside another transaction' };
      parts.push(...looseParts(statements.slice(done, i), false));
      begin = i;
    } else if (verb !== undefined && begin === null) {
      return { sql, error: 'this statement needs a BEGIN earlier in the same script' };
    } else if (verb === 'commit' || verb === 'rollback') {
      parts.push(blockPart(statements.slice(begin!, i + 1)));
      begin = null;
      done = i + 1;
    }
  }
  if (begin !== null) {
    return { sql: statements[begin]!, error: 'BEGIN has no COMMIT or ROLLBACK in this script' };
  }
  parts.push(...looseParts(statements.slice(done), together && done === 0));
  // What ties statements together may cross a BEGIN, like the first PRAGMA of a dump.
  const plain = statements.filter((sql) => controlOf(sql) === null);
  const canMerge = parts.length > 1 && parts.every(({ mode }) => mode !== 'interactive');
  return canMerge && needsTransaction(plain) ? [{ mode: 'atomic', statements: plain }] : parts;
}

function looseParts(statements: readonly string[], together: boolean): ScriptPart[] {
  return statements.length > 1 && (together || needsTransaction(statements))
    ? [{ mode: 'atomic', statements }]
    : statements.map((sql) => ({ mode: 'single', statements: [sql] }));
}

/** One call cannot roll back, and it needs the right to write even if it only reads. */
function blockPart(block: readonly string[]): ScriptPart {
  const inner = block.slice(1, -1);
  const first = controlOf(block[0]!);
  const isOneCall =
    first?.verb === 'begin' &&
    first.mode !== 'readonly' &&
    controlOf(block.at(-1)!)?.verb === 'commit' &&
    !hasTransactionControl(inner) &&
    !inner.every((sql) => mayRead(sql));
  return isOneCall
    ? { mode: 'atomic', statements: inner }
    : { mode: 'interactive', statements: block };
}

/**
 * True if the script rebuilds a table, suspends foreign keys, or reads a counter such as
 * `last_insert_rowid()` after a write. Separate calls would lose rows, fail or store 0.
 */
export function needsTransaction(statements: readonly string[]): boolean {
  const rebuilds = new RebuildFinder();
  let hasWritten = false;
  for (const [position, sql] of statements.entries()) {
    if (rebuilds.add(position, tableChangeAt(sql)).length > 0) return true;
    if (hasWritten && callsCounter(sql)) return true;
    if (SUSPENDS_KEYS.test(firstTokens(sql, 0, 4).join(' '))) return true;
    hasWritten ||= !mayRead(sql);
  }
  return false;
}
