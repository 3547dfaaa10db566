/**
 * Validates the arguments of client calls and applies defaults. Invalid arguments throw
 * `BAD_REQUEST`.
 */
import type { Consistency, MemberChangeFlags } from '../node/contract.ts';
import { badRequest } from '../util/error.ts';
import { bytesOf } from '../wire/parameter-input.ts';
import type { Params } from '../wire/value.ts';
import type { CallLimits, DriverQuery, Freshness } from './driver.ts';
import type { CallOptions, FreshnessOptions, QueryOptions, Sql } from './statements.ts';

export { checkOptions } from '../util/check-options.ts';

export const DEFAULT_TIMEOUT_MS = 10_000;
/** The longest delay that timers support on all runtimes: about 24 days. */
const MAX_TIMEOUT_MS = 2_147_483_647;

/** The names in `CallOptions`. */
export const CALL_OPTIONS: readonly string[] = ['timeoutMs', 'waitForLongWrites', 'signal'];
/** The names in `CallOptions` and `FencingOptions`. */
export const FENCED_OPTIONS: readonly string[] = ['lock', ...CALL_OPTIONS];
/** The names in `ExecuteOptions`. */
export const EXECUTE_OPTIONS: readonly string[] = ['format', 'decode', 'slow', ...FENCED_OPTIONS];
/** The names in `TxnOptions`. */
export const TXN_OPTIONS: readonly string[] = ['guard', ...EXECUTE_OPTIONS];
/** The names in `BatchOptions`. */
export const BATCH_OPTIONS: readonly string[] = ['atomic', ...EXECUTE_OPTIONS];
/** The names in `ActOptions`. */
export const ACT_OPTIONS: readonly string[] = ['decode', ...CALL_OPTIONS];
/** The names in `FreshnessOptions`. */
export const FRESHNESS_OPTIONS: readonly string[] = ['consistency', 'minIndex', ...CALL_OPTIONS];
/** The names in `ReadOptions`. */
export const READ_OPTIONS: readonly string[] = ['integers', ...FRESHNESS_OPTIONS];
/** The names in `QueryOptions`. */
export const QUERY_OPTIONS: readonly string[] = ['cache', 'decode', ...READ_OPTIONS];
/** The names in `ListOptions`. */
export const LIST_OPTIONS: readonly string[] = ['prefix', 'after', 'limit'];
/** The names in `Statement`. */
export const STATEMENT_FIELDS: readonly string[] = ['sql', 'params', 'many', 'expect'];

/** Resolves the signal and deadline of a call. */
export type FillLimits = (options: CallOptions | undefined) => CallLimits;

/** `clientMs` is the client's `timeoutMs` option. Only a timeout that the user did not set waits for long writes. */
export function createCallLimits(clientMs: number | undefined): FillLimits {
  const defaults: CallLimits = {
    signal: undefined,
    timeoutMs: wholeMs(clientMs === undefined ? DEFAULT_TIMEOUT_MS : clientMs),
    waitForLongWrites: clientMs === undefined,
  };
  return (options) => {
    if (options === undefined) return defaults;
    const {
      signal,
      timeoutMs,
      waitForLongWrites = (timeoutMs ?? clientMs) === undefined,
    } = options;
    if (typeof waitForLongWrites !== 'boolean')
      throw badRequest('waitForLongWrites must be true or false');
    return {
      signal,
      timeoutMs: timeoutMs === undefined ? defaults.timeoutMs : wholeMs(timeoutMs),
      waitForLongWrites,
    };
  };
}

/** An internal option of `execute` and `txn`. It is called with the bytes of the database after the write, if the node reports them. */
export const ON_SIZE: unique symbol = Symbol.for('quorlite.onSize');
export interface SizeListener {
  readonly [ON_SIZE]?: ((bytes: number) => void) | undefined;
}

/** The signal and deadline among the options of a call, for another call that it makes. */
export function callOptionsIn(options: CallOptions | undefined): CallOptions {
  const { signal, timeoutMs, waitForLongWrites } = options ?? {};
  return { signal, timeoutMs, waitForLongWrites };
}

function wholeMs(timeoutMs: number): number {
  if (typeof timeoutMs === 'number' && timeoutMs > 0 && timeoutMs <= MAX_TIMEOUT_MS) {
    return Math.ceil(timeoutMs);
  }
  throw badRequest(`timeoutMs must be a number of milliseconds from 1 to ${MAX_TIMEOUT_MS}`);
}

/** Normalizes a SQL string or a `sql` template to SQL and parameters. */
export function statementText(
  sql: string | Sql,
  params: Params | undefined,
): { readonly sql: string; readonly params: Params | undefined } {
  if (typeof sql === 'string') return { sql, params };
  if (typeof sql !== 'object' || sql === null || typeof sql.sql !== 'string') {
    throw badRequest('SQL must be a string or a sql`...` template');
  }
  if (params !== undefined)
    throw badRequest('a sql`...` template has its own parameters: do not pass params');
  return { sql: sql.sql, params: sql.params };
}

export function driverQuery(
  text: string | Sql,
  given: Params | undefined,
  options: QueryOptions | undefined,
): DriverQuery {
  const { sql, params } = statementText(text, given);
  const { consistency, minIndex } = freshness(options);
  const cache = options?.cache;
  return { sql, params: copyParams(params), consistency, minIndex, cache };
}

/** For parameters that are bound or encoded after a wait, when the caller may have changed them. Invalid ones stay invalid. */
export function copyParams<P extends Params<unknown> | undefined>(params: P): P {
  if (Array.isArray(params)) return params.map(copyValue) as P;
  if (typeof params !== 'object' || params === null) return params;
  return Object.fromEntries(
    Object.entries(params).map(([name, one]) => [name, copyValue(one)]),
  ) as P;
}

function copyValue(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Date) return new Date(value);
  const bytes = bytesOf(value);
  return bytes === null ? value : new Uint8Array(bytes);
}

const FRESHEST: Freshness = { consistency: 'linearizable', minIndex: undefined };

export function freshness(options: FreshnessOptions | undefined): Freshness {
  if (options === undefined) return FRESHEST;
  const { consistency = 'linearizable', minIndex } = options;
  checkConsistency(consistency);
  if (minIndex !== undefined && !(Number.isSafeInteger(minIndex) && minIndex >= 0)) {
    throw badRequest('minIndex must be a log index (a non-negative integer)');
  }
  return { consistency, minIndex };
}

function checkConsistency(consistency: Consistency): void {
  if (consistency === 'linearizable' || consistency === 'session' || consistency === 'stale')
    return;
  const lag = consistency?.maxLagMs;
  if (typeof lag === 'number' && lag >= 0) return;
  throw badRequest("consistency must be 'linearizable', 'session', 'stale' or { maxLagMs: n }");
}

export function checkMember(id: number): void {
  if (Number.isSafeInteger(id) && id > 0) return;
  throw badRequest('a node id must be a positive integer');
}

/** The flags among the options of a membership change. */
export function memberFlags(options: MemberChangeFlags | undefined): MemberChangeFlags {
  return {
    ...(options?.force === true && { force: true }),
    ...(options?.dryRun && { dryRun: true }),
  };
}

export function checkAddress(url: string): void {
  if (typeof url === 'string' && /^https?:\/\/[^/\s]+/.test(url)) return;
  throw badRequest('a member needs a URL such as http://10.0.0.4:4001');
}
