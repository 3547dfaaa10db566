/** The cluster operations that an import uses, with timeouts and retries. */
import { driverQuery } from '../../../client/call-options.ts';
import type { Client } from '../../../client/contract.ts';
import type { CallLimits, Driver, DriverResult } from '../../../client/driver.ts';
import type { ImportOptions } from '../../../client/import-contract.ts';
import { statementsOf } from '../../../client/results.ts';
import { toArrays, toObjects } from '../../../client/rows.ts';
import { resolveDeadline } from '../../../util/deadline.ts';
import { amendError, type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { retry } from '../../../util/retry.ts';
import {
  encodeImportRequest,
  type ImportRequest,
  type ImportState,
  JOURNAL,
  objectKey,
} from '../../../wire/import-steps.ts';
import { operationCode, writeOperation } from '../../../wire/operation.ts';
import type { CommandOutcome } from '../../../wire/result.ts';
import type { SqlValue } from '../../../wire/value.ts';
import type { LiveSchema } from './plan/survey.ts';
import type { Target, TargetColumn } from './source.ts';
import { classifyStatement } from './sql/statements.ts';

/** These errors are not `retryable`, but an idempotent request may succeed after them. */
const ALSO_RETRIED: readonly ErrorCode[] = ['SESSION_EXPIRED', 'RESULT_NOT_KEPT', 'STORAGE_FAILED'];
/** A request that an earlier attempt has applied does not run again, so it cannot fail with these. */
const CONCLUSIVE: readonly ErrorCode[] = [
  'BAD_REQUEST',
  'CONFLICT',
  'SQL_ERROR',
  'SQL_CONSTRAINT',
  'SQL_NOT_ALLOWED',
];

const TIMEOUT_MS = 60_000;
/** Publishing gets a longer timeout, because it may run a whole script. */
const PUBLISH_FACTOR = 10;
const RETRY_MS = 200;
/** Reading yields after this time or, where the clock is frozen, after this many parts. */
const SLICE_MS = 10;
const SLICE_PARTS = 256;

/** An import that has started and has not been cleaned up. */
export interface UnfinishedImport {
  readonly id: string;
  readonly name: string;
  readonly state: ImportState;
  readonly slices: number;
  readonly checksum: number;
}

export class ClusterClient implements Target {
  readonly #client: Client;
  readonly #driver: Driver;
  readonly #limits: CallLimits;
  #sliceEnd = 0;
  #sliceParts = 0;

  constructor(client: Client, driver: Driver, { signal, timeoutMs }: ImportOptions) {
    this.#client = client;
    this.#driver = driver;
    this.#limits = { signal, ...resolveDeadline({ timeoutMs }, TIMEOUT_MS) };
  }

  monotonicMs(): number {
    return this.#driver.monotonicMs();
  }

  /** Yields to the event loop when the time slice is used up. Throws `ABORTED`. */
  async yieldIfDue(): Promise<void> {
    const { signal } = this.#limits;
    if (
      this.#driver.monotonicMs() < this.#sliceEnd &&
      ++this.#sliceParts < SLICE_PARTS &&
      !signal?.aborted
    )
      return;
    await this.#driver.pause(0, signal);
    this.#sliceEnd = this.#driver.monotonicMs() + SLICE_MS;
    this.#sliceParts = 0;
  }

  async rows<Row extends SqlValue[]>(sql: string, ...params: SqlValue[]): Promise<Row[]> {
    const { columns, rows } = await this.#read(sql, params);
    return toArrays(columns, rows, 'auto') as Row[];
  }

  /** Only a read that needs it asks to be exempt from the database's `readMs`. */
  async #read(sql: string, params: SqlValue[]): Promise<DriverResult> {
    const query = driverQuery(sql, params, { cache: false });
    const attempt = (isUnlimited: boolean): Promise<DriverResult> =>
      this.#withRetries(
        () =>
          new Promise((resolve, reject) =>
            this.#driver.query({ ...query, isUnlimited }, this.#limits, (error, result) =>
              result ? resolve(result) : reject(error),
            ),
          ),
      );
    return attempt(false).catch((timeout: QuorliteError) => {
      if (timeout.code !== 'SQL_TIMEOUT') throw timeout;
      return attempt(true);
    });
  }

  async value(sql: string, ...params: SqlValue[]): Promise<SqlValue> {
    return (await this.rows(sql, ...params))[0]![0]!;
  }

  async number(sql: string, ...params: SqlValue[]): Promise<number> {
    return Number(await this.value(sql, ...params));
  }

  settings(patch?: { readonly [name: string]: number }): Promise<{ [name: string]: number }> {
    const { settings } = this.#client;
    return this.#withRetries(() =>
      patch ? settings.set(patch, this.#limits) : settings.get(this.#limits),
    );
  }

  async columnsOf(table: string): Promise<TargetColumn[] | null> {
    const rows = await this.rows<[string, string, number]>(
      `SELECT name, type, "notnull" OR (pk AND type = 'INTEGER') FROM pragma_table_info(?)`,
      table,
    );
    if (rows.length === 0) return null;
    return rows.map(([name, type, required]) => ({ name, type, isRequired: Boolean(required) }));
  }

  async generatedOf(table: string): Promise<string[]> {
    const sql = 'SELECT name FROM pragma_table_xinfo(?) WHERE hidden > 1';
    return (await this.rows<[string]>(sql, table)).flat();
  }

  async schema(): Promise<LiveSchema> {
    const rows = await this.rows<[string, string, string, string]>(
      'SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE sql NOTNULL',
    );
    return new Map(
      rows.map(([type, name, table, sql]) => {
        const meaning = classifyStatement(sql);
        const module = meaning.verb === 'create' ? meaning.module : null;
        return [objectKey(type, name), { type, name, table, sql, module, line: 0 }];
      }),
    );
  }

  async unfinished(): Promise<UnfinishedImport | null> {
    if ((await this.columnsOf(JOURNAL)) === null) return null;
    const { columns, rows } = await this.#read(`SELECT * FROM ${JOURNAL}`, []);
    return toObjects<UnfinishedImport>(columns, rows, 'auto')[0] ?? null;
  }

  async usedPages(): Promise<number> {
    return (await this.number('PRAGMA page_count')) - (await this.number('PRAGMA freelist_count'));
  }

  /** Deletes staging data, which aborts an unpublished import. Resolves to the log index. */
  async sweep(id: string): Promise<number> {
    for (;;) {
      const { counts, index } = await this.send({ type: 'sweep', id });
      if (counts.size === 0) return index;
    }
  }

  /** Requests are idempotent, so they are retried whatever their outcome. */
  send(request: ImportRequest): Promise<{ counts: Map<string, number>; index: number }> {
    const statements = [{ sql: `import.${request.type}`, params: [encodeImportRequest(request)] }];
    const operation = { op: 'txn', statements, slow: true, calls: true, imports: true } as const;
    const factor = request.type === 'publish' ? PUBLISH_FACTOR : 1;
    const { signal } = this.#limits;
    const limits = {
      ...this.#limits,
      // Node.js warns about a signal with more than ten listeners.
      signal: signal && (AbortSignal.any?.([signal]) ?? signal),
      timeoutMs: Math.min(2 ** 31 - 1, factor * this.#limits.timeoutMs),
    };
    return this.#withRetries(async () => {
      const outcome = await new Promise<CommandOutcome>((done) =>
        this.#driver.write(
          (out) => writeOperation(out, operation),
          limits,
          done,
          operationCode(operation),
        ),
      );
      if (!outcome.ok) throw outcome.error;
      const [result] = statementsOf(outcome.result) as unknown as [{ rows?: [string, number][] }];
      return { counts: new Map(result.rows), index: outcome.index };
    });
  }

  #withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    const { signal, timeoutMs } = this.#limits;
    const until = this.#driver.monotonicMs() + timeoutMs;
    let reason: QuorliteError | undefined;
    return retry(attempt, ({ error, wasInDoubt }) => {
      if (!isTransient(error)) {
        const staysInDoubt =
          wasInDoubt && error instanceof QuorliteError && !CONCLUSIVE.includes(error.code);
        throw staysInDoubt ? amendError(error, { outcome: 'unknown' }) : error;
      }
      // The next leader may have disk space. If none has, this error is the most useful one.
      if (reason?.code !== 'STORAGE_FAILED') reason = error;
      if (this.#driver.monotonicMs() < until) return this.#driver.pause(RETRY_MS, signal);
      const isInDoubt = wasInDoubt || error.outcome !== 'not-applied';
      throw isInDoubt ? amendError(reason, { outcome: 'unknown' }) : reason;
    });
  }
}

function isTransient(error: unknown): error is QuorliteError {
  return error instanceof QuorliteError && (error.retryable || ALSO_RETRIED.includes(error.code));
}
