/** The `/v1/locks` routes, and the `lock` field of writes. */

import { DEFAULT_TTL_MS } from '../../client/modules/lease.ts';
import { isHeld, type QueueCalls, waitInQueue } from '../../client/modules/locks/wait-in-queue.ts';
import { writeOf } from '../../node/writes/encode-command.ts';
import type { HeldLock } from '../../wire/held-lock.ts';
import { integer, object, type Shape, text } from '../../wire/json/shape.ts';
import { ACQUIRE, LIST, RELEASE, RENEW } from '../../wire/modules/locks/operations.ts';
import type { OperationResult } from '../../wire/result.ts';
import type { Call } from '../context.ts';
import type { ApiResponse } from '../http-types.ts';
import { readOnce } from '../read.ts';
import { FRESHNESS_QUERY } from '../read-consistency.ts';
import {
  digits,
  field,
  indexedResponse,
  indexedSchema,
  restartingTimeoutOf,
  TIMEOUT_QUERY,
  timeoutOf,
  timeoutQuery,
  timeoutShape,
} from '../responses.ts';
import { type AnyRoute, type BodyOf, bodyShape, route } from '../route.ts';
import { change, LIST_QUERY, listQuery, listSchema, readModule } from './module-calls.ts';

const ttlMs = integer('Lease duration in milliseconds', 1);
const token = integer('Fencing token returned when the lock was acquired', 1);

/** The `lock` field of a write. */
export const lockShape: Shape<HeldLock> = object<HeldLock>(
  { key: text('Lock key', 1, 4096), token },
  ['key', 'token'],
);

const acquireBody = bodyShape([], {
  ttlMs: integer('Lease duration in milliseconds. Default: 10,000', 1),
  waitMs: integer('Maximum wait in milliseconds; 0 does not wait. Default: 10,000', 0),
  owner: text('Label for the holder, shown in lock listings', 0, 128),
  permits: integer('Maximum number of concurrent holders. Default: 1', 1),
});

const renewBody = bodyShape(['token'], { token, ttlMs, timeoutMs: timeoutShape });

const LOCK = {
  token: field('integer', 'Identifies the holder; pass it to renew or release'),
  fence: field('integer', 'Fencing token: equal to token, and greater for each new holder'),
  ttlMs: field('integer', 'Lease duration in milliseconds'),
} as const;

const lockSchema = indexedSchema('LockAnswer', Object.keys(LOCK), LOCK);

const ENTRY = {
  key: { type: 'string' },
  token: { type: 'integer' },
  owner: { type: 'string' },
  since: field('integer', 'Acquisition time in Unix milliseconds'),
  heldMs: field('integer', 'Time held so far, in milliseconds'),
  leftMs: field('integer', 'Remaining lease time in milliseconds'),
  waiting: field('integer', 'Number of waiters'),
  waiters: {
    type: 'array',
    items: { type: 'string' },
    description: 'Owner labels of the first ten waiters',
  },
} as const;

async function acquire(call: Call<BodyOf<typeof acquireBody>>): Promise<ApiResponse> {
  const { ttlMs = DEFAULT_TTL_MS, owner = null, permits = null } = call.body;
  // The wait is limited like a request timeout.
  const waitMs = timeoutOf(call, call.body.waitMs);
  const key = call.path['key']!;
  const askedAt = call.api.monotonicMs();
  const request = { operation: ACQUIRE, params: [key, ttlMs, waitMs > 0, owner, permits] };
  const { rows, index } = await change(call, request);
  const token = rows[0]![0] as number;
  const place = { key, token, ttlMs, holds: isHeld(rows), index, askedAt, needsFullLease: true };
  await waitInQueue(turnCalls(call), place, waitMs);
  if (place.holds) await restartLease(call, key, token);
  return lockResponse(call, rows, index);
}

async function renew(call: Call<BodyOf<typeof renewBody>>): Promise<ApiResponse> {
  const { token, ttlMs = null, timeoutMs } = call.body;
  const request = { operation: RENEW, params: [call.path['key']!, token, ttlMs] };
  const { rows, index } = await change(call, request, timeoutMs);
  await restartLease(call, call.path['key']!, token);
  return lockResponse(call, rows, index);
}

/** A write with an `Idempotency-Key` may have returned an earlier attempt's lease. Throws `LOCK_LOST` if that has ended. */
async function restartLease(call: Call<unknown>, key: string, token: number): Promise<void> {
  if (!call.request.headers.has('idempotency-key')) return;
  await turnCalls(call).write({ operation: RENEW, params: [key, token] });
}

async function release(call: Call): Promise<ApiResponse> {
  const named = call.query?.get('token') ?? undefined;
  const request = {
    operation: RELEASE,
    params: [call.path['key']!, token.read(digits(named), ['token'])],
  };
  const { rows, index } = await change(call, request, timeoutQuery(call));
  return lockResponse(call, rows, index);
}

async function list(call: Call): Promise<ApiResponse> {
  const { rows, index } = await readModule(call, LIST, listQuery(call));
  const locks = rows.map(([key, token, owner, heldMs, leftMs, waiting, waiters, since]) => ({
    ...{ key, token, owner, since, heldMs, leftMs, waiting },
    waiters: JSON.parse(waiters as string),
  }));
  return indexedResponse(call, `"locks":${JSON.stringify(locks)}`, index);
}

type StatementOutcome = OperationResult & { readonly type: 'statement' };
type Rows = Awaited<ReturnType<QueueCalls['read']>>;

function lockResponse(call: Call<unknown>, rows: Rows, index: number): ApiResponse {
  const [token, , ttlMs] = rows[0]!;
  return indexedResponse(call, `"token":${token},"fence":${token},"ttlMs":${ttlMs}`, index);
}

/**
 * The calls for a lock wait. Writes ignore a disconnect, so that the queue position is still
 * released afterwards.
 */
function turnCalls(call: Call<unknown>): QueueCalls {
  const timeout = restartingTimeoutOf(call, undefined);
  return {
    now: () => call.api.monotonicMs(),
    async read({ operation, params }, { minIndex } = {}) {
      const read = { sql: operation.name, call: true, params, minIndex, ...timeout };
      return (await readOnce(call, { ...read, consistency: 'session' })).rows;
    },
    write: ({ operation, params }) =>
      new Promise((resolve, reject) => {
        const content = writeOf({ op: 'call', code: operation.code, params });
        call.api.service.write({ ...content, ...timeout, isRemote: true }, (outcome) => {
          if (!outcome.ok) reject(outcome.error);
          else resolve({ rows: (outcome.result as StatementOutcome).result.rows ?? [] });
        });
      }),
  };
}

export const lockRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/locks',
    summary: 'List held locks with their holders and waiters, ordered by key',
    access: 'read',
    query: { ...LIST_QUERY, ...FRESHNESS_QUERY, ...TIMEOUT_QUERY },
    response: listSchema('LocksAnswer', 'locks', ENTRY),
    handle: list,
  }),
  route({
    method: 'POST',
    path: '/v1/locks/:key',
    summary: 'Acquire a lock; fails with LOCK_HELD if it is not free within waitMs',
    access: 'write',
    body: acquireBody,
    keyed: true,
    response: lockSchema,
    handle: acquire,
  }),
  route({
    method: 'POST',
    path: '/v1/locks/:key/renew',
    summary: 'Renew the lease of a lock; fails with LOCK_LOST if the lock is no longer held',
    access: 'write',
    body: renewBody,
    keyed: true,
    response: lockSchema,
    handle: renew,
  }),
  route({
    method: 'DELETE',
    path: '/v1/locks/:key',
    summary: 'Release a lock',
    access: 'write',
    query: { token: 'Fencing token returned when the lock was acquired', ...TIMEOUT_QUERY },
    keyed: true,
    response: lockSchema,
    handle: release,
  }),
];
