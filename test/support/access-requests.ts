/** A request for every route and protocol, with the right that it requires. */
import { once } from 'node:events';
import { expect } from 'vitest';
import WebSocket from 'ws';
import * as StreamFrame from '../../src/wire/stream/frames.ts';
import { writeObserve } from '../../src/wire/stream/observe.ts';
import { SINGLE_CALL_MEDIA_TYPE } from '../../src/wire/stream/single-call.ts';
import { FrameWriter, STREAM_MEDIA_TYPE } from '../../src/wire/stream/stream.ts';
import { ask, first } from './access.ts';

/**
 * The right that a row requires. `+` means access outside a restricted token's scope. A row with
 * `NAME` runs for `mine`, and with `+` for `other`.
 */
export type Need =
  | 'nothing'
  | 'read'
  | 'read+'
  | 'edit'
  | 'edit+'
  | 'write'
  | 'write+'
  | 'observe'
  | 'sync'
  | 'admin';

export const SELECT = 'SELECT * FROM NAME';
export const DELETE = 'DELETE FROM NAME';
export const CREATE = 'CREATE TABLE IF NOT EXISTS more (a)';
const GROUP = '/v1/topics/NAME/groups/g';
const RECEIPT = { receipt: '1.1' };

type Row = readonly [Need, route: string, body?: unknown];

function rows(need: Need, routes: string): Row[] {
  return routes.split(/,\s+/).map((route) => [need, route]);
}

function hranaRows(need: Need, sql: string): Row[] {
  const pipeline = { requests: [{ type: 'execute', stmt: { sql } }, { type: 'close' }] };
  return [
    [need, 'POST /v2/pipeline', pipeline],
    [need, 'POST /v3/pipeline', pipeline],
    [need, 'POST /v3/cursor', { batch: { steps: [{ stmt: { sql } }] } }],
  ];
}

/**
 * `TX` is a new transaction of the caller. Admin rows name resources that do not exist, or omit
 * their bodies.
 */
export const HTTP: readonly Row[] = [
  ...rows(
    'nothing',
    `GET /livez, GET /readyz, GET /, GET /console/x, GET /openapi.json, GET /v1/stream,
    GET /v2, GET /v3, GET /health, POST /v9/pipeline, POST /v9/cursor,
    GET /info, GET /export/1, GET /sync/1/0/1, POST /sync/1/0/1, POST /wal_log.ReplicationLog/Hello, POST /proxy.Proxy/Execute`,
  ),
  ...rows(
    'read',
    `GET /v1/cluster, GET /v1/settings, GET /v1/version, GET /metrics, GET /v1/whoami, POST /v1/tokens/sse,
    POST /v1/stream, GET /v1/export?table=NAME, GET /v1/live?sql=SELECT+*+FROM+NAME, GET /v1/changes?tables=NAME,
    GET /v1/counters/NAME, GET /v1/counters?prefix=NAME, GET /v1/cache/NAME, GET /v1/cache/NAME/k,
    GET /v1/topics/NAME/events, POST /v1/transactions/TX/commit, DELETE /v1/transactions/TX,
    GET /db/query?q=SELECT+*+FROM+NAME, GET /status, GET /nodes, GET /leader, GET /version`,
  ),
  ...rows(
    'read+',
    `GET /v1/export, GET /v1/counters, GET /v1/cache, GET /v1/locks, GET /v1/topics,
    GET /v1/groups, GET /db/backup, GET /dump`,
  ),
  ...rows('observe', 'GET /v1/log, GET /v1/log/search'),
  ...rows(
    'write',
    `DELETE /v1/counters/NAME, DELETE /v1/cache/NAME/k, DELETE /v1/cache/NAME,
    DELETE /v1/locks/NAME?token=1, DELETE ${GROUP}`,
  ),
  ...rows(
    'admin',
    `POST /v1/cluster/members, DELETE /v1/cluster/members/9, POST /v1/cluster/members/9/promote,
    POST /v1/cluster/members/9/demote,
    PATCH /v1/settings, POST /v1/snapshot, POST /v1/backups, GET /v1/backups, GET /v1/backups/x,
    POST /v1/backups/search, POST /v1/backups/delete, POST /v1/restore/tables,
    POST /v1/backups/verify, POST /v1/restore, POST /v1/import, DELETE /v1/import, GET /v1/slow-queries,
    POST /v1/config/reload, GET /v1/webhooks, PUT /v1/webhooks/x, DELETE /v1/webhooks/x, GET /v1/tokens,
    POST /v1/tokens, DELETE /v1/tokens/x, POST /db/load, POST /boot, DELETE /remove, POST /snapshot`,
  ),
  ...rows('admin', 'GET /v1/statements, DELETE /v1/statements/1-00000000'),
  ['admin', 'POST /v1/compact', { vacuum: false, backup: false }],
  ...rows('admin', 'GET /v1/compact'),
  ...rows('admin', 'GET /v1/sharing, POST /v1/sharing/preview, POST /v1/sharing/dry-run'),
  ['admin', 'PUT /v1/sharing', {}],
  ...rows('sync', 'POST /v1/sync/pull, POST /v1/sync/upload'),
  ['sync', 'POST /v1/actions/x', { args: [] }],
  ...rows('read', 'GET /v1/databases'),
  ...rows('admin', 'POST /v1/databases, PATCH /v1/databases/x, DELETE /v1/databases/x'),
  ...rows('admin', 'PUT /v1/databases/x/read-only'),
  // The `pages` right, which no token of the matrices has, is enough for the first.
  ...rows('admin', 'PUT /v1/databases/x/protection, DELETE /v1/databases/x/protection'),
  ['admin', 'PATCH /v1/webhooks/x', {}],
  ['admin', 'POST /v1/cluster/transfer', { to: 9 }],
  ['admin', 'POST /v1/cluster/engine', { engine: 'none' }],
  ['admin', 'POST /leader', { id: '9' }],
  ['read', 'POST /v1/query', { sql: SELECT }],
  ['read', 'POST /v1/live', { sql: SELECT }],
  ['read', 'POST /v1/transactions', { mode: 'readonly' }],
  ['read', 'POST /v1/transactions/TX/execute', { sql: SELECT }],
  ['edit', 'POST /v1/transactions/TX/batch', { sql: DELETE }],
  ['edit', 'POST /v1/execute', { sql: DELETE }],
  ['edit', 'POST /v1/batch', { sql: DELETE }],
  ['edit', 'POST /v1/txn', { statements: [{ sql: DELETE }] }],
  ['write', 'POST /v1/txn', { statements: [{ counter: 'NAME', add: 1 }] }],
  ['write+', 'POST /v1/migrate', { migrations: [{ id: 1, name: 'a', sql: 'SELECT 1' }] }],
  ['write', 'POST /v1/counters/NAME', { add: 1 }],
  ['write', 'PUT /v1/cache/NAME/k', 1],
  ['write', 'POST /v1/locks/NAME', { waitMs: 0 }],
  ['write', 'POST /v1/locks/NAME/renew', { token: 1 }],
  ['write', 'POST /v1/topics/NAME', 1],
  ['write', `POST ${GROUP}/take`, { waitMs: 0 }],
  ...['ack', 'renew', 'retry'].map((verb): Row => ['write', `POST ${GROUP}/${verb}`, RECEIPT]),
  ['read', 'POST /db/query', [SELECT]],
  ['read', 'POST /db/query?transaction', [SELECT, SELECT]],
  ['read', 'POST /db/request', [SELECT]],
  ['edit', 'POST /db/request', [DELETE]],
  ['edit', 'POST /db/execute', [DELETE]],
  ['edit', 'POST /db/execute?queue&wait', [DELETE]],
  ...hranaRows('read', SELECT),
  ...hranaRows('edit', DELETE),
  ['write+', 'POST /v1/transactions/TX/batch', { sql: CREATE }],
  ['write+', 'POST /v1/execute', { sql: CREATE }],
  ['write+', 'POST /v1/batch', { sql: CREATE }],
  ['write+', 'POST /v1/txn', { statements: [{ sql: CREATE }] }],
  ['write+', 'POST /db/request', [CREATE]],
  ['write+', 'POST /db/execute', [CREATE]],
  ...hranaRows('write+', CREATE),
];

/**
 * Divides `HTTP` among `parts` credentials that must all be refused. Each part has `/v1/whoami` and the event streams,
 * which accept more kinds of credentials than other routes.
 */
export function partOfRoutes(part: number, parts: number): readonly Row[] {
  return HTTP.filter(
    ([, route], at) => at % parts === part % parts || /whoami|live|changes|events/.test(route),
  );
}

export function named<T>(value: T, name: string): T {
  return value && JSON.parse(JSON.stringify(value).replaceAll('NAME', name));
}

/**
 * Protocols put an error in different places, but use the same message. The rqlite protocol also
 * returns 401 for missing rights.
 */
export function verdictOf(answer: string): string {
  const lacksRight =
    /this token (may not|cannot open)|requires the \w+ right|not available to a (restricted )?token|limit cannot|a read-only transaction/;
  if (/^(403|"FORBIDDEN) /.test(answer) || lacksRight.test(answer)) return 'forbidden';
  return /^(401|429|"UNAUTHENTICATED) |hello_error/.test(answer) ? 'not let in' : 'passes';
}

export async function overHttp(
  at: string,
  token: string | null,
  route: string,
  body: unknown,
): Promise<string> {
  const begun =
    route.includes('/TX') && (await (await ask(at, token, 'POST /v1/transactions')).json());
  const response = await ask(at, token, route.replace('/TX', `/${begun.id}`), body);
  // Skip the body: event streams never finish, and the OpenAPI document contains every error
  // message.
  const isPassed =
    /event-stream/.test(response.headers.get('content-type') ?? '') || route.includes('openapi');
  const text = isPassed ? await response.body?.cancel() : await response.text();
  if (begun.id) await ask(at, token, `DELETE /v1/transactions/${begun.id}`);
  return `${response.status} ${text}`;
}

export async function overHranaSocket(
  url: string,
  token: string | null,
  sql: string,
): Promise<string> {
  const socket = new WebSocket(url.replace('http', 'ws'), 'hrana2');
  await once(socket, 'open');
  socket.send(JSON.stringify({ type: 'hello', jwt: token }));
  for (const [id, request] of [
    { type: 'open_stream' },
    { type: 'execute', stmt: { sql } },
  ].entries()) {
    socket.send(
      JSON.stringify({ type: 'request', request_id: id, request: { ...request, stream_id: 1 } }),
    );
  }
  const answer = await new Promise<string>((resolve) =>
    socket.on(
      'message',
      (data) => /hello_error|"request_id":1/.test(`${data}`) && resolve(`${data}`),
    ),
  );
  socket.terminate();
  return answer;
}

export async function observe(url: string, token: string | null): Promise<string> {
  const frames = new FrameWriter();
  frames.begin(StreamFrame.observe, 1);
  writeObserve(frames.out, {
    origin: '',
    index: 0,
    term: 0,
    engine: '',
    credit: 1,
    wakeMs: 0,
    snapshot: true,
    hashes: new Uint8Array(0),
  });
  frames.end();
  const headers = { 'content-type': STREAM_MEDIA_TYPE, authorization: `Bearer ${token}` };
  const response = await fetch(`${url}/v1/stream`, {
    method: 'POST',
    headers,
    body: frames.take().slice(),
  });
  return `${response.status} ${Buffer.from(await first(response.body!))}`;
}

/** A single call without frames, which an authenticated caller gets back as `BAD_REQUEST`. */
export async function emptySingleCall(url: string, token: string | null): Promise<string> {
  const headers = {
    'content-type': SINGLE_CALL_MEDIA_TYPE,
    ...(token !== null && { authorization: `Bearer ${token}` }),
  };
  const response = await fetch(`${url}/v1/stream`, { method: 'POST', headers });
  return `${response.status} ${await response.text()}`;
}

/** Presents a credential of another database to every route, in the header and in the URL. */
export async function expectRefusedEverywhere(
  url: string,
  token: string,
  routes: readonly Row[] = HTTP,
): Promise<void> {
  const check = (what: string, response: string): void =>
    expect.soft(verdictOf(response), `${what}: ${response.slice(0, 200)}`).toBe('not let in');
  for (const [need, route, body] of named(routes, 'mine')) {
    if (need === 'nothing') continue;
    check(route, await overHttp(url, token, route, body));
    const inUrl = `${route}${route.includes('?') ? '&' : '?'}access_token=`;
    check(inUrl, await overHttp(url, null, inUrl + token, body));
  }
  check('a single call', await emptySingleCall(url, token));
  check('observe', await observe(url, token));
  check('Hrana', await overHranaSocket(url, token, 'SELECT 1'));
}
