/** What an import asks of the cluster, how long it waits for it, and which failures it outlasts. */
import type { Client } from '../client/contract.ts';
import type { Driver } from '../client/driver.ts';
import { statementsOf } from '../client/results.ts';
import { amendError, QuorliteError } from '../wire/error.ts';
import { releaseOf } from '../wire/feature-level.ts';
import {
  encodeImportRequest,
  type ImportRequest,
  type ImportState,
  JOURNAL,
  objectKey,
} from '../wire/import-steps.ts';
import { writeOperation } from '../wire/operation.ts';
import type { CommandOutcome } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import type { ImportOptions, ImportPreview } from './contract.ts';
import type { LiveSchema } from './plan/survey.ts';
import type { Target } from './source.ts';
import { meaningOf } from './sql/statements.ts';

const TIMEOUT_MS = 60_000;
/** Publishing runs a whole script, if there is one. */
const PUBLISH_FACTOR = 10;
const RETRY_MS = 200;
/** Reading gives way to others after so long; where the clock stands still, after so many parts. */
const TURN_MS = 10;
const TURN_PARTS = 256;

/** An import that has begun, and is not swept away. */
export interface Unfinished {
  readonly id: string;
  readonly name: string;
  readonly state: ImportState;
  readonly slices: number;
  readonly checksum: number;
}

/** See the file's comment. */
export class Cluster implements Target {
  readonly #client: Client;
  readonly #driver: Driver;
  readonly #limits: { readonly signal: AbortSignal | undefined; readonly timeoutMs: number };
  #turnEnds = 0;
  #turnParts = 0;

  constructor(client: Client, driver: Driver, { signal, timeoutMs = TIMEOUT_MS }: ImportOptions) {
    this.#client = client;
    this.#driver = driver;
    this.#limits = { signal, timeoutMs };
  }

  /** Lets the loop serve others now and then. Throws `ABORTED`. */
  async giveWay(): Promise<void> {
    const { signal } = this.#limits;
    if (
      this.#driver.monotonicMs() < this.#turnEnds &&
      ++this.#turnParts < TURN_PARTS &&
      !signal?.aborted
    )
      return;
    await this.#driver.pause(0, signal);
    this.#turnEnds = this.#driver.monotonicMs() + TURN_MS;
    this.#turnParts = 0;
  }

  async rows<Row extends SqlValue[]>(sql: string, ...params: SqlValue[]): Promise<Row[]> {
    const options = { ...this.#limits, integers: 'auto' } as const;
    return (await this.#patiently(() => this.#client.queryRaw(sql, params, options))).rows as Row[];
  }

  async number(sql: string, ...params: SqlValue[]): Promise<number> {
    return Number((await this.rows(sql, ...params))[0]![0]);
  }

  settings(patch?: { readonly [name: string]: number }): Promise<{ [name: string]: number }> {
    const { settings } = this.#client;
    return this.#patiently(() =>
      patch ? settings.set(patch, this.#limits) : settings.get(this.#limits),
    );
  }

  async columnsOf(table: string): Promise<ImportPreview['columns'] | null> {
    const rows = await this.rows<[string, string]>(
      'SELECT name, type FROM pragma_table_info(?)',
      table,
    );
    return rows.length === 0 ? null : rows.map(([name, type]) => ({ name, type }));
  }

  async generatedOf(table: string): Promise<string[]> {
    return (
      await this.rows<[string]>('SELECT name FROM pragma_table_xinfo(?) WHERE hidden > 1', table)
    ).flat();
  }

  async schema(): Promise<LiveSchema> {
    const rows = await this.rows<[string, string, string, string]>(
      'SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE sql NOTNULL',
    );
    return new Map(
      rows.map(([type, name, table, sql]) => {
        const meaning = meaningOf(sql);
        const module = meaning.verb === 'create' ? meaning.module : null;
        return [objectKey(type, name), { type, name, table, sql, module, line: 0 }];
      }),
    );
  }

  async unfinished(): Promise<Unfinished | null> {
    if ((await this.columnsOf(JOURNAL)) === null) return null;
    return this.#patiently(() =>
      this.#client.queryOne<Unfinished>(`SELECT * FROM ${JOURNAL}`, [], {
        ...this.#limits,
        integers: 'auto',
      }),
    );
  }

  async usedPages(): Promise<number> {
    try {
      return (
        (await this.number('PRAGMA page_count')) - (await this.number('PRAGMA freelist_count'))
      );
    } catch (error) {
      throw (error as QuorliteError).code === 'SQL_NOT_ALLOWED' ? tooOld() : error;
    }
  }

  /** Deletes all that is left of an import, and gives it up unless it is published. Resolves to the index behind that. */
  async sweep(id: string): Promise<number> {
    for (;;) {
      const { counts, index } = await this.send({ type: 'sweep', id });
      if (counts.size === 0) return index;
    }
  }

  /** Every request may come twice, so it is sent again whatever became of it. */
  send(request: ImportRequest): Promise<{ counts: Map<string, number>; index: number }> {
    const statements = [{ sql: `import.${request.type}`, params: [encodeImportRequest(request)] }];
    const operation = { op: 'txn', statements, slow: true, calls: true, imports: true } as const;
    const factor = request.type === 'publish' ? PUBLISH_FACTOR : 1;
    const limits = {
      ...this.#limits,
      timeoutMs: Math.min(2 ** 31 - 1, factor * this.#limits.timeoutMs),
    };
    return this.#patiently(async () => {
      const outcome = await new Promise<CommandOutcome>((done) =>
        this.#driver.write((out) => writeOperation(out, operation), limits, done),
      );
      if (!outcome.ok) throw outcome.error.statement === 0 ? tooOld() : outcome.error;
      const [result] = statementsOf(outcome.result) as unknown as [{ rows?: [string, number][] }];
      return { counts: new Map(result.rows), index: outcome.index };
    });
  }

  async #patiently<T>(ask: () => Promise<T>): Promise<T> {
    const { signal, timeoutMs } = this.#limits;
    let isInDoubt = false;
    let reason: QuorliteError | undefined;
    for (
      const until = this.#driver.monotonicMs() + timeoutMs;
      ;
      await this.#driver.pause(RETRY_MS, signal)
    ) {
      try {
        return await ask();
      } catch (error) {
        if (!mayPass(error)) throw error;
        isInDoubt ||= error.outcome !== 'not-applied';
        // The next leader may have room; where there is none, this says why.
        if (reason?.code !== 'STORAGE_FAILED') reason = error;
        if (this.#driver.monotonicMs() >= until)
          throw isInDoubt ? amendError(reason, { outcome: 'unknown' }) : reason;
      }
    }
  }
}

function mayPass(error: unknown): error is QuorliteError {
  return (
    error instanceof QuorliteError &&
    (error.retryable || /^(SESSION_EXPIRED|RESULT_NOT_KEPT|STORAGE_FAILED)$/.test(error.code))
  );
}

/** Nodes of 0.1 do not tell their pages, and take a request for a statement of SQL. */
function tooOld(): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', `import needs ${releaseOf(2)} on all nodes`);
}
