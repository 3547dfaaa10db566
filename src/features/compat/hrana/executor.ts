/**
 * Runs the reads and writes of one Hrana request on the node, and limits their combined result size
 * to `maxReadBytes`.
 */

import type { Call } from '../../../api/context.ts';
import { hasColumns, ResponseBudget } from '../../../api/json/response-budget.ts';
import { readOnce } from '../../../api/read.ts';
import { restartingTimeoutOf, untilDone } from '../../../api/responses.ts';
import { TimeSlice } from '../../../api/time-slice.ts';
import { write } from '../../../api/write.ts';
import { type Bound, bind } from '../../../client/connection/parameters.ts';
import type { CallLimits } from '../../../client/driver.ts';
import type { Consistency, QueryRequest, QueryStream } from '../../../node/contract.ts';
import { refuseLongStatement } from '../../../state-machine/database/sql-text.ts';
import { tableBytes } from '../../../state-machine/sessions/result-sizes.ts';
import type { Deadline } from '../../../util/deadline.ts';
import { amendError, asQuorliteError, QuorliteError } from '../../../util/error.ts';
import type { Column, StatementResult } from '../../../wire/result.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { hideInternalTables } from './internal-tables.ts';
import type { Stmt } from './requests.ts';
import { HRANA_ENCODING, HRANA_ROWS, type StepOutcome } from './results.ts';

/** Timeout multiplier for schema changes. */
const SLOW_FACTOR = 6;
/** Statements up to this length pass any `sqlBytes` setting. */
const SHORT_CHARS = 256;

export class Executor {
  readonly call: Call<unknown>;
  readonly slice: TimeSlice;
  /** Size of the results that wait to be sent. */
  bytes = 0;
  /** A transaction begun by this request will change the schema, which may be slow. */
  changesSchema = false;
  readonly #budget: ResponseBudget;

  constructor(call: Call<unknown>) {
    this.call = call;
    this.slice = new TimeSlice(call.api);
    this.#budget = new ResponseBudget(call);
  }

  /** False for a token whose writes have only the ordinary budget. */
  get mayBeSlow(): boolean {
    const { timeMs, writeSteps } = this.call.caller.holder.grant.limits ?? {};
    return timeMs === undefined || writeSteps !== undefined;
  }

  /** Throws if the statement is too long or the response is already full. */
  admit(sql: string): void {
    const { service, limits } = this.call.api;
    if (sql.length > SHORT_CHARS) refuseLongStatement(sql, 0, service.settings()['sqlBytes']!);
    if (this.bytes <= limits.maxReadBytes) return;
    throw new QuorliteError(
      'RESULT_TOO_LARGE',
      `the response exceeds ${limits.maxReadBytes} bytes`,
      {
        hint: 'send fewer statements per request, or raise limits.maxReadBytes on the node',
      },
    );
  }

  /** Counts a result towards the response size, dropping its rows unless `wantRows`. */
  countResult(result: StatementResult, wantRows: boolean): StatementResult {
    if (result.rows === undefined) return result;
    const retained = wantRows ? result : { ...result, rows: undefined };
    this.bytes += tableBytes(retained);
    return retained;
  }

  /** `outcomes`, with an error in place of the rows that exceed a limit once they are encoded. */
  fitting(outcomes: readonly StepOutcome[]): readonly StepOutcome[] | Promise<StepOutcome[]> {
    if (!this.#budget.mayExceed(outcomes, HRANA_ENCODING)) return outcomes;
    return this.#budget.measure(outcomes, HRANA_ENCODING, 'applied').then((excess) => {
      if (excess === null) return [...outcomes];
      // A statement may have only read, or belong to an open transaction, so it is not reported as applied.
      const message = `the statement was executed, but ${excess.error.message}`;
      const error = amendError(excess.error, { message, outcome: 'not-applied' });
      return outcomes.map((one, at) => (at >= excess.at && hasColumns(one) ? error : one));
    });
  }

  /** Counts columns or rows that are sent on their own. Rejects with `RESULT_TOO_LARGE`. */
  async admitPart(columns: readonly Column[], rows: readonly SqlValue[][] = []): Promise<void> {
    const parts = [{ columns, rows }];
    const encoding = rows.length > 0 ? HRANA_ROWS : HRANA_ENCODING;
    if (!this.#budget.mayExceed(parts, encoding)) return;
    const excess = await this.#budget.measure(parts, encoding, 'not-applied');
    if (excess !== null) throw excess.error;
  }

  async read(bound: Bound): Promise<StatementResult> {
    const { columns, rows } = await readOnce(this.call, this.#query(bound));
    return { rowsAffected: 0, lastInsertRowid: 0, columns, rows };
  }

  /**
   * Runs reads at one log index without a transaction. Returns null if a read fails or a write
   * intervenes.
   */
  async readAll(stmts: readonly Stmt[]): Promise<StatementResult[] | null> {
    const { bytes } = this;
    const results: StatementResult[] = [];
    let firstIndex: number | undefined;
    try {
      for (const stmt of stmts) {
        this.admit(stmt.sql);
        const query = this.#query(bind(stmt), firstIndex === undefined ? 'linearizable' : 'stale');
        const { columns, rows, index } = await readOnce(this.call, query);
        if (index !== (firstIndex ??= index)) break;
        results.push(
          this.countResult({ rowsAffected: 0, lastInsertRowid: 0, columns, rows }, stmt.wantRows),
        );
        if (this.slice.isOver) await this.slice.next();
      }
    } catch (error) {
      // Statement errors are reported when the reads run one by one. An unavailable cluster is not
      // tried twice.
      if (this.explain(error).retryable) throw error;
    }
    if (results.length === stmts.length) return results;
    this.bytes = bytes;
    return null;
  }

  /** Opens a streaming read without size limits. */
  openRows(bound: Bound): Promise<QueryStream> {
    const { api, client } = this.call;
    const request = { ...this.#query(bound), client, maxRows: Infinity, maxBytes: Infinity };
    return untilDone(this.call, (resolve, reject) =>
      api.service.stream(request, (error, rows) => (error ? reject(error) : resolve(rows!))),
    );
  }

  async write({ sql, params }: Bound, slow: boolean): Promise<StatementResult> {
    const operation = { op: 'execute', sql, params, slow: slow && this.mayBeSlow } as const;
    return (await write(this.call, operation, this.timeout(slow), 'statement')).result.result;
  }

  /** Runs the statements atomically, as one command. */
  async writeAll(statements: readonly Bound[], slow: boolean): Promise<StatementResult[]> {
    const operation = { op: 'txn', statements, slow: slow && this.mayBeSlow } as const;
    const { result } = await write(this.call, operation, this.timeout(slow), 'statements');
    return result.results as StatementResult[];
  }

  /** The limits of a transaction step. */
  limits(): CallLimits {
    return { ...this.timeout(this.changesSchema), signal: undefined };
  }

  timeout(slow: boolean = false): Deadline {
    return restartingTimeoutOf(this.call, undefined, slow ? SLOW_FACTOR : 1);
  }

  /** Converts a thrown value to a client error, and logs unexpected ones. */
  explain(thrown: unknown): QuorliteError {
    const error = asQuorliteError(thrown, 'unknown');
    if (error !== thrown) {
      this.call.api.logger.error('request failed', {
        route: 'Hrana',
        database: this.call.database,
        stack: (thrown as Error).stack,
      });
    }
    return error;
  }

  #query({ sql, params }: Bound, consistency: Consistency = 'linearizable'): QueryRequest {
    return { sql: hideInternalTables(sql), params, consistency, ...this.timeout() };
  }
}
