/** `/v1/tokens` for admins; `/v1/whoami` and `/v1/tokens/sse` for everybody who has a token. */
import { whoAmI } from '../../api/access/who-am-i.ts';
import {
  answerAt,
  digits,
  jsonResponse,
  POSITION_SCHEMA,
  timeoutOf,
  timeoutQuery,
} from '../../api/answer.ts';
import type { Call } from '../../api/context.ts';
import type { Answer } from '../../api/messages.ts';
import { type AnyRoute, route } from '../../api/route.ts';
import {
  described,
  integer,
  type JsonSchema,
  list,
  object,
  oneOf,
  type Shape,
  text,
} from '../../api/shape.ts';
import { write } from '../../api/write.ts';
import { RIGHTS, SCOPES, type TokenLimits } from '../../wire/grant.ts';
import { listAnswer } from '../list-query.ts';
import type { TokenOptions, Tokens } from './client.ts';
import { tokenCalls } from './late.ts';

/** What each limit means. */
const LIMIT_TEXTS: Readonly<Record<keyof TokenLimits, string>> = {
  readsPerSecond: 'queries a second',
  writesPerSecond: 'writes of SQL a second',
  callsPerSecond: 'calls of caches, topics, counters, locks and the change feed a second',
  rows: 'rows of one answer',
  bytes: 'bytes of one write, and of one answer',
  timeMs: 'milliseconds that a query may run; no slow writes',
  concurrency: 'reads, and writes, that run at once',
  connections: 'WebSockets',
  sessions: 'sessions of clients that write',
  liveQueries: 'live queries that are followed',
  transactions: 'open transactions',
};

const query = { timeoutMs: 'how long to wait, milliseconds' };
const name = text('for people: in lists and in the audit');
const rights = list(oneOf('a right', RIGHTS), 'what it may do', 1);

const wanted = object<TokenOptions & { readonly name: string }>(
  {
    name,
    rights,
    ...shapesOf(SCOPES, (help) => list(text('a name, or PREFIX*'), help)),
    limits: object<TokenLimits>(
      shapesOf(LIMIT_TEXTS, (help) => integer(help, 1)),
      [],
    ),
    ttlMs: integer('how long it is in force; until revoked unless given', 1),
  },
  ['name', 'rights'],
);

const STRING = { type: 'string' };
const expiresAt = { type: ['integer', 'null'], description: 'milliseconds since 1970' };
const HOLDER = { name: STRING, rights: { type: 'array', items: STRING }, expiresAt };
const ENTRY = { ...HOLDER, id: STRING, createdAt: { type: 'integer' } };

function shapesOf<K extends string, T>(
  helps: Record<K, string>,
  shape: (help: string) => Shape<T>,
): Record<K, Shape<T>> {
  const entries = Object.entries<string>(helps).map(([key, help]) => [key, shape(help)]);
  return Object.fromEntries(entries);
}

function answerWith(title: string, properties: JsonSchema): Shape<unknown> {
  return described(title, { type: 'object', required: Object.keys(properties), properties });
}

/** Answers with the fields that `ask` gives. */
async function run(call: Call<unknown>, ask: (tokens: Tokens) => Promise<object>): Promise<Answer> {
  const timeoutMs = timeoutOf(call, timeoutQuery(call));
  let index = 0;
  const tokens = tokenCalls(async ({ operation: { code }, params }) => {
    const done = await write(call, { op: 'call', code, params }, timeoutMs, 'statement');
    index = done.index;
    return done.result.result;
  });
  const fields = JSON.stringify(await ask(tokens)).slice(1, -1);
  return answerAt(call, fields, index);
}

function listTokens(call: Call): Promise<Answer> {
  const { prefix, after, limit = '100' } = Object.fromEntries(call.query ?? []);
  const page = { prefix, after, limit: integer('').read(digits(limit), ['limit']) };
  return run(call, async (tokens) => ({ tokens: await tokens.list(page) }));
}

/** See the file's comment. */
export const tokenRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/whoami',
    summary: 'Whose token this is, and what it may do',
    access: 'read',
    answer: answerWith('WhoAmIAnswer', { ...HOLDER, kind: STRING, narrowed: { type: 'boolean' } }),
    handle: ({ api, caller }) => jsonResponse(api, JSON.stringify(whoAmI(api.gate, caller))),
  }),
  route({
    method: 'GET',
    path: '/v1/tokens',
    summary: 'Tokens that are in force',
    access: 'admin',
    query: {
      ...query,
      prefix: 'how names begin',
      after: 'those behind this name',
      limit: 'up to 1000',
    },
    answer: listAnswer('TokensAnswer', 'tokens', ENTRY),
    handle: listTokens,
  }),
  route({
    method: 'POST',
    path: '/v1/tokens',
    summary: 'Make a token, which is shown once',
    access: 'admin',
    query,
    body: wanted,
    answer: answerWith('NewTokenAnswer', { ...ENTRY, token: STRING, ...POSITION_SCHEMA }),
    handle(call) {
      const { name, ...what } = call.body;
      return run(call, (tokens) => tokens.create(name, what));
    },
  }),
  route({
    method: 'POST',
    path: '/v1/tokens/sse',
    summary: 'A token for `?access_token=`, which opens streams of events for one minute',
    access: 'read',
    answer: answerWith('EventTokenAnswer', { token: STRING, expiresAt }),
    handle: ({ api, caller }) => jsonResponse(api, JSON.stringify(api.gate.ticketFor(caller))),
  }),
  route({
    method: 'DELETE',
    path: '/v1/tokens/:name',
    summary: 'Revoke a token, with its connections and streams',
    access: 'admin',
    query,
    keyed: true,
    answer: answerWith('RevokedAnswer', { revoked: { type: 'boolean' }, ...POSITION_SCHEMA }),
    handle: (call) =>
      run(call, async (tokens) => ({ revoked: await tokens.revoke(call.path['name']!) })),
  }),
];
