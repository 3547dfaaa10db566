/** Translates reads and writes to rqlite's requests and consistency levels. */

import type { CallLimits, DriverQuery, DriverResult } from '../../../../client/driver.ts';
import { statementsOf } from '../../../../sql/statements.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import { MAIN } from '../../../../wire/databases.ts';
import type { DecodedStatement } from '../../../../wire/operation.ts';
import { decodeOperation } from '../../../../wire/operation-reader.ts';
import type { CommandOutcome, StatementResult } from '../../../../wire/result.ts';
import type { Address } from './address.ts';
import { statementError, unexpectedResponse } from './errors.ts';
import { type RqliteResponse, resultOf, type Sent, statementsJson, verbOf } from './json.ts';
import type { RqliteOptions } from './options.ts';
import { Exchange } from './requests.ts';

export class Rqlite {
  readonly #exchange: Exchange;
  readonly #level: string;
  readonly #database: string;

  constructor({ urls, login, level, database = MAIN }: Address, options: RqliteOptions) {
    this.#exchange = new Exchange(urls, { ...options, token: options.token ?? login });
    this.#level = level;
    this.#database = database;
  }

  /** The path of the call's database. rqlite itself has no such paths, and rejects them. */
  #base({ target }: CallLimits): string {
    const name = target?.name ?? this.#database;
    return name === MAIN ? '' : `/databases/${name}`;
  }

  async query(query: DriverQuery, limits: CallLimits): Promise<DriverResult> {
    const path = `${this.#base(limits)}/db/query?blob_array&level=${this.#levelOf(query)}`;
    const body = statementsJson([singleStatement(query as Sent)]);
    const [result] = (await this.#exchange.send({ path, body, writes: false }, limits)).results;
    if (result === undefined) throw unexpectedResponse('not-applied');
    if (result.error !== undefined) throw statementError(result);
    const { columns = [], rows = [] } = resultOf(result, query.sql);
    return { columns, rows, index: 0, lagMs: null };
  }

  /**
   * rqlite cannot wait for a log index, so a read that must see a write uses the level of
   * linearizable reads.
   */
  #levelOf({ consistency, minIndex }: DriverQuery): string {
    if (minIndex || consistency === 'linearizable' || consistency === 'session') return this.#level;
    if (consistency === 'stale' || consistency.maxLagMs > 2 ** 40) return 'none';
    // For rqlite, a freshness of zero means unbounded.
    if (consistency.maxLagMs < 1) return this.#level;
    return `none&freshness=${Math.floor(consistency.maxLagMs)}ms&freshness_strict`;
  }

  /** Returns null for an operation that is not SQL. */
  async write(encoded: Uint8Array, limits: CallLimits): Promise<CommandOutcome | null> {
    const operation = decodeOperation(encoded);
    switch (operation.op) {
      case 'execute':
        return this.#execute(singleStatement(operation), limits);
      case 'txn':
        if (operation.guard || operation.statements.some(({ call, expect }) => call || expect)) {
          throw new QuorliteError(
            'NOT_SUPPORTED',
            'with rqlite, a write supports only SQL statements, without expect, guard or lock',
          );
        }
        return this.#txn(operation.statements, limits);
      case 'batch':
        if (operation.lock) throw new QuorliteError('NOT_SUPPORTED', 'rqlite has no locks');
        return this.#batch(statementsOf(operation.sql), operation.atomic, limits);
      default:
        return null;
    }
  }

  async #execute(statement: Sent, limits: CallLimits): Promise<CommandOutcome> {
    const { results, raft_index: index = 0 } = await this.#send([statement], false, limits);
    const first = results[0]!;
    if (first.error !== undefined) throw statementError(first);
    return {
      ok: true,
      index,
      result: { type: 'statement', result: resultOf(first, statement.sql) },
    };
  }

  async #txn(statements: readonly DecodedStatement[], limits: CallLimits): Promise<CommandOutcome> {
    const runs = statements
      .map(singleStatement)
      .flatMap(({ sql, params, many = [params] }, at) =>
        many.map((list) => ({ sql, params: list, at })),
      );
    const response = await this.#send(runs, true, limits);
    const byStatement = statements.map((): StatementResult[] => []);
    response.results.forEach((result, i) => {
      const { sql, at } = runs[i]!;
      if (result.error !== undefined) throw statementError(result, at);
      byStatement[at]!.push(resultOf(result, sql));
    });
    const results = byStatement.map(sumOf);
    return { ok: true, index: response.raft_index ?? 0, result: { type: 'statements', results } };
  }

  async #batch(
    statements: readonly Sent[],
    atomic: boolean,
    limits: CallLimits,
  ): Promise<CommandOutcome> {
    const response = await this.#send(statements, atomic, limits);
    const results = response.results.map((result, at) => {
      if (result.error === undefined) return resultOf(result, statements[at]!.sql);
      const error = statementError(result, at);
      if (atomic) throw error;
      return { error };
    });
    return { ok: true, index: response.raft_index ?? 0, result: { type: 'statements', results } };
  }

  /**
   * Never uses `/db/request`, where a transaction continues after a statement that does not
   * compile, and commits.
   */
  async #send(
    statements: readonly Sent[],
    atomic: boolean,
    limits: CallLimits,
  ): Promise<RqliteResponse> {
    if (statements.length === 0) return { results: [] };
    for (const { sql } of statements) checkWritable(sql);
    const path = `${this.#base(limits)}/db/execute?blob_array&raft_index${atomic ? '&transaction' : ''}`;
    const response = await this.#exchange.send(
      { path, body: statementsJson(statements), writes: true },
      limits,
    );
    const missing = statements.length - response.results.length;
    const hasStopped = atomic && response.results.at(-1)?.error !== undefined;
    if (missing < 0 || (missing > 0 && !hasStopped)) throw unexpectedResponse('unknown');
    return response;
  }

  async ready(limits: CallLimits): Promise<void> {
    await this.#exchange.send({ path: '/readyz', body: null, writes: false }, limits);
  }

  close(): void {
    this.#exchange.close();
  }
}

/** Given several statements in one string, rqlite would commit those before a failure. */
function singleStatement<S extends Sent>(statement: S): S {
  const { length } = statementsOf(statement.sql);
  if (length === 1) return statement;
  if (length === 0) throw badRequest('the SQL contains no statement');
  throw new QuorliteError('SQL_ERROR', 'more than one statement: send a batch or a transaction');
}

/** A BEGIN would capture the writes of all clients. A SELECT in a write request returns no rows. */
function checkWritable(sql: string): void {
  const verb = verbOf(sql);
  if (/^(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE)$/.test(verb)) {
    throw new QuorliteError('SQL_NOT_ALLOWED', `${verb} is not allowed: use txn or batch`);
  }
  if (verb === 'SELECT' || verb === 'VALUES') {
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `rqlite returns no rows for ${verb} in a write: use query, or RETURNING`,
    );
  }
}

/** Combines the executions of one statement. */
function sumOf(runs: readonly StatementResult[]): StatementResult {
  return {
    rowsAffected: runs.reduce((sum, { rowsAffected }) => sum + rowsAffected, 0),
    lastInsertRowid: runs.findLast((run) => run.lastInsertRowid !== 0)?.lastInsertRowid ?? 0,
    columns: runs[0]?.columns,
    rows: runs.flatMap(({ rows = [] }) => rows),
  };
}
