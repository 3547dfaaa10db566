/**
 * Serves live queries and cached queries, and checks whether a client's cached result is still
 * current.
 */

import { asQuorliteError, badRequest, type QuorliteError } from '../../util/error.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import { CACHED, LIVE, withHead } from '../../wire/live.ts';
import { MeteredReader, STATEMENT_OVERHEAD_BYTES } from '../../wire/metered-reader.ts';
import { valuesText } from '../../wire/row-diff.ts';
import { type Params, readParams, toSqlParams } from '../../wire/value.ts';
import type { Callback, QueryRequest, QueryResult } from '../contract.ts';
import { ADMIN } from '../pools.ts';
import { changedAt, Dependencies, type Query, type Sources } from './dependencies.ts';
import { LiveQueries } from './live-queries.ts';
import { type QueryDeps, stateIfExists } from './query-deps.ts';

/** The number of databases whose dependencies are cached. */
const MAX_CACHED_SCHEMAS = 128;

export class TrackedReads {
  readonly #deps: QueryDeps;
  readonly #live: LiveQueries;
  /** By the state machine of `main`. The entries would otherwise keep it in memory after a snapshot has replaced it. */
  readonly #dependencies = new WeakMap<object, Map<DatabaseId, Dependencies>>();

  constructor(deps: QueryDeps) {
    this.#deps = deps;
    this.#live = new LiveQueries(deps, (query) => this.#sourcesOf(query));
  }

  /** Runs a `LIVE` or `CACHED` request that has passed the read gate. Returns a cancel function. */
  run(request: QueryRequest, done: Callback<QueryResult>): () => void {
    try {
      const { database = MAIN_ID } = request;
      const [sql, encoded, version, wait] = argumentsOf(request);
      const params = readParams(new MeteredReader(STATEMENT_OVERHEAD_BYTES, encoded));
      const query = { database, sql, params: toSqlParams(params as Params) };
      if (request.sql === CACHED) return this.#cached(request, query, version, done);
      const { timeoutMs, scope, timeZone, deadlineMs, maxRows, maxBytes, owner = ADMIN } = request;
      const follower = {
        owner,
        database,
        version,
        waitMs: Math.min(wait, timeoutMs),
        timeoutMs,
        done,
      };
      // Only callers with the same scope, time zone and limits share a result.
      const bounds = { scope, timeZone, deadlineMs, maxRows, maxBytes };
      const key = valuesText([database, sql, encoded, JSON.stringify(bounds)]);
      return this.#live.follow(key, { ...query, ...bounds }, follower);
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
      return () => {};
    }
  }

  close(error: QuorliteError): void {
    this.#live.close(error);
  }

  #cached(
    request: QueryRequest,
    query: Query,
    known: string,
    done: Callback<QueryResult>,
  ): () => void {
    const { gate, stateMachine } = this.#deps;
    const sources = this.#sourcesOf(query);
    const version = this.#versionOf(query, sources);
    if (version !== '' && version === known) {
      done(null, {
        ...withHead(version),
        index: stateMachine().applied.index,
        lagMs: gate.lagNow(),
      });
      return () => {};
    }
    return gate.query({ ...request, ...query, consistency: 'stale' }, (error, result) => {
      // A sliced read saw some state between its start and now, so the version holds only if it is
      // unchanged.
      const head = version === this.#versionOf(query, sources) ? version : '';
      done(error, result && { ...result, ...withHead(head, result) });
    });
  }

  /**
   * A version that is equal on all nodes where these sources give equal rows, or '' if there is
   * none.
   */
  #versionOf({ database }: Query, { tables, isVolatile }: Sources): string {
    const machine = stateIfExists(this.#deps.stateMachine, database);
    if (machine === null) return '';
    const { index, term } = machine.applied;
    const last = Math.max(...tables.map((table) => changedAt(machine, table)));
    // The term is included because a cluster without fsync can lose its log tail and reuse those
    // indexes.
    const version = `${this.#deps.gate.deps.history()}.${term}.${last}${database ? `.${database}` : ''}`;
    return isVolatile || last > index ? '' : version;
  }

  #sourcesOf(query: Query): Sources {
    const { database = MAIN_ID } = query;
    const machine = this.#deps.stateMachine(database);
    const main = this.#deps.stateMachine();
    const cached = this.#dependencies.get(main) ?? new Map<DatabaseId, Dependencies>();
    if (!cached.get(database)?.holdFor(machine)) {
      this.#dependencies.set(main, cached);
      cached.set(database, new Dependencies(machine));
      if (cached.size > MAX_CACHED_SCHEMAS) cached.delete(cached.keys().next().value!);
    }
    return cached.get(database)!.of(query);
  }
}

function argumentsOf({ sql: name, params }: QueryRequest): [string, Uint8Array, string, number] {
  const [sql, encoded, version, waitMs = 0]: readonly unknown[] = Array.isArray(params)
    ? params
    : [];
  if (name !== LIVE && name !== CACHED) throw badRequest(`unknown read operation ${name}`);
  const areTexts = typeof sql === 'string' && typeof version === 'string';
  if (areTexts && encoded instanceof Uint8Array && typeof waitMs === 'number' && waitMs >= 0) {
    return [sql, encoded, version, waitMs];
  }
  throw badRequest(
    `${name} requires SQL, encoded parameters, a version and a wait time in milliseconds`,
  );
}
