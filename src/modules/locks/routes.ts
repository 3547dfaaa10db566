/** `/v1/locks` and `/v1/locks/{key}`: how long a request may wait for a lock, and what it is answered. */
import {
  answerAt,
  digits,
  POSITION_SCHEMA,
  timeoutOf,
  timeoutQuery,
  timeoutShape,
} from '../../api/answer.ts';
import type { Call } from '../../api/context.ts';
import { FRESHNESS_QUERY } from '../../api/freshness.ts';
import type { Answer } from '../../api/messages.ts';
import { readOnce } from '../../api/read.ts';
import { type AnyRoute, route } from '../../api/route.ts';
import { described, integer, object, type Shape, text } from '../../api/shape.ts';
import type { ByteWriter } from '../../wire/bytes.ts';
import { type CallStatement, writeOperation } from '../../wire/operation.ts';
import type { OperationResult } from '../../wire/result.ts';
import { change } from '../change.ts';
import { DEFAULT_TTL_MS } from '../lease.ts';
import { LIST_QUERY, listAnswer, readList } from '../list-query.ts';
import { type HeldLock, holding } from './held.ts';
import { ACQUIRE, LIST, RELEASE, RENEW } from './operations.ts';
import { isHeld, type TurnCalls, takeTurn } from './turn.ts';

const ttlMs = integer('how long the lock is held unless it is renewed, milliseconds', 1);
const token = integer('the one that came with the lock', 1);

const heldShape: Shape<HeldLock> = object<HeldLock>({ key: text('its key', 1, 4096), token }, [
  'key',
  'token',
]);

/** A lock that a transaction needs. */
export const lockCondition: Shape<CallStatement> = {
  schema: heldShape.schema,
  read: (value, path) => holding(heldShape.read(value, path)),
};

interface AcquireBody {
  readonly ttlMs?: number;
  readonly waitMs?: number;
  readonly owner?: string;
  readonly permits?: number;
}

const acquireBody: Shape<AcquireBody> = object<AcquireBody>(
  {
    ttlMs: integer('how long it is held unless it is renewed, milliseconds; 10,000 if absent', 1),
    waitMs: integer('how long to wait for it, milliseconds; 0: not at all; 10,000 if absent', 0),
    owner: text('who holds it, for people', 0, 128),
    permits: integer('how many may hold it at a time; 1 if absent', 1),
  },
  [],
);

interface RenewBody {
  readonly token: number;
  readonly ttlMs?: number;
  readonly timeoutMs?: number;
}

const renewBody: Shape<RenewBody> = object<RenewBody>({ token, ttlMs, timeoutMs: timeoutShape }, [
  'token',
]);

const LOCK = {
  token: { type: 'integer', description: 'renews and releases the lock' },
  fence: { type: 'integer', description: 'the same number: it grows from one holder to the next' },
  ttlMs: { type: 'integer', description: 'how long the lock is held unless it is renewed' },
} as const;

const lockAnswer = described('LockAnswer', {
  type: 'object',
  required: [...Object.keys(LOCK), 'index', 'history'],
  properties: { ...LOCK, ...POSITION_SCHEMA },
});

const ENTRY = {
  key: { type: 'string' },
  token: { type: 'integer' },
  owner: { type: 'string' },
  since: { type: 'integer', description: 'when it got the lock, milliseconds since 1970' },
  heldMs: { type: 'integer', description: 'for how long it is held' },
  leftMs: { type: 'integer', description: 'what is left of its lease' },
  waiting: { type: 'integer', description: 'how many wait for it' },
  waiters: {
    type: 'array',
    items: { type: 'string' },
    description: 'the owners of the first ten',
  },
} as const;

async function acquire(call: Call<AcquireBody>): Promise<Answer> {
  const { ttlMs = DEFAULT_TTL_MS, owner = null, permits = null } = call.body;
  // A wait is no longer than any other request.
  const waitMs = timeoutOf(call, call.body.waitMs);
  const key = call.path['key']!;
  const askedAt = call.api.monotonicMs();
  const asked = { operation: ACQUIRE, params: [key, ttlMs, waitMs > 0, owner, permits] };
  const { rows, index } = await change(call, asked);
  const token = rows[0]![0] as number;
  const place = { key, token, ttlMs, holds: isHeld(rows), index, askedAt };
  await takeTurn(turnCalls(call), place, waitMs);
  return answerLock(call, rows, index);
}

async function renew(call: Call<RenewBody>): Promise<Answer> {
  const { token, ttlMs = null, timeoutMs } = call.body;
  const asked = { operation: RENEW, params: [call.path['key']!, token, ttlMs] };
  const { rows, index } = await change(call, asked, timeoutMs);
  return answerLock(call, rows, index);
}

async function release(call: Call): Promise<Answer> {
  const named = call.query?.get('token') ?? undefined;
  const asked = {
    operation: RELEASE,
    params: [call.path['key']!, token.read(digits(named), ['token'])],
  };
  const { rows, index } = await change(call, asked, timeoutQuery(call));
  return answerLock(call, rows, index);
}

async function list(call: Call): Promise<Answer> {
  const { rows, index } = await readList(call, LIST);
  const locks = rows.map(([key, token, owner, heldMs, leftMs, waiting, waiters, since]) => ({
    ...{ key, token, owner, since, heldMs, leftMs, waiting },
    waiters: JSON.parse(waiters as string),
  }));
  return answerAt(call, `"locks":${JSON.stringify(locks)}`, index);
}

type StatementOutcome = OperationResult & { readonly type: 'statement' };
type Rows = Awaited<ReturnType<TurnCalls['read']>>;

function answerLock(call: Call<unknown>, rows: Rows, index: number): Answer {
  const [token, , ttlMs] = rows[0]!;
  return answerAt(call, `"token":${token},"fence":${token},"ttlMs":${ttlMs}`, index);
}

/** What a wait asks for until the caller hangs up, and the return of the place afterwards. */
function turnCalls(call: Call<unknown>): TurnCalls {
  const timeoutMs = timeoutOf(call, undefined);
  return {
    now: () => call.api.monotonicMs(),
    async read({ operation, params }, { minIndex } = {}) {
      const read = { sql: operation.name, call: true, params, minIndex, timeoutMs };
      return (await readOnce(call, { ...read, consistency: 'session' })).rows;
    },
    write: ({ operation, params }) =>
      new Promise((resolve, reject) => {
        const encode = (out: ByteWriter): void =>
          writeOperation(out, { op: 'call', code: operation.code, params });
        call.api.service.write({ operation: encode, timeoutMs }, (outcome) => {
          if (!outcome.ok) reject(outcome.error);
          else resolve({ rows: (outcome.result as StatementOutcome).result.rows ?? [] });
        });
      }),
  };
}

const TIMEOUT_QUERY = { timeoutMs: 'how long to wait, milliseconds' } as const;

/** See the file's comment. */
export const lockRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/locks',
    summary: 'Locks that are held, by their keys: by whom, for how long, and who waits',
    access: 'read',
    query: { ...LIST_QUERY, ...FRESHNESS_QUERY, ...TIMEOUT_QUERY },
    answer: listAnswer('LocksAnswer', 'locks', ENTRY),
    handle: list,
  }),
  route<AcquireBody>({
    method: 'POST',
    path: '/v1/locks/:key',
    summary: 'Wait for a lock; LOCK_HELD when it does not become free in time',
    access: 'write',
    body: acquireBody,
    keyed: true,
    answer: lockAnswer,
    handle: acquire,
  }),
  route<RenewBody>({
    method: 'POST',
    path: '/v1/locks/:key/renew',
    summary: 'Hold a lock for longer; LOCK_LOST when it is not held any more',
    access: 'write',
    body: renewBody,
    keyed: true,
    answer: lockAnswer,
    handle: renew,
  }),
  route({
    method: 'DELETE',
    path: '/v1/locks/:key',
    summary: 'Release a lock',
    access: 'write',
    query: { token: 'the one that came with the lock', ...TIMEOUT_QUERY },
    keyed: true,
    answer: lockAnswer,
    handle: release,
  }),
];
