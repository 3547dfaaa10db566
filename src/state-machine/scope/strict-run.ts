/**
 * Runs a write whose conflict clause can evade a trigger, and refuses it if it does.
 *
 * Its strict form runs instead. That fails at each conflict whose resolution could evade a trigger, and otherwise does exactly
 * the same. After such a failure the write runs as it was sent. If it then changes nothing or violates a constraint too, it
 * has evaded nothing.
 */
import { SqlError, type Statement, type Writer } from '../../../wasm/engine.ts';
import { foldCase } from '../../sql/names.ts';
import { QuorliteError } from '../../util/error.ts';
import type { Capture } from '../capture/capture.ts';
import { CONSTRAINT_KINDS } from './compiled-steps.ts';
import type { Evasion } from './conflict-clauses.ts';
import { TRAP_MESSAGE } from './strict-form.ts';

/** The fields of `CommandContext` that a strict run uses. */
interface Context {
  readonly writer: Writer;
  readonly capture: Capture | undefined;
  mustUndo: boolean;
}

/** Virtual tables report no extended code. */
const SQLITE_CONSTRAINT = 19;
const SQLITE_ERROR = 1;
const SQLITE_CORRUPT = 11;

/** `run` binds a statement and runs it. The statement that the caller has prepared may be finalized meanwhile. */
export function runStrictly<T>(
  context: Context,
  evasion: Evasion,
  run: (statement: Statement, isRepeat: boolean) => T,
): T {
  const { writer, capture } = context;
  const counters = writer.counters();
  const captured = capture?.count ?? 0;
  try {
    return run(writer.prepare(evasion.strictSql)!, false);
  } catch (error) {
    if (!isConflict(error) || writer.autocommit()) throw error;
  }
  if (evasion.failsAtomically) {
    capture?.undo(captured);
    writer.setCounters(...counters);
    const before = writer.totalChanges();
    try {
      const result = run(writer.prepare(evasion.sql)!, true);
      if (writer.totalChanges() === before) return result;
    } catch (error) {
      if (!mayLeaveRows(error) || writer.autocommit()) throw error;
    }
  }
  context.mustUndo = true;
  throw refusalOf(evasion);
}

/** Throws `FORBIDDEN` if OR FAIL may have stopped in the middle of a trigger. Only a drop-in driver keeps its changes. */
export function refusePartialTrigger(evasion: Evasion, failure: SqlError): void {
  if (evasion.clause !== 'FAIL' || !isConflict(failure)) return;
  const name = failure.message.replace(/^[A-Z ]+ constraint failed: /, '');
  if (!evasion.ownConstraints.has(foldCase(name))) throw refusalOf(evasion);
}

function isConflict(error: unknown): boolean {
  if (!(error instanceof SqlError) || error.kind !== 'sql') return false;
  const { code, message } = error;
  if (code === SQLITE_ERROR) return message === TRAP_MESSAGE;
  return code === SQLITE_CONSTRAINT || CONSTRAINT_KINDS.has(code);
}

/** Whether a transaction can continue after this error with some of the statement's rows, as after RAISE(FAIL). */
function mayLeaveRows(error: unknown): boolean {
  if (!(error instanceof SqlError) || error.kind !== 'sql') return false;
  return !isConflict(error) && (error.code & 0xff) !== SQLITE_CORRUPT;
}

function refusalOf({ clause, trigger }: Evasion): QuorliteError {
  return new QuorliteError(
    'FORBIDDEN',
    `a token with the edit right may not resolve this conflict with ${clause}, which can evade the trigger ${trigger}; the statement was not applied`,
    { hint: 'use ON CONFLICT DO UPDATE, ON CONFLICT DO NOTHING or OR ABORT instead' },
  );
}
