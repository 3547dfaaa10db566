/**
 * A trial run of a long write, on the leader or a follower. It writes into the page store's open transaction, and becomes visible only if
 * its long command is committed and adopts it. Entries without SQL are applied meanwhile. Anything else that uses the
 * open transaction, or could change the result, discards the trial first.
 */

import type { PageStore } from '../../../wasm/page-store.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { QuorliteError } from '../../util/error.ts';
import { tablesPart } from '../../wire/access/scope.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { BatchBuilder, type LongRun } from '../../wire/command.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { hasCalls, Op } from '../../wire/operation.ts';
import { decodeOutcome } from '../../wire/result.ts';
import { type AdmittedEntry, Verdict } from '../sessions/admission.ts';
import { runToCompletion, type Sliced, type TimeSlicer } from '../time-slicing.ts';
import type { CommandContext } from './executor.ts';
import { type Forecast, runModules } from './module-forecast.ts';
import { type EntryResult, type Prepared, type Progress, workOf } from './offload.ts';
import type { TrialThread } from './trial-threads.ts';

export interface TrialRequest extends LongRun {
  /** The encoded operation. */
  readonly body: Uint8Array;
  readonly scope: string;
  /** The node's own maintenance, which a read-only database accepts. */
  readonly isMaintenance?: boolean;
  /** On a follower: the entry after which the leader started its own trial. */
  readonly after?: LogIndex;
  progress(progress: Progress): void;
}

/**
 * `error` is null if the write had an effect and must be committed. `steps` is the largest count of any attempt. A
 * trial that was discarded before it finished ends with null, and may be repeated.
 */
export type TrialEnd = { readonly error: QuorliteError | null; readonly steps: number } | null;

export class Trial {
  readonly #thread: TrialThread;
  readonly #store: PageStore;
  readonly #request: TrialRequest;
  /** Null once the trial has ended. */
  #done: ((end: TrialEnd) => void) | null;
  /** Set while the pages of a successful trial are in the open transaction. */
  #prepared: Prepared | null = null;
  /** Continues the long command that waits for it. */
  #resume: (() => void) | undefined;

  constructor(
    thread: TrialThread,
    store: PageStore,
    request: TrialRequest,
    done: (end: TrialEnd) => void,
  ) {
    this.#thread = thread;
    this.#store = store;
    this.#request = request;
    this.#done = done;
  }

  get body(): Uint8Array {
    return this.#request.body;
  }

  get after(): LogIndex {
    return this.#request.after ?? Infinity;
  }

  /** Runs between two entries, while the store has no writer. `index` is the next log index. */
  start(context: CommandContext, index: LogIndex): void {
    const { body, scope, steps, pages, fuel, wall, seed } = this.#request;
    const long = { steps, pages, fuel, wall, seed };
    const entry = { ...loneEntry(body, long), long, scopes: [tablesPart(scope)] };
    const forecast = runToCompletion(runModules(context, entry, () => true));
    if (entry.calls > 0) context.modules().restart();
    const refusal = entry.outcomes[0];
    if (refusal?.ok === false) {
      this.#end({ error: refusal.error, steps: 0 });
      return;
    }
    this.#thread.run(
      { ...workOf(context, entry, forecast, entry.input.bytes), index },
      this.#store,
      (result, reason, isDisk) => {
        if (result !== null) this.#ran(result, forecast);
        else
          this.#end(this.#thread.isUsable ? { error: cannotRun(reason, isDisk), steps: 0 } : null);
      },
      this.#request.progress,
    );
  }

  #ran(result: EntryResult, forecast: Forecast): void {
    // A successful outcome may be large, and is decoded in slices when it is adopted.
    const outcome = result.outcomes[0] === 1 ? null : decodeOutcome(result.outcomes);
    // The migrations before a failed one stay applied.
    const error =
      outcome?.ok === false && outcome.error.outcome !== 'applied' ? outcome.error : null;
    if (error === null) this.#prepared = { result, forecast };
    else this.#store.abort();
    this.#end({ error, steps: result.steps });
  }

  #end(end: TrialEnd): void {
    const done = this.#done;
    this.#done = null;
    done?.(end);
    const resume = this.#resume;
    this.#resume = undefined;
    resume?.();
  }

  /** Whether the entry has this trial's long command. */
  isOf({ long }: AdmittedEntry): boolean {
    return long !== null && equalBytes(long.seed, this.#request.seed);
  }

  /** Hands the result over to its long command, or null if there is none. A follower's trial may have to finish first. */
  *take(slicer: TimeSlicer): Sliced<Prepared | null> {
    if (this.#done !== null) yield* slicer.until<void>((resume) => (this.#resume = resume));
    const prepared = this.#prepared;
    this.#prepared = null;
    return prepared;
  }

  /** Whether it runs, or has pages that wait for their command. */
  get isActive(): boolean {
    return this.#done !== null || this.#prepared !== null;
  }

  /** Idempotent. It has no effect after `take`. */
  discard(): void {
    if (this.#done !== null) this.#thread.cancel();
    else if (this.#prepared !== null) this.#store.abort();
    this.#prepared = null;
    this.#end(null);
  }
}

/** An admitted entry with one ordinary command, for running it outside the log. */
export function loneEntry(
  body: Uint8Array,
  { wall, seed }: Pick<LongRun, 'wall' | 'seed'>,
): AdmittedEntry {
  const builder = new BatchBuilder(body.length + 256);
  builder.begin(0, 0, 0);
  const start = builder.bytes;
  builder.writer.raw(body);
  builder.end();
  const bytes = builder.finish(wall, 0, seed);
  return {
    header: { wall, elapsed: 0, seed, count: 1 },
    long: null,
    input: new ByteReader(bytes),
    count: 1,
    runs: 1,
    calls: Number(hasCalls(body, 0)),
    verdicts: [Verdict.run],
    starts: [start],
    ends: [bytes.length],
    texts: [body[0] === Op.execute ? start + 2 : 0],
    scopes: [''],
    outcomes: [],
    hasCalls: (at) => hasCalls(bytes, at),
  };
}

function cannotRun(reason: string = 'unknown', isDisk?: boolean): QuorliteError {
  const message = `the leader could not run this long write, and nothing was applied: ${reason}`;
  // The disk guard reports a disk that fills gradually with the same code.
  if (isDisk)
    return new QuorliteError('OVERLOADED', message, {
      hint: "free up or repair the leader's disk, and send the write again",
    });
  return new QuorliteError('TRANSACTION_TOO_LARGE', message, {
    hint: "check the leader's free memory, or send the write in smaller pieces",
  });
}
