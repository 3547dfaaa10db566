/** How one request of Hrana reaches the node, and how many bytes of rows all its statements may return (`maxReadBytes`). */
import type { CallLimits } from '../../client/driver.ts';
import type { Consistency, QueryRequest, QueryStream } from '../../node/contract.ts';
import { tableBytes } from '../../state-machine/kept.ts';
import { refuseLongStatement } from '../../state-machine/long-statement.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { StatementResult } from '../../wire/result.ts';
import { timeoutOf, untilDone } from '../answer.ts';
import type { Call } from '../context.ts';
import { readOnce } from '../read.ts';
import { Slice } from '../turns.ts';
import { write } from '../write.ts';
import type { Stmt } from './requests.ts';
import { type Bound, bind } from './sql/arguments.ts';

/** A change of the schema may take so many times as long as other requests. */
const SLOW_FACTOR = 6;
/** No setting of `sqlBytes` refuses a statement of so many characters. */
const SHORT_CHARS = 256;

/** See the file's comment. */
export class Work {
  readonly call: Call<unknown>;
  readonly slice: Slice;
  /** Of the columns, rows and descriptions that wait to be sent. */
  bytes = 0;
  /** A transaction that it begins will change the schema, which may take long. */
  changesSchema = false;

  constructor(call: Call<unknown>) {
    this.call = call;
    this.slice = new Slice(call.api);
  }

  /** Not with a token whose statements have a limit of time. */
  get mayBeSlow(): boolean {
    return this.call.caller.holder.grant.limits?.timeMs === undefined;
  }

  /** Whether the cluster keeps child rows in table rebuilds, which it does from feature level 3. */
  get protectsRebuilds(): boolean {
    return (this.call.api.service.status().features?.level ?? 1) >= 3;
  }

  /** Throws for a statement that must not begin: it is too long, or the answer is full. */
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

  /** What goes into the answer of a result. */
  keep(result: StatementResult, wantRows: boolean): StatementResult {
    if (result.rows === undefined) return result;
    const kept = wantRows ? result : { ...result, rows: undefined };
    this.bytes += tableBytes(kept);
    return kept;
  }

  async read(bound: Bound): Promise<StatementResult> {
    const { columns, rows } = await readOnce(this.call, this.#query(bound));
    return { rowsAffected: 0, lastInsertRowid: 0, columns, rows };
  }

  /** Reads of one moment without a transaction; null when one of them fails, or a write came between them. */
  async readAll(stmts: readonly Stmt[]): Promise<StatementResult[] | null> {
    const { bytes } = this;
    const results: StatementResult[] = [];
    let moment: number | undefined;
    try {
      for (const stmt of stmts) {
        this.admit(stmt.sql);
        const query = this.#query(bind(stmt), moment === undefined ? 'linearizable' : 'stale');
        const { columns, rows, index } = await readOnce(this.call, query);
        if (index !== (moment ??= index)) break;
        results.push(
          this.keep({ rowsAffected: 0, lastInsertRowid: 0, columns, rows }, stmt.wantRows),
        );
        if (this.slice.isOver) await this.slice.next();
      }
    } catch (error) {
      // What is wrong with a statement is told when they run one by one; a cluster that does not answer is not asked twice.
      if (this.explain(error).retryable) throw error;
    }
    if (results.length === stmts.length) return results;
    this.bytes = bytes;
    return null;
  }

  /** A read whose rows come as they are taken, however many. */
  openRows(bound: Bound): Promise<QueryStream> {
    const { api, client } = this.call;
    const request = { ...this.#query(bound), client, maxRows: Infinity, maxBytes: Infinity };
    return untilDone(this.call, (resolve, reject) =>
      api.service.stream(request, (error, rows) => (error ? reject(error) : resolve(rows!))),
    );
  }

  async write({ sql, params }: Bound, slow: boolean): Promise<StatementResult> {
    const operation = { op: 'execute', sql, params, slow: slow && this.mayBeSlow } as const;
    return (await write(this.call, operation, this.timeoutMs(slow), 'statement')).result.result;
  }

  /** All or nothing, as one command. */
  async writeAll(statements: readonly Bound[], slow: boolean): Promise<StatementResult[]> {
    const operation = { op: 'txn', statements, slow: slow && this.mayBeSlow } as const;
    const { result } = await write(this.call, operation, this.timeoutMs(slow), 'statements');
    return result.results as StatementResult[];
  }

  /** Of a step of a transaction. */
  limits(): CallLimits {
    return { timeoutMs: this.timeoutMs(this.changesSchema), signal: undefined };
  }

  timeoutMs(slow: boolean = false): number {
    return timeoutOf(this.call, undefined, slow ? SLOW_FACTOR : 1);
  }

  /** What the client is told of something thrown; what should not have happened is logged. */
  explain(thrown: unknown): QuorliteError {
    const error = asQuorliteError(thrown, 'unknown');
    if (error !== thrown) {
      this.call.api.logger.error('request failed', {
        route: 'Hrana',
        stack: (thrown as Error).stack,
      });
    }
    return error;
  }

  #query({ sql, params }: Bound, consistency: Consistency = 'linearizable'): QueryRequest {
    return { sql, params, consistency, timeoutMs: this.timeoutMs() };
  }
}
