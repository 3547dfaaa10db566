/** `POST` and `DELETE /v1/import`. A node runs one import at a time. */

import type { ApiContext, Call } from '../../../api/context.ts';
import { onHangUp } from '../../../api/http-types.ts';
import { jsonResponse, setNodeHeaders } from '../../../api/responses.ts';
import { type AnyRoute, route } from '../../../api/route.ts';
import type { Client } from '../../../client/contract.ts';
import type {
  ImportOptions,
  ImportProgress,
  ImportResult,
} from '../../../client/import-contract.ts';
import { byteStream } from '../../../util/byte-stream.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../../../util/error.ts';
import { PRIVATE_HEADERS } from '../../../wire/private-headers.ts';
import { toProblem } from '../../../wire/problem.ts';
import { OPTION_SPECS, parseOptions } from '../import/option-specs.ts';

const LINES = 'application/x-ndjson';
const JSON_TYPE = 'application/json';
const PROGRESS_MS = 250;

/** By gate, because each caller has its own context. */
const importing = new WeakSet<ApiContext['gate']>();

async function importBody(call: Call): Promise<Response> {
  if (call.request.headers.get('accept')?.includes(LINES)) return streamProgress(call);
  return jsonResponse(call.api, await importFrom(call, new AbortController()));
}

/** Imports the request body. Aborts if the client disconnects. */
export async function importFrom(
  { api, request, query, caller }: Call,
  stop: AbortController,
  moreOptions?: ImportOptions,
): Promise<ImportResult> {
  const { body } = request;
  if (body === null) throw badRequest('the request body must contain the file to import');
  if (importing.has(api.gate))
    throw new QuorliteError('CONFLICT', 'this node is busy with another import');
  const options = {
    ...parseOptions((name) => query?.get(name)),
    name: query?.get('name') ?? undefined,
  };
  importing.add(api.gate);
  const stopListening = onHangUp(request, () => stop.abort());
  const unwatch = caller.onEnd(() => stop.abort());
  try {
    // The pipe lets the signal interrupt an upload that has stalled.
    const upload = body.pipeThrough(new TransformStream<Uint8Array, Uint8Array>(), {
      signal: stop.signal,
    });
    return await clientOf(api).import(upload, { ...options, ...moreOptions, signal: stop.signal });
  } finally {
    stopListening();
    unwatch();
    importing.delete(api.gate);
  }
}

/**
 * Streams progress as JSON lines. The response starts with the first line, after the whole body has
 * arrived; earlier failures are ordinary error responses.
 */
function streamProgress(call: Call): Promise<Response> {
  return new Promise((resolve, reject) => {
    const stop = new AbortController();
    let lines: ReadableStreamDefaultController<Uint8Array>;
    const body = byteStream({
      start: (controller) => void (lines = controller),
      cancel: () => stop.abort(),
    });
    const response = new Response(body, { headers: { 'content-type': LINES, ...PRIVATE_HEADERS } });
    setNodeHeaders(call.api, response.headers);
    let [next, phase] = [0, ''];
    function send(line: object, isLast: boolean = false): void {
      resolve(response);
      if (stop.signal.aborted) return;
      lines.enqueue(new TextEncoder().encode(`${JSON.stringify(line)}\n`));
      if (isLast) lines.close();
    }
    function onProgress(progress: ImportProgress): void {
      const now = call.api.monotonicMs();
      if (progress.phase === phase && (now < next || lines.desiredSize! <= 0)) return;
      [next, phase] = [now + PROGRESS_MS, progress.phase];
      send({ progress });
    }
    importFrom(call, stop, { onProgress, onPlan: (plan) => send({ plan }) }).then(
      (result) => send({ result }, true),
      (error: unknown) => {
        reject(error);
        send({ error: toProblem(asQuorliteError(error)) }, true);
      },
    );
  });
}

function clientOf({ client, service }: ApiContext): Client {
  if (client === undefined)
    throw new QuorliteError('NOT_SUPPORTED', 'this node does not support imports over HTTP');
  return client(service);
}

export const importRoutes: readonly AnyRoute[] = [
  route({
    method: 'POST',
    path: '/v1/import',
    summary: `Import a SQLite file, SQL, CSV, TSV, JSON or an Excel workbook atomically; send Accept: ${LINES} for progress reports`,
    access: 'admin',
    takes: ['application/octet-stream'],
    query: {
      name: 'File name',
      ...Object.fromEntries(Object.entries(OPTION_SPECS).map(([name, { help }]) => [name, help])),
    },
    response: JSON_TYPE,
    handle: importBody,
  }),
  route({
    method: 'DELETE',
    path: '/v1/import',
    summary: 'Discard an unfinished import',
    access: 'admin',
    response: JSON_TYPE,
    handle: async ({ api }) =>
      jsonResponse(api, { discarded: await clientOf(api).discardImport() }),
  }),
];
