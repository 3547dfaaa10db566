/** The `/v1/cache` routes, and cache operations in `POST /v1/txn`. */

import { toBase64 } from '@exodus/bytes/base64.js';
import type { QueryResult } from '../../node/contract.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { WholeReal } from '../../wire/json/exact-numbers.ts';
import { flag, integer, object, refuse, type Shape, text } from '../../wire/json/shape.ts';
import type { ModuleCall, ModuleOperation } from '../../wire/module-operation.ts';
import {
  type CacheChange,
  type CacheCondition,
  cacheCall,
  GET,
  KEYS,
  ofKind,
  SET,
} from '../../wire/modules/cache.ts';
import { exactJson, JsonSource } from '../../wire/modules/content.ts';
import type { SqlInput, SqlValue } from '../../wire/value.ts';
import type { Call } from '../context.ts';
import { type ApiResponse, BufferedResponse } from '../http-types.ts';
import { FRESHNESS_QUERY } from '../read-consistency.ts';
import {
  arraySchema,
  digits,
  field,
  indexedResponse,
  indexedSchema,
  objectSchema,
  responseHeaders,
  TIMEOUT_QUERY,
  timeoutQuery,
} from '../responses.ts';
import { type AnyRoute, route } from '../route.ts';
import {
  change,
  LIST_QUERY,
  listQuery,
  listResponse,
  listSchema,
  readModule,
} from './module-calls.ts';

const BYTES = 'application/octet-stream';
const COMMON = {
  volatile: 'If true, use the volatile (memory-only) cache with this name',
  ...TIMEOUT_QUERY,
};
const IF_VERSION = {
  ifVersion: 'Apply only if the entry has this version; 0 requires that it does not exist',
};

/** Any JSON value. Integers keep their digits. */
export const valueJson: Shape<unknown> = {
  schema: { description: 'Any JSON value' },
  read: (value, path) =>
    new JsonSource(
      exactJson(value, (one) => {
        if (one === Infinity || one === -Infinity)
          throw refuse(path, 'contains a number outside the range of a 64-bit float');
        return one instanceof WholeReal ? one.$real : one;
      }),
    ),
};

const conditionShape: Shape<CacheCondition> = {
  schema: {
    oneOf: [
      { enum: ['absent', 'present'] },
      objectSchema(['version'], { version: { type: 'integer' } }),
    ],
    description: 'Condition that the current entry must meet',
  },
  // `cacheCall` validates it.
  read: (value) => value as CacheCondition,
};

export const cachePart: Shape<CacheChange> = object<Omit<CacheChange, 'encoding'>>(
  {
    cache: text('Cache name', 1, 1024),
    key: text('Entry key', 1, 1024),
    set: valueJson,
    delete: flag('Delete the entry'),
    clear: flag('Delete all entries of the cache'),
    ttlMs: integer('TTL in milliseconds', 1),
    keepTtl: flag('Keep the expiry time of an existing entry'),
    onlyIf: conditionShape,
  },
  ['cache'],
);

const changeSchema = indexedSchema('CacheChangeAnswer', ['version', 'changed'], {
  version: field('integer', 'Current version; 0 if the entry does not exist'),
  changed: field('boolean', 'False if there was nothing to delete'),
});
const entriesSchema = indexedSchema('CacheEntriesAnswer', [], {
  keys: arraySchema(
    ['key', 'version'],
    { key: { type: 'string' }, version: { type: 'integer' } },
    'Key listing; present if the request has no key parameter',
  ),
  entries: {
    type: 'array',
    description: 'Entries in the order of the requested keys; null for a missing key',
    items: {
      type: ['object', 'null'],
      required: ['version'],
      properties: {
        version: { type: 'integer' },
        value: { description: 'The value, if it is JSON' },
        bytes: { type: 'string', contentEncoding: 'base64' },
      },
    },
  },
});

function read(
  call: Call<unknown>,
  args: readonly SqlInput[],
  operation: ModuleOperation = GET,
): Promise<QueryResult> {
  const params = [call.path['cache'] ?? null, ...args];
  return readModule(call, ofKind(operation, flagIn(call, 'volatile')), params);
}

async function get(call: Call): Promise<ApiResponse> {
  const { rows, index } = await read(call, [call.path['key']!]);
  const [value, version] = rows[0]!;
  return valueResponse(call, value!, Number(version), index);
}

async function names(call: Call): Promise<ApiResponse> {
  return listResponse(call, 'caches', ['cache'], await read(call, listQuery(call), KEYS));
}

/** Gets several values, or lists keys if the request names none. */
async function getMany(call: Call): Promise<ApiResponse> {
  const keys = call.query?.getAll('key') ?? [];
  if (keys.length === 0)
    return listResponse(call, 'keys', ['key', 'version'], await read(call, listQuery(call), KEYS));
  const { rows, index } = await read(call, keys);
  const entries = rows.map(([value, version]) => {
    if (value === null) return 'null';
    const content =
      typeof value === 'string' ? `"value":${value}` : `"bytes":"${toBase64(value as Uint8Array)}"`;
    return `{"version":${version},${content}}`;
  });
  return indexedResponse(call, `"entries":[${entries}]`, index);
}

/** Responds with the raw value. Throws `NOT_FOUND` if there is none. */
function valueResponse(
  call: Call<unknown>,
  value: SqlValue,
  version: number,
  index: number,
): ApiResponse {
  if (value === null) throw new QuorliteError('NOT_FOUND', 'the cache has no entry with this key');
  const headers = responseHeaders(call.api);
  if (typeof value !== 'string') headers['content-type'] = BYTES;
  headers['quorlite-index'] = String(index);
  if (version > 0) headers['etag'] = `"${version}"`;
  return new BufferedResponse(value as BufferedResponse['body'], headers);
}

interface Changed {
  readonly previous: SqlValue;
  readonly version: number;
  readonly changed: boolean;
  readonly index: number;
}

async function changeEntry(
  call: Call<unknown>,
  { operation, params }: ModuleCall,
): Promise<Changed> {
  const request = { operation: ofKind(operation, flagIn(call, 'volatile')), params };
  const { rows, rowsAffected, index } = await change(call, request, timeoutQuery(call));
  const [previous, version] = rows[0]! as [SqlValue, number];
  return { previous, version, changed: rowsAffected > 0, index };
}

function changeResponse(call: Call<unknown>, { version, changed, index }: Changed): ApiResponse {
  const etag = version > 0 ? `"${version}"` : undefined;
  return indexedResponse(call, `"version":${version},"changed":${changed}`, index, etag);
}

/** Throws `VERSION_MISMATCH` if the condition failed. */
function requireMet(condition: SqlInput, { changed, version }: Changed): void {
  if (changed || condition === null) return;
  const is = version === 0 ? 'the entry does not exist' : `the entry has version ${version}`;
  throw new QuorliteError('VERSION_MISMATCH', `nothing was changed: ${is}`);
}

async function put(call: Call): Promise<ApiResponse> {
  const ttlMs = call.query?.get('ttlMs') ?? null;
  const swaps = flagIn(call, 'swap');
  const params: SqlInput[] = [
    call.path['cache']!,
    call.path['key']!,
    null,
    ttlMs === null ? null : cachePart.read({ cache: 'c', ttlMs: digits(ttlMs) }, []).ttlMs!,
    conditionIn(call),
    flagIn(call, 'keepTtl'),
    swaps,
  ];
  params[2] = await call.api.bodies.textOrBytes(call, call.api.service.settings()['valueBytes']!);
  const changed = await changeEntry(call, { operation: SET, params });
  requireMet(params[4]!, changed);
  if (!swaps) return changeResponse(call, changed);
  if (changed.previous !== null) {
    return valueResponse(call, changed.previous, changed.version, changed.index);
  }
  const headers = new Headers(changeResponse(call, changed).headers);
  headers.delete('content-type');
  return new Response(null, { status: 204, headers });
}

async function remove(call: Call): Promise<ApiResponse> {
  const takes = flagIn(call, 'take');
  const [cache, key, condition] = [call.path['cache']!, call.path['key']!, conditionIn(call)];
  const { operation } = cacheCall({ cache, key, delete: true });
  const changed = await changeEntry(call, { operation, params: [cache, key, condition, takes] });
  requireMet(condition, changed);
  if (!takes) return changeResponse(call, changed);
  return valueResponse(call, changed.previous, 0, changed.index);
}

async function clear(call: Call): Promise<ApiResponse> {
  const cleared = cacheCall({ cache: call.path['cache']!, clear: true });
  return changeResponse(call, await changeEntry(call, cleared));
}

/** Throws `BAD_REQUEST`. */
function flagIn({ query }: Call<unknown>, name: string): boolean {
  const given = query?.get(name) ?? 'false';
  if (given === 'true' || given === 'false') return given === 'true';
  throw badRequest(`${name} must be true or false`);
}

/** Reads `ifVersion` or `If-Match`. Throws `BAD_REQUEST`. */
function conditionIn({ query, request }: Call): number | 'present' | null {
  const version = query?.get('ifVersion') ?? null;
  const match = request.headers.get('if-match');
  if (match === null) {
    if (version === null) return null;
    if (/^\d{1,16}$/.test(version)) return Number(version);
    throw badRequest('ifVersion must be a version number, or 0 for a missing entry');
  }
  if (version !== null) throw badRequest('pass either ifVersion or If-Match, not both');
  if (match === '*') return 'present';
  const quoted = /^"(\d{1,16})"$/.exec(match)?.[1];
  if (quoted !== undefined) return Number(quoted);
  throw badRequest('If-Match must be * or one quoted version, as returned in the ETag header');
}

export const cacheRoutes: readonly AnyRoute[] = [
  route({
    method: 'GET',
    path: '/v1/cache',
    summary: 'List non-empty caches, ordered by name',
    access: 'read',
    query: { ...LIST_QUERY, ...FRESHNESS_QUERY, ...COMMON },
    response: listSchema('CachesAnswer', 'caches', { cache: { type: 'string' } }),
    handle: names,
  }),
  route({
    method: 'GET',
    path: '/v1/cache/:cache/:key',
    summary: 'Get a cache value as JSON or bytes; the ETag is its version',
    access: 'read',
    query: { ...FRESHNESS_QUERY, ...COMMON },
    response: BYTES,
    handle: get,
  }),
  route({
    method: 'GET',
    path: '/v1/cache/:cache',
    summary:
      'Get several cache values atomically (?key=a&key=b), or list the keys if none is given',
    access: 'read',
    query: {
      key: 'Key to read; repeat for up to 1,000 keys',
      ...LIST_QUERY,
      ...FRESHNESS_QUERY,
      ...COMMON,
    },
    response: entriesSchema,
    handle: getMany,
  }),
  route({
    method: 'PUT',
    path: '/v1/cache/:cache/:key',
    summary: 'Set a cache value to the request body (JSON or bytes, by content type)',
    access: 'write',
    takes: ['application/json', BYTES],
    query: {
      ttlMs: 'TTL in milliseconds',
      keepTtl: 'If true, keep the expiry time of an existing entry',
      ...IF_VERSION,
      swap: 'If true, return the previous value, or status 204 if there was none',
      ...COMMON,
    },
    keyed: true,
    response: changeSchema,
    handle: put,
  }),
  route({
    method: 'DELETE',
    path: '/v1/cache/:cache/:key',
    summary: 'Delete a cache entry',
    access: 'write',
    query: {
      take: 'If true, return the deleted value, or status 404 if there was none',
      ...IF_VERSION,
      ...COMMON,
    },
    keyed: true,
    response: changeSchema,
    handle: remove,
  }),
  route({
    method: 'DELETE',
    path: '/v1/cache/:cache',
    summary: 'Delete all entries of a cache',
    access: 'write',
    query: COMMON,
    keyed: true,
    response: changeSchema,
    handle: clear,
  }),
];
