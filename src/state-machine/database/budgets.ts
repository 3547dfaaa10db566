/** The limits on steps, pages, memory and fuel under which a command, or the commit of an entry, runs. */
import type { Budget, StatementWatch } from '../../../wasm/engine.ts';
import { hardStepLimit, PREPARE_BYTES } from '../../../wasm/limits.ts';
import { operationIsSlow } from '../../wire/operation.ts';
import * as Since from '../../wire/since.ts';
import type { AdmittedEntry } from '../sessions/admission.ts';
import { ordinaryCpuBudget } from '../settings/cpu-budget.ts';
import { statementSteps } from './early-deferral.ts';
import type { EntryTransaction } from './entry-transaction.ts';
import type { CommandContext } from './executor.ts';
import { LONG_FUEL_PER_STEP } from './fuel.ts';

/** Steps that one statement may take on the event loop if a thread is available: about 10 to 30 ms. */
export const LOOP_STEPS = 200;

export class Budgets {
  readonly #context: CommandContext;
  readonly #transaction: EntryTransaction;
  readonly #budget: { -readonly [K in keyof Budget]: Budget[K] } = { steps: 0, memoryBytes: 0 };

  constructor(context: CommandContext, transaction: EntryTransaction) {
    this.#context = context;
    this.#transaction = transaction;
  }

  /** The hard limits for a canonical attempt, otherwise the soft ones. The next call overwrites the result. */
  ofCommand(
    admission: AdmittedEntry,
    ordinal: number,
    canonical: boolean,
    watch: StatementWatch | undefined,
  ): Budget {
    const { starts, input, long } = admission;
    const { softSteps, hardSteps, slowSteps, cpuMs } = this.#context.settings;
    const body = input.bytes;
    const start = starts[ordinal]!;
    const budget = this.#budget;
    // From feature level 3 on, the flag matters only to a leader without threads.
    const slow = this.#context.level < Since.longWrites && operationIsSlow(body, start);
    if (long) budget.steps = long.steps;
    else if (slow) budget.steps = canonical ? hardStepLimit(slowSteps) : slowSteps;
    else budget.steps = canonical ? hardSteps : softSteps;
    budget.pages = long?.pages;
    if (cpuMs > 0 && !long) {
      const { steps, pages } = ordinaryCpuBudget(this.#context.settings, canonical);
      budget.steps = Math.min(budget.steps, steps);
      budget.pages = pages;
    }
    budget.memoryBytes = this.#transaction.memoryLeft(canonical);
    budget.prepareBytes = canonical ? PREPARE_BYTES.hard : PREPARE_BYTES.soft;
    const mayOffload = this.#context.mayOffload && !canonical;
    budget.statementSteps = mayOffload ? LOOP_STEPS : Infinity;
    budget.watch = mayOffload ? this.#context.slicer : watch;
    const { fuel, writer } = this.#transaction;
    budget.fuel = this.#context.level >= Since.fuel ? fuel.limit(writer, long) : undefined;
    budget.statementFuel = budget.statementSteps * LONG_FUEL_PER_STEP;
    if (this.#context.defersEarly) {
      const steps = statementSteps(this.#context.settings, canonical);
      budget.statementSteps = Math.min(budget.statementSteps, steps);
    }
    return budget;
  }

  /** For the work that the commands have left to COMMIT. Only fuel limits it. */
  ofCommit({ long }: AdmittedEntry): Budget {
    const { writer, fuel } = this.#transaction;
    return {
      steps: Infinity,
      memoryBytes: Infinity,
      fuel: fuel.limit(writer, long),
      statementFuel: this.#context.mayOffload ? LOOP_STEPS * LONG_FUEL_PER_STEP : Infinity,
    };
  }
}
