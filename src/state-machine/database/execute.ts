/**
 * Runs a single statement, the hot path of all writes; refuses one longer than `sqlBytes`, and VACUUM or `PRAGMA
 * optimize` among others.
 */
import { SqlError, type Statement } from '../../../wasm/engine.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { OperationResult, StatementResult } from '../../wire/result.ts';
import { refuseLongStatement } from '../long-statement.ts';
import type { Sliced } from '../pace.ts';
import { refuseMore } from '../pragmas.ts';
import { isLongerThan } from '../sql-text.ts';
import type { CommandContext } from './context.ts';
import { bindEncoded, type RefReader } from './params.ts';
import { refuseDanglingKeys } from './savepoint.ts';
import type { SqlText } from './texts.ts';
import { refuseVerticalTab } from './vertical-tab.ts';

/** Characters of a statement that is compiled in a thread, where there is one: it would take some 20 ms. */
const LONG_TEXT = 131_072;

/** Runs an `execute` operation; `input` stands behind its op code. No savepoint: the caller checks what a failure left. */
export function runExecute(context: CommandContext): OperationResult {
  const { input } = context;
  context.flags();
  const text = context.text();
  if (text.maintenance !== null)
    return { type: 'statement', result: runMaintenance(context, text) };
  const statement = prepareText(context, text);
  const bound = bindEncoded(statement, text.shape(statement), input, null);
  context.finish();
  const result = context.run(statement, text, bound);
  if (!statement.readonly) refuseDanglingKeys(context);
  return { type: 'statement', result };
}

/** The same in two slices, for a text that may take long to compile: the connection keeps what is compiled. */
export function* runLongExecute(context: CommandContext): Sliced<OperationResult> {
  const { input, pace } = context;
  const start = input.at;
  context.flags();
  const text = context.text();
  if (text.maintenance === null) prepareText(context, text);
  if (pace.due()) yield;
  input.at = start;
  return runExecute(context);
}

/** Binds and runs a statement of a transaction whose parameters stand at `input`. */
export function runBound(
  context: CommandContext,
  text: SqlText,
  statement: Statement,
  refs: RefReader,
): StatementResult {
  const bound = bindEncoded(statement, text.shape(statement), context.input, refs);
  return context.run(statement, text, bound);
}

/** Compiles a text that must hold one statement, or what answers it in its place. */
export function prepareText(context: CommandContext, text: SqlText): Statement {
  const { writer } = context;
  refuseLong(context, text.sql, 0);
  if (context.level > 1) {
    const answer = text.pragma === null ? null : context.obey(text.pragma);
    if (answer !== null) {
      refuseMore(text.sql);
      return writer.privileged(() => writer.prepare(answer)!);
    }
    context.keys.before(text.sql, 0);
  }
  const statement = writer.prepare(text.sql);
  if (statement === null) throw new QuorliteError('BAD_REQUEST', 'the text holds no statement');
  if (context.level > 2 && text.hasDelimiterInParameter(statement)) {
    throw new QuorliteError(
      'SQL_NOT_ALLOWED',
      'a parameter name must not contain a semicolon, quote or comment',
      {
        hint: 'rename the parameter',
      },
    );
  }
  return statement;
}

/**
 * Refuses a statement beyond `sqlBytes` (below feature level 2 SQLite does), or that would pass the limits of compiling. One that
 * takes long to compile is stopped like one that takes long to run, where a thread can do it.
 */
export function refuseLong(context: CommandContext, sql: string, from: number): void {
  if (context.level > 1) {
    refuseLongStatement(sql, from, context.settings.sqlBytes);
    refuseVerticalTab(sql, from);
  }
  if (!context.mayLeave || context.canonical || !isLongerThan(sql, from, LONG_TEXT)) return;
  throw new SqlError('steps', 9, 'SQLITE_INTERRUPT', 'compiling takes long');
}

/** ANALYZE and REINDEX anywhere, `PRAGMA optimize` and VACUUM when they are alone in their entry. */
function runMaintenance(context: CommandContext, text: SqlText): StatementResult {
  refuseUnlessAlone(context, text.maintenance!);
  return context.writer.privileged(() => {
    const statement = prepareText(context, text);
    bindEncoded(statement, text.shape(statement), context.input, null);
    context.finish();
    return context.run(statement, null, 0);
  });
}

/** VACUUM cannot run inside a transaction; what `PRAGMA optimize` does depends on what the connection did before. */
export function refuseUnlessAlone(context: CommandContext, maintenance: string): void {
  if (maintenance === 'analyze' || maintenance === 'reindex' || context.alone) return;
  const name = maintenance === 'vacuum' ? 'VACUUM' : 'PRAGMA optimize';
  throw new QuorliteError('SQL_NOT_ALLOWED', `${name} runs as a command of its own`, {
    hint: 'send it with execute, and again if other commands were put into the same log entry',
  });
}
