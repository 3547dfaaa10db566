/** `/v1/databases`: lists, creates, forks and deletes databases, and changes their limits, read-only switch and protection. */

import { type DatabaseLimits, databaseNameIn, LIMIT_MINIMUMS } from '../../wire/databases.ts';
import {
  described,
  flag,
  integer,
  object,
  oneOf,
  refuse,
  type Shape,
  text,
} from '../../wire/json/shape.ts';
import { type LimitPreset, withPreset } from '../../wire/limit-presets.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import {
  CREATE,
  DELETE,
  FORK,
  LIST,
  PROTECT,
  SET_LIMITS,
  SET_READ_ONLY,
  UNPROTECT,
} from '../../wire/modules/databases.ts';
import type { Call } from '../context.ts';
import type { ApiResponse } from '../http-types.ts';
import { FRESHNESS_QUERY } from '../read-consistency.ts';
import {
  field,
  indexedResponse,
  indexedSchema,
  objectSchema,
  POSITION_SCHEMA,
  TIMEOUT_QUERY,
  timeoutQuery,
} from '../responses.ts';
import { type AnyRoute, type BodyOf, bodyShape, route } from '../route.ts';
import { runSlowRequest } from '../routes/backups.ts';
import { change, LIST_QUERY, listQuery, listSchema, readModule } from './module-calls.ts';

const PATH = '/v1/databases';

const limitsShape = object<LimitPreset & { readonly [N in keyof DatabaseLimits]?: number | null }>(
  {
    preset: oneOf('Sets every limit that is not given to a value for an untrusted tenant', [
      'untrusted',
    ]),
    maxBytes: limit('maxBytes', 'Maximum size of the SQL data in bytes'),
    writeSteps: limit('writeSteps', 'Maximum steps of one write'),
    schemaSteps: limit('schemaSteps', 'Maximum steps to load the schema'),
    readMs: limit('readMs', 'Maximum engine time of one read in milliseconds'),
    transactionMs: limit('transactionMs', 'Maximum duration of a transaction in milliseconds'),
    cacheBytes: limit('cacheBytes', 'Maximum size of the durable caches in bytes'),
    topicBytes: limit('topicBytes', 'Maximum size of the events of all topics in bytes'),
    changeBytes: limit('changeBytes', 'Maximum size of the change feed in bytes'),
    counters: limit('counters', 'Maximum number of counters'),
    locks: limit('locks', 'Maximum number of locks held concurrently'),
    keys: limit('keys', 'Maximum number of stored idempotency keys'),
  },
  [],
);

function limit(name: keyof DatabaseLimits, help: string): Shape<number | null> {
  const number = integer(`${help}; null removes the limit`, LIMIT_MINIMUMS[name]);
  return {
    schema: { ...number.schema, type: ['integer', 'null'] },
    read: (value, path) => (value === null ? null : number.read(value, path)),
  };
}

const createBody = bodyShape(['name'], {
  name: text('Name of the new database'),
  from: text('Database to fork. Default: the new database is empty'),
  limits: limitsShape,
  at: text('Fork from the backups at this time: ISO 8601 with a time zone, or "10m ago"'),
  index: integer('Fork from the backups at this log index', 1),
  cluster: text('Fork from the backups of the cluster with this ID'),
  key: text('Private key for encrypted backups'),
});

const INFO = {
  name: { type: 'string' },
  id: field('integer', 'A number that is never reused; 0 for main'),
  createdAt: field(['integer', 'null'], 'Creation time in Unix milliseconds; null for main'),
  bytes: field('integer', 'Size of the SQL data, including pages that are shared with forks'),
  limits: { type: 'object', additionalProperties: { type: 'integer' } },
};

const STATE = {
  readOnly: field('boolean', 'True if the database refuses writes; otherwise absent'),
  protected: field('boolean', 'True if protected, false if unprotected; otherwise absent'),
  file: field('object', 'The file of a drop-in driver: path, root, prefix, mode, modifiedAt'),
  move: field('object', 'The state of a move between clusters, and on its source the new url'),
  exceeded: {
    type: 'array',
    description: 'The limits that its data exceeds',
    items: objectSchema(['limit', 'allowed', 'used'], {
      limit: { type: 'string' },
      allowed: { type: 'integer' },
      used: { type: 'integer' },
    }),
  },
};

/** A fork from the backups reports no position. */
const infoSchema = described(
  'DatabaseAnswer',
  objectSchema(Object.keys(INFO), { ...INFO, ...STATE, ...POSITION_SCHEMA }),
);

const CHECK_LIMITS = 'true reports the limits that each database exceeds; requires the admin right';
const checkShape = oneOf(CHECK_LIMITS, ['true', 'false']);

async function list(call: Call): Promise<ApiResponse> {
  const params = listQuery(call);
  if (checkShape.read(call.query?.get('checkLimits') ?? 'false', ['checkLimits']) === 'true')
    params.push(1);
  const { rows, index } = await readModule(call, LIST, params);
  return indexedResponse(call, `"databases":${rows[0]![0]}`, index);
}

function create(call: Call<BodyOf<typeof createBody>>): Promise<ApiResponse> {
  const { name, from, limits: given = {}, ...point } = call.body;
  const limits = withPreset(given);
  const json = JSON.stringify(limits);
  if ((point.at ?? point.index ?? point.cluster) === undefined) {
    if (point.key !== undefined) throw refuse(['key'], 'requires at, index or cluster');
    return from === undefined
      ? changeInfo(call, CREATE, [name, json])
      : changeInfo(call, FORK, [from, name, json]);
  }
  if (from === undefined) throw refuse(['from'], 'is required for a fork from the backups');
  return runSlowRequest(call, {
    ...point,
    op: 'fork',
    from: databaseNameIn(from),
    to: databaseNameIn(name),
    limits: limits as DatabaseLimits,
  });
}

/** Runs an operation that returns a `DatabaseInfo`. */
async function changeInfo(
  call: Call<unknown>,
  operation: ModuleOperation,
  params: readonly (string | number)[],
): Promise<ApiResponse> {
  const { rows, index } = await change(call, { operation, params }, timeoutQuery(call));
  return indexedResponse(call, String(rows[0]![0]).slice(1, -1), index);
}

async function remove(call: Call): Promise<ApiResponse> {
  const params = [call.path['name']!];
  const { rows, index } = await change(call, { operation: DELETE, params }, timeoutQuery(call));
  return indexedResponse(call, `"deleted":${rows[0]![0]}`, index);
}

const CHANGE = { access: 'admin', query: TIMEOUT_QUERY, keyed: true, unbound: true } as const;

export const databaseRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: PATH,
    summary: 'List the databases that the token can open, ordered by name',
    access: 'read',
    unbound: true,
    query: { ...LIST_QUERY, checkLimits: CHECK_LIMITS, ...FRESHNESS_QUERY, ...TIMEOUT_QUERY },
    response: listSchema('DatabasesAnswer', 'databases', { ...INFO, ...STATE }, Object.keys(INFO)),
    handle: list,
  }),
  route({
    ...CHANGE,
    method: 'POST',
    path: PATH,
    summary: 'Create an empty database, or fork one as it is now or was at a past time',
    body: createBody,
    response: infoSchema,
    handle: create,
  }),
  route({
    ...CHANGE,
    method: 'PATCH',
    path: `${PATH}/:name`,
    summary: 'Change the limits of a database that are given in the body',
    body: bodyShape(['limits'], { limits: limitsShape }),
    response: infoSchema,
    handle: (call) =>
      changeInfo(call, SET_LIMITS, [
        call.path['name']!,
        JSON.stringify(withPreset(call.body.limits)),
      ]),
  }),
  route({
    ...CHANGE,
    method: 'PUT',
    path: `${PATH}/:name/read-only`,
    summary: 'Make a database refuse all writes, or accept them again',
    body: bodyShape(['readOnly'], { readOnly: flag('Whether writes fail with READ_ONLY') }),
    response: infoSchema,
    handle: (call) =>
      changeInfo(call, SET_READ_ONLY, [call.path['name']!, Number(call.body.readOnly)]),
  }),
  route({
    ...CHANGE,
    method: 'PUT',
    path: `${PATH}/:name/protection`,
    summary: 'Protect a database from being deleted, replaced or moved',
    access: 'pages',
    response: infoSchema,
    handle: (call) => changeInfo(call, PROTECT, [call.path['name']!]),
  }),
  route({
    ...CHANGE,
    method: 'DELETE',
    path: `${PATH}/:name/protection`,
    summary: 'Remove the protection of a database',
    response: infoSchema,
    handle: (call) => changeInfo(call, UNPROTECT, [call.path['name']!]),
  }),
  route({
    ...CHANGE,
    method: 'DELETE',
    path: `${PATH}/:name`,
    summary: 'Delete a database and all its data',
    response: indexedSchema('DeletedDatabaseAnswer', ['deleted'], {
      deleted: field('boolean', 'False if it did not exist'),
    }),
    handle: remove,
  }),
];
