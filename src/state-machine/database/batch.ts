/**
 * The `batch` operation: a script of several statements.
 *
 * If a statement fails, an atomic batch leaves nothing, and any other batch retains the effects of
 * the other statements. A batch that switches foreign keys off is always atomic, because a DROP
 * TABLE after a failed copy would lose the rows. A batch that rebuilds a table fails as a whole if
 * it would leave child rows without parents. From feature level 7, the statements of one rebuild fail together.
 */
import { RebuildSpans } from '../../sql/rebuild-spans.ts';
import { amendError, badRequest, QuorliteError } from '../../util/error.ts';
import { HELD_LOCK } from '../../wire/held-lock.ts';
import { readLongText } from '../../wire/long-text.ts';
import { FLAG_ATOMIC, FLAG_CALLS } from '../../wire/operation.ts';
import type { OperationResult, StatementFailure, StatementResult } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import type { Sliced } from '../time-slicing.ts';
import { isCrash, isLimit, PartFailed, publicError } from './errors.ts';
import type { CommandContext } from './executor.ts';
import { loosensForeignKeys } from './foreign-keys.ts';
import { beginOfNext, endOfNext } from './next-statement.ts';
import { slicedSavepoint } from './savepoint.ts';
import { planStatement, rebuildsIn, runScript, runScriptStep } from './script.ts';
import { withoutRollback } from './sql-text.ts';
import { withTemp } from './temp-objects.ts';

/** `context.input` is positioned after the op code. */
export function* runBatch(context: CommandContext): Sliced<OperationResult> {
  const flags = context.flags();
  // The lock has been checked with the module operations.
  if (flags & FLAG_CALLS && context.level >= Since.fencedWrites) HELD_LOCK.read(context.input);
  const sql = yield* context.slicer.steps(readLongText(context.input));
  context.finish();
  if (
    flags & FLAG_ATOMIC ||
    (context.level >= Since.emulatedPragmas && (yield* loosensForeignKeys(context, sql)))
  ) {
    const run = () => context.keys.during(() => runScript(context, sql));
    const results = yield* slicedSavepoint(context, 'batch', run);
    return { type: 'statements', results };
  }
  const rebuilds = yield* rebuildsIn(context, sql);
  const run = () => runEach(context, sql, rebuilds);
  if (rebuilds.size === 0) return { type: 'statements', results: yield* withTemp(context, run) };
  const results = yield* slicedSavepoint(context, 'batch', () => context.keys.during(run));
  return { type: 'statements', results };
}

/**
 * Runs each statement in its own savepoint. The script is split here, because SQLite cannot find
 * the end of a statement that does not compile. Reaching a limit fails the whole batch.
 */
function* runEach(
  context: CommandContext,
  sql: string,
  rebuilds: ReadonlyMap<number, string>,
): Sliced<(StatementResult | StatementFailure)[]> {
  const results: (StatementResult | StatementFailure)[] = [];
  const spans = yield* spansIn(context, sql);
  let from = yield* beginOfNext(context, sql, 0);

  /** Runs the next statement, unless it fails with `failure`. */
  function* runNext(failure?: QuorliteError): Sliced<StatementResult | StatementFailure> {
    const position = results.length;
    if (position >= context.settings.resultRows) {
      throw new QuorliteError('RESULT_TOO_LARGE', `a batch may have ${position} statements`);
    }
    const end = yield* endOfNext(context, sql, from);
    planStatement(context, rebuilds.get(from));
    const skipped = failure ?? context.skip?.get(position);
    if (skipped !== undefined) results.push({ error: skipped });
    else results.push(yield* runPart(context, sql.slice(from, end), position, from));
    from = yield* beginOfNext(context, sql, end);
    if (context.slicer.due()) yield;
    return results[position]!;
  }

  while (from < sql.length) {
    const first = results.length;
    const last = spans.endOf(first);
    if (last === first) {
      yield* runNext();
      continue;
    }
    let cause: QuorliteError | undefined;
    try {
      yield* slicedSavepoint(context, 'rebuild', function* () {
        while (results.length <= last) {
          const result = yield* runNext();
          if ('error' in result) throw (cause = result.error);
        }
      });
    } catch (error) {
      if (cause === undefined || error !== cause) throw error;
      const message = `the table rebuild was rolled back: ${cause.message}`;
      const failure = amendError(cause, { message });
      results.fill({ error: failure }, first, -1);
      while (results.length <= last) yield* runNext(failure);
    }
  }
  return results;
}

function* spansIn(context: CommandContext, sql: string): Sliced<RebuildSpans> {
  const spans = new RebuildSpans();
  if (context.level < Since.losslessRebuilds || !/drop|rename/i.test(sql)) return spans;
  for (let from = yield* beginOfNext(context, sql, 0); from < sql.length;) {
    const end = yield* endOfNext(context, sql, from);
    // A longer statement is refused, and would take too long to read.
    spans.add(sql.slice(from, Math.min(end, from + context.settings.sqlBytes)));
    from = yield* beginOfNext(context, sql, end);
    if (context.slicer.due()) yield;
  }
  return spans;
}

function* runPart(
  context: CommandContext,
  sql: string,
  position: number,
  from: number,
): Sliced<StatementResult | StatementFailure> {
  try {
    // OR ROLLBACK would make all earlier statements run again.
    const isShort = sql.length <= context.settings.sqlBytes;
    const text = (context.level >= Since.cleanRollbacks && isShort && withoutRollback(sql)) || sql;
    return yield* slicedSavepoint(context, 'part', function* () {
      const { result } = yield* runScriptStep(context, text, 0);
      if (result === null) throw badRequest('the text holds no statement');
      return result;
    });
  } catch (error) {
    if (isCrash(error)) context.crashedPart = position;
    if (isCrash(error) || isLimit(error)) throw error;
    const failure = publicError(error, position, from);
    if (context.writer.autocommit()) throw new PartFailed(position, failure);
    return { error: failure };
  }
}
