/**
 * Hrana 3 cursors. Each step runs when its entries are fetched. A read outside a transaction is
 * streamed, so its size is not limited by memory.
 */

import { bind } from '../../../client/connection/parameters.ts';
import { kindOf } from '../../../client/connection/statement-kind.ts';
import type { QueryStream } from '../../../node/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { Column, StatementResult } from '../../../wire/result.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { Batch } from './batch.ts';
import { errorJson } from './errors.ts';
import type { Executor } from './executor.ts';
import { decodable } from './infinity.ts';
import type { BatchStep, Stmt } from './requests.ts';
import { changesJson, columnsJson, NO_RESULT, rowJson, type StepOutcome } from './results.ts';
import type { Stream } from './stream.ts';

const ROWS_PER_FETCH = 256;
/** `take` stops after this many characters. */
const MAX_CHARS = 64 * 1024;

export class Cursor {
  isDone = false;
  /** False once the last step has run or is streaming from its own snapshot. Only rows remain, and they need no stream. */
  needsStream = true;
  readonly #executor: Executor;
  readonly #batch: Batch;
  readonly #entries: AsyncGenerator<string, void>;
  /** The last step that is not a read, or -1. */
  readonly #lastChange: number;

  constructor(executor: Executor, stream: Stream, steps: readonly BatchStep[]) {
    this.#executor = executor;
    this.#batch = new Batch(executor, stream, steps);
    this.#entries = this.#run(stream, steps);
    this.#lastChange = steps.findLastIndex(({ stmt }) => kindOf(stmt.sql).verb !== 'read');
  }

  /** Whether a step that has not run yet may change the state of the stream. */
  get mayChangeStream(): boolean {
    return this.needsStream && this.#batch.outcomes.length <= this.#lastChange;
  }

  /** Returns up to `count` entries as JSON. Never rejects. */
  async take(count: number): Promise<string[]> {
    const { slice } = this.#executor;
    if (slice.isOver) await slice.next();
    const taken: string[] = [];
    for (let chars = 0; !this.isDone && chars < MAX_CHARS && taken.length < count;) {
      const { done, value } = await this.#entries.next();
      if (done) {
        this.isDone = true;
        this.needsStream = false;
      } else {
        taken.push(value);
        chars += value.length;
      }
    }
    return taken;
  }

  /** Discards the steps that have not started. */
  close(): void {
    void this.#entries.return();
  }

  async *#run(stream: Stream, steps: readonly BatchStep[]): AsyncGenerator<string, void> {
    const executor = this.#executor;
    const batch = this.#batch;
    const { outcomes } = batch;
    try {
      for (let stmt = batch.next(); stmt !== null; stmt = batch.next()) {
        const first = outcomes.length;
        const isRead = kindOf(stmt.sql).verb === 'read' && !stream.state.readsCounters(stmt.sql);
        if (stream.isAutocommit && stmt.wantRows && isRead) {
          this.needsStream = first + 1 < steps.length;
          outcomes.push(yield* streamed(executor, stmt, first));
          continue;
        }
        await batch.run(stmt);
        this.needsStream = outcomes.length < steps.length;
        for (let step = first; step < outcomes.length; step++)
          outcomes[step] = yield* entriesOf(executor, outcomes[step]!, step);
        executor.bytes = 0;
        executor.call.claim.set(executor.call.api.gate.pools.responses, 0);
      }
    } catch (error) {
      yield `{"type":"error","error":${errorJson(executor.explain(error))}}`;
    }
  }
}

/** Yields the entries of a completed step, and returns its outcome without rows. */
async function* entriesOf(
  executor: Executor,
  ran: StepOutcome,
  step: number,
): AsyncGenerator<string, StepOutcome> {
  const [outcome = null] = await executor.fitting([decodable(executor, ran)]);
  if (outcome === null) return null;
  if (outcome instanceof QuorliteError) {
    yield `{"type":"step_error","step":${step},"error":${errorJson(outcome)}}`;
    // Conditions of later steps depend on whether the statement itself succeeded, as in a pipeline.
    return outcome === ran ? outcome : NO_RESULT;
  }
  yield stepBegin(step, outcome.columns);
  for (const row of outcome.rows ?? []) yield rowEntry(row);
  yield stepEnd(outcome);
  return NO_RESULT;
}

async function* streamed(
  executor: Executor,
  stmt: Stmt,
  step: number,
): AsyncGenerator<string, StepOutcome> {
  let source: QueryStream | undefined;
  try {
    executor.admit(stmt.sql);
    source = await executor.openRows(bind(stmt));
    await executor.admitPart(source.columns);
    yield stepBegin(step, source.columns);
    for (let isEnd = false; !isEnd;) {
      const [rows, done] = await nextRows(source);
      const part = { ...NO_RESULT, columns: source.columns, rows };
      if (decodable(executor, part) !== part) return yield* entriesOf(executor, part, step);
      if (rows.length > 0) await executor.admitPart(source.columns, rows);
      for (const row of rows) yield rowEntry(row);
      isEnd = done;
    }
    yield stepEnd(NO_RESULT);
    return NO_RESULT;
  } catch (error) {
    return yield* entriesOf(executor, executor.explain(error), step);
  } finally {
    source?.close();
  }
}

function nextRows(source: QueryStream): Promise<[SqlValue[][], boolean]> {
  return new Promise((resolve, reject) =>
    source.next(ROWS_PER_FETCH, (error, rows, done) =>
      error ? reject(error) : resolve([rows, done]),
    ),
  );
}

function stepBegin(step: number, columns: readonly Column[] | undefined): string {
  return `{"type":"step_begin","step":${step},${columnsJson(columns)}}`;
}

function rowEntry(row: readonly SqlValue[]): string {
  return `{"type":"row","row":${rowJson(row)}}`;
}

function stepEnd(result: StatementResult): string {
  return `{"type":"step_end",${changesJson(result)}}`;
}
