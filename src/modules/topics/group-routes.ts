/** `/v1/groups` and `/v1/topics/{topic}/groups/{group}`, and receipts among the statements of `POST /v1/txn`. */
import { answerAt, POSITION_SCHEMA, timeoutOf } from '../../api/answer.ts';
import type { Call } from '../../api/context.ts';
import { FRESHNESS_QUERY } from '../../api/freshness.ts';
import type { Answer } from '../../api/messages.ts';
import { readOnce } from '../../api/read.ts';
import { type AnyRoute, route } from '../../api/route.ts';
import { described, integer, object, type Shape, text } from '../../api/shape.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import type { SqlInput } from '../../wire/value.ts';
import { type Changed, change } from '../change.ts';
import { DEFAULT_TTL_MS } from '../lease.ts';
import { LIST_QUERY, listAnswer, readList } from '../list-query.ts';
import { eventJson } from './events.ts';
import { DEFER, GROUPS, TAKE, UNGROUP, WORK } from './group-operations.ts';
import { ACK, type TopicReceipt } from './operations.ts';

const PATH = '/v1/topics/:topic/groups/:group';

const receipt = text('what came with the event');
const ttlMs = integer('how long no other member gets it, milliseconds; 10,000 if absent', 1);
const delayMs = integer('when a member gets it again, milliseconds; 0 if absent', 0);

/** A receipt among the statements of a transaction. */
export const receiptPart: Shape<TopicReceipt> = object<TopicReceipt>(
  { topic: text('its name'), group: text('its name'), receipt },
  ['topic', 'group', 'receipt'],
);

interface TakeBody {
  readonly ttlMs?: number;
  readonly waitMs?: number;
  readonly limit?: number;
  readonly after?: string;
}

const takeBody: Shape<TakeBody> = object<TakeBody>(
  {
    ttlMs,
    waitMs: integer('how long to wait for an event, milliseconds; 10,000 if absent', 0),
    limit: integer('most events; 1 if absent', 1),
    after: text('where the group begins if it is new; "0", all that is kept, if absent'),
  },
  [],
);

const changedAnswer = described('GroupAnswer', {
  type: 'object',
  required: ['changed', 'index', 'history'],
  properties: { changed: { type: 'boolean' }, ...POSITION_SCHEMA },
});

/** What the routes that change a group have in common. */
const CHANGE = { method: 'POST', access: 'write', keyed: true, answer: changedAnswer } as const;

async function take(call: Call<TakeBody>): Promise<Answer> {
  const { ttlMs = DEFAULT_TTL_MS, waitMs, limit = null, after = null } = call.body;
  if (waitMs !== 0 && call.request.headers.has('idempotency-key')) {
    throw badRequest('a take with an Idempotency-Key cannot wait: send waitMs 0, or no key');
  }
  // A wait is no longer than any other request.
  const until = call.api.monotonicMs() + timeoutOf(call, waitMs);
  for (;;) {
    const taken = await changeGroup(call, TAKE, [ttlMs, limit, after]);
    const leftMs = Math.ceil(until - call.api.monotonicMs());
    if (taken.rows.length > 0 || leftMs <= 0) return answerEvents(call, taken);
    const fresh = {
      consistency: 'session',
      minIndex: taken.index,
      timeoutMs: timeoutOf(call, undefined),
    } as const;
    await readOnce(call, {
      ...fresh,
      sql: WORK.name,
      call: true,
      params: [...namesOf(call), leftMs],
    });
  }
}

/** Throws `INDEX_GONE`. */
function answerEvents(call: Call<unknown>, { rows, index }: Changed): Answer {
  const events = rows.map(([id, value = null, attempt, receipt]) => {
    if (id === null) throw new QuorliteError('INDEX_GONE', value as string);
    return `{"id":"${id}","value":${eventJson(value)},"attempt":${attempt},"receipt":"${receipt}"}`;
  });
  return answerAt(call, `"events":[${events}]`, index);
}

async function settle(
  call: Call<unknown>,
  operation: ModuleOperation,
  ...rest: SqlInput[]
): Promise<Answer> {
  const { rowsAffected, index } = await changeGroup(call, operation, rest);
  return answerAt(call, `"changed":${rowsAffected > 0}`, index);
}

async function list(call: Call): Promise<Answer> {
  const { rows, index } = await readList(call, GROUPS);
  const groups = rows.map(([topic, group, waiting, taken, gaps]) => ({
    topic,
    group,
    waiting,
    taken,
    gaps,
  }));
  return answerAt(call, `"groups":${JSON.stringify(groups)}`, index);
}

function changeGroup(
  call: Call<unknown>,
  operation: ModuleOperation,
  rest: SqlInput[],
): Promise<Changed> {
  return change(call, { operation, params: [...namesOf(call), ...rest] });
}

function namesOf({ path }: Call<unknown>): string[] {
  return [path['topic']!, path['group']!];
}

/** See the file's comment. */
export const groupRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/groups',
    summary: 'Groups of topics, by topic/group, and what they have left to do',
    access: 'read',
    query: { ...LIST_QUERY, ...FRESHNESS_QUERY, timeoutMs: 'how long to wait, milliseconds' },
    answer: listAnswer('GroupsAnswer', 'groups', {
      topic: { type: 'string' },
      group: { type: 'string' },
      waiting: { type: 'integer', description: 'events that wait for a member' },
      taken: { type: 'integer', description: 'events that members have in hand' },
      gaps: { type: 'integer', description: 'how often events went unhandled' },
    }),
    handle: list,
  }),
  route<TakeBody>({
    method: 'POST',
    path: `${PATH}/take`,
    summary: 'Wait for events that no other member of the group has',
    access: 'write',
    body: takeBody,
    keyed: true,
    answer: listAnswer('TakeAnswer', 'events', {
      id: { type: 'string' },
      value: {},
      attempt: { type: 'integer' },
      receipt: { type: 'string' },
    }),
    handle: take,
  }),
  route<{ receipt: string }>({
    ...CHANGE,
    path: `${PATH}/ack`,
    summary: 'Say that an event is handled',
    body: object({ receipt }, ['receipt']),
    handle: (call) => settle(call, ACK, call.body.receipt),
  }),
  route<{ receipt: string; ttlMs?: number }>({
    ...CHANGE,
    path: `${PATH}/renew`,
    summary: 'Keep an event for longer; LOCK_LOST when another member has got it',
    body: object({ receipt, ttlMs }, ['receipt']),
    handle: (call) => settle(call, DEFER, call.body.receipt, call.body.ttlMs ?? DEFAULT_TTL_MS),
  }),
  route<{ receipt: string; delayMs?: number }>({
    ...CHANGE,
    path: `${PATH}/retry`,
    summary: 'Give an event back to its group',
    body: object({ receipt, delayMs }, ['receipt']),
    handle: (call) => settle(call, DEFER, call.body.receipt, call.body.delayMs ?? 0, 1),
  }),
  route({
    ...CHANGE,
    method: 'DELETE',
    path: PATH,
    summary: 'Forget a group and where it was',
    handle: (call) => settle(call, UNGROUP),
  }),
];
