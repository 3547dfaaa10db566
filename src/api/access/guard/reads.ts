/**
 * Access checks for reads: rate limit, scopes and queueing. Validity is checked again before rows or an error are
 * returned, so a read that ran after a revocation reveals nothing. An error can quote a row. If the leader runs the
 * read, it also checks the token, because this node may not have applied the revocation.
 */

import type {
  Callback,
  NodeService,
  QueryRequest,
  QueryResult,
  QueryStream,
} from '../../../node/contract.ts';
import { shareOfRead } from '../../../node/reads/fairness.ts';
import { foldCase } from '../../../sql/names.ts';
import { tablesIn } from '../../../state-machine/modules/changes/state.ts';
import { tokenEnded } from '../../../state-machine/modules/tokens.ts';
import { QuorliteError } from '../../../util/error.ts';
import { mayTouch, type TableScope } from '../../../wire/access/scope.ts';
import { CACHED, LIVE, type Rows } from '../../../wire/live.ts';
import { CHANGES } from '../../../wire/modules/changes/operations.ts';
import { LIST as LIST_DATABASES } from '../../../wire/modules/databases.ts';
import { isMoveRead } from '../../../wire/modules/moves.ts';
import { isAdminRead } from '../../../wire/modules/operations.ts';
import { EVENTS } from '../../../wire/modules/topics/operations.ts';
import type { BoundValue } from '../../../wire/value.ts';
import { filterPage } from '../../modules/changes/table-filter.ts';
import { boundedChanges, boundedEvents } from './event-limits.ts';
import { type Guard, runQueued, thrownBy } from './guard.ts';
import { checkCall, checkRight, forbiddenWhenRestricted } from './rights.ts';

/** The memory of an empty `Uint8Array`. */
const BLOB_BYTES = 200;

type Run<T> = (request: QueryRequest, done: Callback<T>) => () => void;

export function guardedQuery(guard: Guard): NodeService['query'] {
  const { service, limits } = guard.context;
  const run: Run<QueryResult> = (request, done) =>
    service.query(request, (error, result) => {
      let visible: QueryResult | null = null;
      const refusal =
        validityError(guard) ??
        error ??
        thrownBy(() => void (visible = visibleResult(guard, request, result!)));
      done(refusal, visible);
    });
  return (request, done) => read(guard, request, limits, run, done);
}

export function guardedStream(guard: Guard): NodeService['stream'] {
  const unlimited = { maxReadRows: Infinity, maxReadBytes: Infinity };
  const run: Run<QueryStream> = (request, done) =>
    guard.context.service.stream(request, (error, stream) => {
      let guarded: QueryStream | null = null;
      const refusal =
        validityError(guard) ??
        error ??
        thrownBy(() => void (guarded = whileValid(guard, request, stream!)));
      if (refusal) stream?.close();
      done(refusal, guarded);
    });
  return (request, done) => read(guard, { ...request, call: false }, unlimited, run, done);
}

function read<T>(
  guard: Guard,
  given: QueryRequest,
  defaults: { readonly maxReadRows: number; readonly maxReadBytes: number },
  run: Run<T>,
  done: Callback<T>,
): () => void {
  const { share, limits, lifetime } = guard;
  // A read that may wait for a change takes no queue slot.
  const mayWait = given.call && given.sql !== CACHED;
  const database = shareOfRead(given);
  let { params } = given;
  let isOver = false;
  let stop: (() => unknown) | undefined;
  let stopListening: (() => void) | undefined;
  let release: (() => void) | undefined;

  function leave(): void {
    isOver = true;
    stopListening?.();
    release?.();
    share?.reading.delete(given);
  }
  function finish(error: QuorliteError | null, value: T | null): void {
    if (isOver) return;
    leave();
    guard.audit('all', given, error, given.database);
    done(error, value);
  }
  function admit(): void {
    params = admitRead(guard, given);
    if (given.call && given.sql === LIVE && !isOver)
      release = share?.quotas.hold('liveQueries', database);
    else if (mayWait && !isOver) release = guard.hold(guard.context.pools.moduleReads, database);
  }
  function start(timeoutMs: number, ran: Callback<T>): () => void {
    if (!mayWait) share?.reading.add(given);
    const request: QueryRequest = Object.assign({}, given, {
      params,
      timeoutMs,
      client: share ?? given.client,
      scope: guard.readScope,
      owner: guard.poolOwner,
      token: share ? guard.holder.name : undefined,
      tokenId: guard.holder.kind === 'token' ? guard.holder.id : undefined,
      staysHere: listsOwnDatabases(guard, given) || undefined,
      deadlineMs: limits.timeMs,
      maxRows: limits.rows
        ? Math.min(limits.rows, given.maxRows ?? defaults.maxReadRows)
        : given.maxRows,
      maxBytes: limits.bytes
        ? Math.min(limits.bytes, given.maxBytes ?? defaults.maxReadBytes)
        : given.maxBytes,
    });
    return run(request, ran);
  }

  guard.whenAllowed('read', (error) => {
    const refusal = error ?? thrownBy(admit);
    if (refusal) finish(refusal, null);
    if (isOver) return;
    const job = {
      client: given.client ?? guard,
      database,
      bytes: bytesOf(given),
      timeoutMs: given.timeoutMs,
    };
    stop = runQueued(mayWait ? undefined : share?.reads, job, start, finish);
    if (isOver) return;
    stopListening = lifetime.onEnd((why) => {
      stop?.();
      finish(why, null);
    });
  });
  return () => {
    leave();
    stop?.();
  };
}

/** Approximate memory held by a queued read. */
function bytesOf({ sql, params = [] }: QueryRequest): number {
  let bytes = sql.length;
  for (const value of Array.isArray(params) ? params : Object.values(params))
    bytes += 8 + (ArrayBuffer.isView(value) ? BLOB_BYTES + value.byteLength : (value?.length ?? 0));
  return bytes;
}

/** Returns the parameters to run the read with. Throws `RATE_LIMITED` or `FORBIDDEN`. */
function admitRead(guard: Guard, request: QueryRequest): QueryRequest['params'] {
  const { sql, params } = request;
  if (request.isUnlimited) guard.needs('admin');
  if (request.consistency === 'linearizable') guard.checkServes(request);
  guard.share?.count(isSql(request) ? 'reads' : 'calls');
  if (request.call && (isMoveRead(sql) || isAdminRead(sql))) checkRight(guard.grant, 'admin');
  const isListing = request.call && sql === LIST_DATABASES.name;
  if (isListing && Array.isArray(params) && params[3]) checkRight(guard.grant, 'admin');
  if (!isListing || request.database) guard.databases.check(request.database);
  if (isSql(request) || isListing || !guard.isNarrowed) return params;
  if (sql === CHANGES.name) return guard.tables ? feedParams(guard.tables, params) : params;
  checkCall(guard.grant, sql, params);
  return params;
}

function isSql({ call, sql }: QueryRequest): boolean {
  return !call || sql === LIVE || sql === CACHED;
}

/** A request that names no tables follows all tables in the token's scope. */
function feedParams(scope: TableScope, params: unknown): BoundValue[] {
  const [after = null, named = null, waitMs = null, kind = null]: BoundValue[] = Array.isArray(
    params,
  )
    ? params
    : [];
  const tables = [...(tablesIn(named) ?? [...scope[0], ...scope[1]])];
  if (named === null && (tables.length === 0 || tables.some((name) => name.endsWith('*')))) {
    throw forbiddenWhenRestricted('the change feed of all tables', 'specify the tables');
  }
  const other = tables.find((table) => !mayTouch(scope, table, false));
  if (other === undefined) return [after, JSON.stringify(tables), waitMs, kind];
  throw new QuorliteError('FORBIDDEN', `this token may not read the table ${other}`);
}

/**
 * Applies the token's scope and limits to a result. Throws `RESULT_TOO_LARGE`.
 */
function visibleResult(guard: Guard, request: QueryRequest, result: QueryResult): QueryResult {
  const { columns, rows } = result;
  if (isSql(request)) {
    // The node has limited the rows while reading them.
    const error = guard.limits.bytes && guard.tooLarge([{ columns }], 'not-applied');
    if (error) throw error;
    return result;
  }
  if (request.sql === CHANGES.name) return { ...result, rows: changesFor(guard, request, rows) };
  if (listsOwnDatabases(guard, request)) return { ...result, rows: databasesFor(guard, request) };
  if (!guard.isBounded) return result;
  if (request.sql === EVENTS.name) return { ...result, rows: boundedEvents(rows, guard.limits) };
  const error = guard.tooLarge([{ rows }], 'not-applied');
  if (error !== null) throw error;
  return result;
}

/** Such a list is made from this node's catalog. */
function listsOwnDatabases({ databases }: Guard, { call, sql }: QueryRequest): boolean {
  return call === true && sql === LIST_DATABASES.name && !databases.opensAll;
}

function databasesFor(guard: Guard, { params = [] }: QueryRequest): Rows {
  const rows = [[JSON.stringify(guard.databases.list(params as BoundValue[]))]];
  const error = guard.tooLarge([{ rows }], 'not-applied');
  if (error !== null) throw error;
  return rows;
}

/** Tables that the caller does not follow must not count towards its limits. */
function changesFor({ tables, isBounded, limits }: Guard, request: QueryRequest, page: Rows): Rows {
  const open = tables ? filterPage(page, (table) => mayTouch(tables, table, false)) : page;
  if (!isBounded) return open;
  const named = tablesIn((request.params as BoundValue[] | undefined)?.[1] ?? null);
  const followed = named ? filterPage(open, (table) => named.has(foldCase(table))) : open;
  return boundedChanges(followed, limits);
}

function validityError({ lifetime }: Guard): QuorliteError | null {
  return lifetime.hasEnded() ? tokenEnded() : null;
}

function whileValid(guard: Guard, request: QueryRequest, stream: QueryStream): QueryStream {
  const oversized = guard.tooLarge([{ columns: stream.columns }], 'not-applied');
  if (oversized) throw oversized;
  const release = guard.holdStream(request.database, () => {
    // A pending `next` must still get its callback, and reports the end itself.
    if (!isPending) close();
  });
  let isPending = false;
  function close(): void {
    release();
    stream.close();
  }
  return {
    columns: stream.columns,
    index: stream.index,
    next(maxRows, callback) {
      if (guard.lifetime.hasEnded()) {
        close();
        callback(tokenEnded(), [], true);
        return;
      }
      isPending = true;
      stream.next(maxRows, (error, rows, done) => {
        isPending = false;
        const refusal = validityError(guard);
        if (error || done) release();
        // The stream was audited as OK when it opened.
        if (error) guard.audit('all', request, error, request.database);
        if (refusal === null) return callback(error, rows, done);
        close();
        callback(refusal, [], true);
      });
    },
    close,
  };
}
