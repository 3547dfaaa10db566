/**
 * rqlite's `/db/backup`, `/db/load` and `/boot`, implemented as exports and imports. A short script
 * runs as one write.
 */

import type { Call } from '../../../../api/context.ts';
import type { ApiResponse } from '../../../../api/http-types.ts';
import { badRequest } from '../../../../util/error.ts';
import { REPLACES_ALL } from '../../../../wire/import-steps.ts';
import { importFrom } from '../../../import-export/api/import-routes.ts';
import { textOf } from './body.ts';
import { callNativeRoute } from './native-routes.ts';
import type { Options } from './options.ts';
import { redirection, rqliteResponse } from './responses.ts';
import { execute } from './sql.ts';

const MAX_SCRIPT_BYTES = 1024 * 1024;
/** Matches the start of a plain script, as opposed to a dump, a SQLite file or compressed data. */
const SCRIPT = /^\s*(?:CREATE|INSERT|REPLACE|UPDATE|DELETE|ALTER|DROP|WITH)\b/i;
const HEAD_BYTES = 64;

export async function backup(call: Call, options: Options): Promise<ApiResponse> {
  const { given } = options;
  const format = given.get('fmt') || 'binary';
  if (!/^(binary|delete|sql)$/.test(format)) throw badRequest('fmt must be binary, delete or sql');
  const redirect = given.has('noleader') ? null : redirection(call, options);
  if (redirect !== null) return redirect;
  const query = new URLSearchParams({
    format: format === 'sql' ? 'sql' : 'sqlite',
    consistency: given.has('noleader') ? 'stale' : 'linearizable',
  });
  for (const table of given.get('tables')?.split(',').filter(Boolean) ?? [])
    query.append('table', table.trim());
  const response = await callNativeRoute(call, 'GET', '/v1/export', { query });
  const { headers } = response;
  const isPlainSql = format === 'sql' && !given.has('compress');
  headers.set('content-type', isPlainSql ? 'application/sql' : 'application/octet-stream');
  if (!given.has('compress')) return response;
  headers.delete('content-length');
  headers.delete('content-disposition');
  return new Response(response.body?.pipeThrough(new CompressionStream('gzip')), { headers });
}

/**
 * `POST /db/load` and `/boot`. rqlite disables foreign keys by default, so dangling references are
 * allowed. In rqlite, a SQLite file replaces the whole database, so it must leave no old table here.
 * A dump runs as SQL there, so it replaces only what it drops.
 */
export async function load(call: Call, options: Options): Promise<ApiResponse> {
  let { request } = call;
  if (Number(request.headers.get('content-length') ?? Infinity) <= MAX_SCRIPT_BYTES) {
    const bytes = await call.api.bodies.bytes(call, MAX_SCRIPT_BYTES);
    const head = String.fromCharCode(...bytes.subarray(0, HEAD_BYTES));
    if (SCRIPT.test(head)) return execute(call, options, await textOf(call, bytes));
    request = new Request(request.url, {
      method: 'POST',
      body: bytes.slice(),
      signal: request.signal,
    });
  }
  const query = new URLSearchParams({ allowDangling: '', name: 'the body' });
  const replacing = { existing: 'replace', [REPLACES_ALL]: true } as const;
  await importFrom({ ...call, request, query }, new AbortController(), replacing);
  return rqliteResponse(call, options, '{"results":[]}');
}
