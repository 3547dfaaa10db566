/** The routes of the `sync` right: a user's actions, and a device's pulls and uploads. */

import type { Call } from '../../../../api/context.ts';
import { type ApiResponse, BufferedResponse } from '../../../../api/http-types.ts';
import { rowsText } from '../../../../api/json/rows.ts';
import { executeSchema } from '../../../../api/openapi/schemas.ts';
import {
  indexedResponse,
  responseHeaders,
  restartingTimeoutOf,
  resultOf,
  timeoutShape,
} from '../../../../api/responses.ts';
import { type AnyRoute, type BodyOf, bodyShape, route } from '../../../../api/route.ts';
import { formatShape, refuseOversized, statementFields } from '../../../../api/routes/sql.ts';
import { predecessorShape, write } from '../../../../api/write.ts';
import { badRequest } from '../../../../util/error.ts';
import { integer, isObject, refuse, type Shape } from '../../../../wire/json/shape.ts';
import { paramsShape, valueShape } from '../../../../wire/json/values.ts';
import { Op } from '../../../../wire/operation.ts';
import { type CommandOutcome, encodeOutcome } from '../../../../wire/result.ts';
import type { Params, SqlInput } from '../../../../wire/value.ts';
import { MAX_PULL_REQUEST_BYTES } from '../wire/pull.ts';

const BINARY = 'application/octet-stream';
/** How long an empty pull waits. Many load balancers close a request after 30 seconds. */
const WAIT_MS = 25_000;

export const argsShape: Shape<Params<SqlInput>> = {
  schema: {
    type: 'object',
    description: 'Arguments by name, including group',
    additionalProperties: valueShape,
  },
  read(value, path) {
    if (!isObject(value)) throw refuse(path, 'must be an object');
    return paramsShape.read(value, path);
  },
};

const actionBody = bodyShape([], {
  args: argsShape,
  version: integer('Fail with NOT_READY while the definition is older than this version'),
  predecessor: predecessorShape,
  timeoutMs: timeoutShape,
  format: formatShape,
});

async function act(call: Call<BodyOf<typeof actionBody>>): Promise<ApiResponse> {
  const { args = {}, version = 0, timeoutMs, format } = call.body;
  const operation = { op: 'action', subject: '', name: call.path['name']!, version, args } as const;
  const { index, result } = await write(
    call,
    operation,
    restartingTimeoutOf(call, timeoutMs),
    'statement',
  );
  await refuseOversized(call, [result.result], format, 'applied');
  const { columns = [], rows = [] } = result.result;
  const shown = rowsText(columns, rows, format, 'applied');
  return indexedResponse(call, statementFields(result.result, shown), index);
}

async function pull(call: Call): Promise<ApiResponse> {
  const { api, caller } = call;
  const disconnect = caller.connect(call.database, 'sync');
  let unwatch: (() => void) | undefined;
  try {
    const body = await api.bodies.bytes(call, MAX_PULL_REQUEST_BYTES);
    const request = { database: api.service.databaseId, body, waitMs: api.signals ? 0 : WAIT_MS };
    const pulled = await resultOf<Uint8Array>(call, (done) => {
      const cancel = caller.pull!(request, done);
      const wait = { timeoutMs: request.waitMs, failover: call.failover };
      unwatch = api.member?.availability?.watch(wait, (error) => {
        done(error, null);
        cancel();
      });
      return cancel;
    });
    return binaryResponse(call, pulled);
  } finally {
    unwatch?.();
    disconnect();
  }
}

/** The sequence numbers of its writes make an upload safe to repeat, so it has neither a session nor a key. */
async function upload(call: Call): Promise<ApiResponse> {
  const { service, bodies, limits } = call.api;
  const operation = await bodies.bytes(call, limits.maxBodyBytes);
  if (operation[0] !== Op.upload) throw badRequest('the body must be an upload');
  call.outcome = 'unknown';
  const timeout = restartingTimeoutOf(call, undefined);
  const request = { code: Op.upload, operation, failover: call.failover, isRemote: true };
  const outcome = await resultOf<CommandOutcome>(call, (done) =>
    service.write({ ...request, ...timeout }, (given) =>
      done(given.ok ? null : given.error, given),
    ),
  );
  return binaryResponse(call, encodeOutcome(outcome));
}

function binaryResponse({ api }: Call, body: Uint8Array): ApiResponse {
  const headers = responseHeaders(api);
  headers['content-type'] = BINARY;
  if (api.signals) headers['quorlite-sync'] = 'signal';
  return new BufferedResponse(body as Uint8Array<ArrayBuffer>, headers);
}

const OF_DEVICE = { method: 'POST', access: 'sync', takes: [BINARY], response: BINARY } as const;

export const syncRoutes: readonly AnyRoute[] = [
  route({
    method: 'POST',
    path: '/v1/actions/:name',
    summary: 'Call an action as the subject of the JWT',
    access: 'sync',
    body: actionBody,
    bodyOptional: true,
    keyed: true,
    response: executeSchema,
    handle: act,
  }),
  route({
    ...OF_DEVICE,
    path: '/v1/sync/pull',
    summary: "Get the changes to a device's shared rows",
    handle: pull,
  }),
  route({
    ...OF_DEVICE,
    path: '/v1/sync/upload',
    summary: 'Apply the actions that a device has queued',
    handle: upload,
  }),
];
