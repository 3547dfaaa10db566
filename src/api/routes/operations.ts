/**
 * `GET /v1/slow-queries` and `POST /v1/config/reload`, which only servers have.
 */
import { QuorliteError } from '../../util/error.ts';
import type { Call, Operations } from '../context.ts';
import { arraySchema, jsonResponse, responseSchema } from '../responses.ts';
import { type AnyRoute, route } from '../route.ts';

const TEXT = { type: 'string' } as const;
const INTEGER = { type: 'integer' } as const;
const NUMBER = { type: 'number' } as const;
const NAMES = { type: 'array', items: TEXT } as const;
const SLOW_QUERIES = arraySchema([], {
  node: INTEGER,
  database: TEXT,
  databaseId: INTEGER,
  shape: TEXT,
  plan: TEXT,
  count: INTEGER,
  totalMs: NUMBER,
  maxMs: NUMBER,
  waitMs: NUMBER,
  lockMs: NUMBER,
  rows: INTEGER,
  scans: { type: 'boolean' },
  lastAt: INTEGER,
  slowCount: INTEGER,
  lastSlowAt: INTEGER,
});

async function respond(
  { api, caller, request }: Call,
  run: (node: Operations) => Promise<object>,
): Promise<Response> {
  if (!api.operations)
    throw new QuorliteError(
      'NOT_SUPPORTED',
      'this operation is available only on Node.js, Deno and Bun',
    );
  if (request.method === 'POST') caller.audit('reload');
  return jsonResponse(api, await run(api.operations));
}

export const operationsRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/slow-queries',
    summary: 'List the costliest statement shapes of this node with their totals and plans',
    access: 'admin',
    query: {
      view: 'Set to "cluster" for the shapes of all members, each with its worst `node`. `missing` lists the members that reported none',
    },
    response: responseSchema('SlowQueries', [], {
      queries: SLOW_QUERIES,
      missing: { type: 'array', items: INTEGER },
    }),
    handle: (call) =>
      respond(call, (node) => node.slowQueries(call.query?.get('view') === 'cluster')),
  }),
  route({
    method: 'POST',
    path: '/v1/config/reload',
    summary: 'Reload the configuration of this node',
    access: 'admin',
    confirmsToken: true,
    response: responseSchema('Reloaded', [], { applied: NAMES, needRestart: NAMES }),
    handle: (call) => respond(call, (node) => node.reload()),
  }),
];
