/**
 * Lets a thread apply an entry with module operations, although the modules' records stay on the
 * main thread. The node runs the operations first, assuming that all SQL succeeds, and again
 * afterwards if some failed. The thread abandons the entry if SQL would depend on a result that has
 * become invalid.
 */
import { FIRST_MODULE_CODE } from '../../wire/operation.ts';
import type { StatementResult } from '../../wire/result.ts';
import { type AdmittedEntry, Verdict } from '../sessions/admission.ts';
import type { Sliced } from '../time-slicing.ts';
import type { CommandContext, CommandModules } from './executor.ts';
import { startCalls } from './module-calls.ts';

/** The predicted results of an entry's module operations. */
export interface Forecast {
  /** The entry's verdicts, with `answered` for commands that need no SQL. */
  readonly verdicts: readonly number[];
  /** Module results within transactions, by ordinal and position. */
  readonly answers: ReadonlyMap<number, readonly (StatementResult | undefined)[]>;
  /** Ordinal of the last transaction with module operations, even a refused one. */
  readonly last: number;
}

/**
 * Runs all module operations, and writes the outcomes of commands without SQL. `succeeds` predicts
 * the SQL of the others.
 */
export function* runModules(
  context: CommandContext,
  entry: AdmittedEntry,
  succeeds: (ordinal: number) => boolean,
): Sliced<Forecast> {
  const verdicts = entry.verdicts.slice(0, entry.count);
  const answers = new Map<number, readonly (StatementResult | undefined)[]>();
  let last = -1;
  if (entry.calls === 0) return { verdicts, answers, last };
  const modules = context.modules();
  modules.restart();
  for (let ordinal = 0; ordinal < entry.count; ordinal++) {
    const start = entry.starts[ordinal]!;
    if (verdicts[ordinal] !== Verdict.run || !entry.hasCalls(start)) continue;
    if (context.slicer.due()) yield;
    if (entry.input.bytes[start]! < FIRST_MODULE_CODE) last = ordinal;
    const outcome = startCalls(context, entry, ordinal);
    if (outcome === null) {
      answers.set(ordinal, modules.resultsOf(ordinal).map(cloneable));
      modules.settle(succeeds(ordinal));
    } else {
      entry.outcomes[ordinal] = outcome;
      verdicts[ordinal] = Verdict.answered;
    }
  }
  return { verdicts, answers, last };
}

function cloneable(answer: StatementResult | undefined): StatementResult | undefined {
  if (answer === undefined) return undefined;
  const { rowsAffected, lastInsertRowid, columns, rows } = answer;
  return { rowsAffected, lastInsertRowid, columns, rows };
}

/** Thrown in a thread before anything is committed: the node has to apply the entry itself. */
export class WrongForecast extends Error {}

/** A substitute for the modules that replays the forecast in the thread. */
export function forecastModules({ answers, last }: Forecast): CommandModules {
  let hasBegun = false;
  let current = -1;
  return {
    restart() {
      if (hasBegun) throw new WrongForecast('COMMIT failed in an entry with operations of modules');
      hasBegun = true;
    },
    run() {
      throw new WrongForecast('an operation of a module was not answered');
    },
    prepare(ordinal) {
      current = ordinal;
    },
    resultsOf: (ordinal) => answers.get(ordinal) ?? [],
    settle(ok) {
      if (ok || current === last) return;
      throw new WrongForecast('a transaction failed on whose operations a later one may depend');
    },
  };
}
