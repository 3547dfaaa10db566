/**
 * `db.transaction()` without a mode: optimistic transactions. The first read fixes a log index. At the commit, a
 * guard fails with `CONFLICT` if a table that was read has changed since, and the callback runs
 * again. So a successful transaction has read one snapshot, and a callback that threw on
 * inconsistent reads also runs again. Writes are buffered, and a read of a table that they change
 * is rejected.
 */

import { Tokens } from '../sql/tokenizer.ts';
import { hardLimitMs, startCountdown } from '../util/deadline.ts';
import { badRequest, QuorliteError } from '../util/error.ts';
import { backoff } from '../util/retry.ts';
import { checkLock } from '../wire/modules/locks/fencing.ts';
import type { Statement } from '../wire/operation.ts';
import type { Params } from '../wire/value.ts';
import { aborted } from './abort.ts';
import {
  checkOptions,
  copyParams,
  FENCED_OPTIONS,
  type FillLimits,
  statementText,
} from './call-options.ts';
import type {
  Client,
  DecodeOptions,
  IntegerMode,
  Row,
  Sql,
  Transaction,
  WriteOptions,
} from './contract.ts';
import type { CallLimits, Driver, DriverResult } from './driver.ts';
import { atMostOne, exactlyOne } from './results.ts';
import { toObjects } from './rows.ts';

/**
 * Marker that precedes the written tables of an explained statement. No table can have this name.
 */
const WRITTEN = '';

const OPTIONS: readonly string[] = ['mode', 'slow', 'decode', ...FENCED_OPTIONS];
const STATEMENT = 'a statement of this transaction';

const MAX_ATTEMPTS = 10;
/** Backoff after the first conflict. It doubles, with jitter. */
const FIRST_PAUSE_MS = 4;
const MAX_PAUSE_MS = 250;

/** A no-op for commits in which only the guard matters. */
const NO_CHANGE: Statement = { sql: 'SELECT 1' };

export function createTransactions(
  driver: Driver,
  txn: Client['txn'],
  integers: IntegerMode,
  callLimits: FillLimits,
): <T>(
  body: (tx: Transaction) => Promise<T>,
  options?: WriteOptions & DecodeOptions,
) => Promise<T> {
  async function transaction<T>(
    body: (tx: Transaction) => Promise<T>,
    options?: WriteOptions & DecodeOptions,
  ): Promise<T> {
    checkOptions('transaction', options, OPTIONS);
    const lock = checkLock(options?.lock, driver.database);
    const given = callLimits(options);
    const { signal } = given;
    if (signal?.aborted) throw aborted(signal, 'not-applied');
    const deadline = driver.monotonicMs() + hardLimitMs(given);
    const leftMs = startCountdown(given, () => driver.monotonicMs());
    const limits = (): CallLimits => ({ ...given, timeoutMs: leftMs() });
    for (let attempt = 1; ; attempt++) {
      const attempted = new Attempt(driver, limits, ({ columns, rows }) =>
        toObjects(columns, rows, integers, options?.decode),
      );
      const done = await attempted.run(body);
      const commit = { ...limits(), slow: options?.slow, lock };
      const conflict = await attempted.commit(txn, commit, done.ok);
      if (conflict === null) {
        if (done.ok) return done.value;
        throw done.error;
      }
      const pause = backoff([FIRST_PAUSE_MS, MAX_PAUSE_MS], attempt);
      if (attempt === MAX_ATTEMPTS || driver.monotonicMs() + pause >= deadline) throw conflict;
      await driver.pause(pause * (0.5 + driver.random()), signal);
    }
  }
  return transaction;
}

function nothing(): void {}

/** A write is sent at the commit, and a read may wait for the first one. */
function copyStatement(text: string | Sql, given?: Params): ReturnType<typeof statementText> {
  const { sql, params } = statementText(text, given);
  return { sql, params: copyParams(params) };
}

type Run<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; error: unknown };

/** One run of the callback. */
class Attempt implements Transaction {
  readonly #driver: Driver;
  readonly #limits: () => CallLimits;
  readonly #objects: (result: DriverResult) => unknown[];
  readonly #tables: Set<string> = new Set();
  readonly #writes: Statement[] = [];
  readonly #written: WrittenTables;
  /** The pending read that will fix the snapshot. Other reads wait for it. */
  #first: Promise<void> | null = null;
  #fixed = false;
  #index = 0;
  /**
   * Whether a read saw a later index. Then only the guard can show that all reads saw the same
   * data.
   */
  #mixed = false;
  #ended = false;

  constructor(
    driver: Driver,
    limits: () => CallLimits,
    objects: (result: DriverResult) => unknown[],
  ) {
    this.#driver = driver;
    this.#written = new WrittenTables(driver);
    this.#limits = limits;
    this.#objects = objects;
  }

  async run<T>(body: (tx: Transaction) => Promise<T>): Promise<Run<T>> {
    try {
      return { ok: true, value: await body(this) };
    } catch (error) {
      return { ok: false, error };
    }
  }

  /**
   * Commits the buffered writes if the callback succeeded. Returns the `CONFLICT` error or null,
   * and throws other errors.
   */
  async commit(
    txn: Client['txn'],
    options: WriteOptions,
    ok: boolean,
  ): Promise<QuorliteError | null> {
    this.#ended = true;
    const statements = ok && this.#writes.length > 0 ? this.#writes : [NO_CHANGE];
    if (statements[0] === NO_CHANGE && !this.#mixed) return null;
    const tables = [...this.#tables].sort();
    const guard = this.#fixed ? { index: this.#index, tables } : undefined;
    const lock = statements[0] === NO_CHANGE ? undefined : options.lock;
    try {
      // The rows are discarded, so duplicate column names must not be an error.
      await txn(statements, { ...options, guard, lock, format: 'arrays' });
      return null;
    } catch (error) {
      if (error instanceof QuorliteError && error.code === 'CONFLICT') return error;
      if (ok) throw error;
      return null;
    }
  }

  async query<T = Row>(text: string | Sql, params?: Params, options?: never): Promise<T[]> {
    checkOptions(STATEMENT, options, []);
    return this.#objects(await this.#read(text, params)) as T[];
  }

  async queryOne<T = Row>(text: string | Sql, params?: Params, options?: never): Promise<T> {
    return exactlyOne(await this.query<T>(text, params, options));
  }

  async queryOptional<T = Row>(
    text: string | Sql,
    params?: Params,
    options?: never,
  ): Promise<T | undefined> {
    return atMostOne(await this.query<T>(text, params, options));
  }

  execute(text: string | Sql, params?: Params, options?: never): void {
    checkOptions(STATEMENT, options, []);
    this.#check();
    this.#writes.push(copyStatement(text, params));
  }

  #check(): void {
    if (!this.#ended) return;
    throw badRequest('the transaction has finished; await every call inside its callback');
  }

  /** Nodes cannot see the buffered writes, so a read that would miss one is rejected. */
  async #read(text: string | Sql, params: Params | undefined): Promise<DriverResult> {
    const before = this.#writes.slice();
    const result = await this.#readNow(copyStatement(text, params));
    if (before.length === 0) return result;
    const table = await this.#written.among(result.tables ?? [], before, this.#limits());
    if (table === undefined) return result;
    throw badRequest(
      `this read cannot see the transaction's writes to ${table}: they are buffered until the commit`,
      'read before you write, or use begin() or txn(), whose statements see earlier writes',
    );
  }

  async #readNow(statement: ReturnType<typeof statementText>): Promise<DriverResult> {
    for (;;) {
      this.#check();
      if (this.#fixed) return this.#send(statement, false);
      if (this.#first === null) {
        const first = this.#send(statement, true);
        this.#first = first.then(nothing, nothing);
        try {
          return await first;
        } finally {
          this.#first = null;
        }
      }
      await this.#first;
    }
  }

  /** The first read is linearizable. The others only need to reach its index. */
  #send(statement: ReturnType<typeof statementText>, first: boolean): Promise<DriverResult> {
    return new Promise((resolve, reject) => {
      const query = {
        ...statement,
        consistency: first ? ('linearizable' as const) : ('session' as const),
        minIndex: first ? undefined : this.#index,
        tables: true,
      };
      this.#driver.query(query, this.#limits(), (error, result) => {
        if (result === null) {
          reject(error);
          return;
        }
        if (first) {
          this.#fixed = true;
          this.#index = result.index;
        } else if (result.index !== this.#index) {
          this.#mixed = true;
        }
        for (const table of result.tables ?? []) this.#tables.add(table);
        resolve(result);
      });
    });
  }
}

/**
 * The tables that the buffered writes will change. Each write is explained once by a node, because
 * triggers and foreign keys change more than the SQL names. The SQL is used if that fails, as it does for a
 * write that depends on a buffered schema change.
 */
class WrittenTables {
  readonly #driver: Pick<Driver, 'query'>;
  readonly #known: Promise<readonly string[]>[] = [];

  constructor(driver: Pick<Driver, 'query'>) {
    this.#driver = driver;
  }

  /** Returns the first of `tables` (lower case) that one of the writes changes. */
  async among(
    tables: readonly string[],
    writes: readonly Statement[],
    limits: CallLimits,
  ): Promise<string | undefined> {
    if (tables.length === 0) return undefined;
    const written = writes.map((write, i) => (this.#known[i] ??= this.#explain(write, limits)));
    const names = new Set((await Promise.all(written)).flat());
    return tables.find((table) => names.has(table));
  }

  #explain({ sql, params }: Statement, limits: CallLimits): Promise<readonly string[]> {
    const query = {
      sql: `EXPLAIN ${sql}`,
      params: params as Params | undefined,
      consistency: 'session' as const,
      minIndex: undefined,
      tables: true,
    };
    return new Promise((resolve) => {
      this.#driver.query(query, limits, (_error, result) => {
        const [mark, ...tables] = result?.tables ?? [];
        resolve(mark === WRITTEN ? tables : namedBy(sql));
      });
    });
  }
}

/** The table that a statement names after INTO, UPDATE or DELETE FROM. */
function namedBy(sql: string): readonly string[] {
  for (const tokens = new Tokens(sql); tokens.token !== ''; tokens.next()) {
    if (!tokens.take('INTO') && !tokens.take('UPDATE') && !tokens.take('DELETE', 'FROM')) continue;
    if (tokens.take('OR')) tokens.next();
    const name = tokens.name();
    return [(tokens.take('.') ? tokens.name() : name).toLowerCase()];
  }
  return [];
}
