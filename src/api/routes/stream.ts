/**
 * `POST /v1/stream`: the client protocol without a WebSocket, for clients whose proxy refuses
 * upgrades, and for single calls.
 */
import { sizeOf } from '../../node/space/page-usage.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { coversDatabase, hasRight } from '../../wire/access/grant.ts';
import { MAIN } from '../../wire/databases.ts';
import { PRIVATE_HEADERS } from '../../wire/private-headers.ts';
import { SIZE_HEADER, SIZE_INDEX_HEADER } from '../../wire/size-headers.ts';
import { SINGLE_CALL_MEDIA_TYPE } from '../../wire/stream/single-call.ts';
import { STREAM_MEDIA_TYPE, STREAM_PATH } from '../../wire/stream/stream.ts';
import { zoneIn } from '../../wire/time-zone-parameter.ts';
import type { Call } from '../context.ts';
import { type ApiResponse, BufferedResponse } from '../http-types.ts';
import { type AnyRoute, route } from '../route.ts';
import { MESSAGE_EXTRA_BYTES } from '../stream/limits.ts';

const REMOTE = 'an HTTP client';

async function exchange(call: Call): Promise<ApiResponse> {
  const { api, request, caller, database } = call;
  const type = request.headers.get('content-type');
  if (type !== STREAM_MEDIA_TYPE && type !== SINGLE_CALL_MEDIA_TYPE) {
    throw badRequest(`the content type must be ${STREAM_MEDIA_TYPE}`);
  }
  if (api.stream === undefined) {
    throw new QuorliteError('NOT_SUPPORTED', 'this node does not serve the client protocol');
  }
  const maxBytes = api.limits.maxBodyBytes + MESSAGE_EXTRA_BYTES;
  const message = await api.bodies.bytes(call, maxBytes);
  const timeZone = zoneIn(request.headers.get('accept'));
  const body =
    type === STREAM_MEDIA_TYPE
      ? api.stream.exchange(message, REMOTE, caller, database, timeZone)
      : await api.stream.serveSingle(message, REMOTE, caller, database, timeZone);
  call.outcome = 'unknown';
  const common = {
    'content-type': type,
    ...PRIVATE_HEADERS,
    ...(type === SINGLE_CALL_MEDIA_TYPE && sizeHeader(call)),
  };
  if (body instanceof Uint8Array) {
    const headers = { ...common, 'content-length': String(body.length) };
    return new BufferedResponse(body as Uint8Array<ArrayBuffer>, headers);
  }
  // Disables response buffering in nginx.
  return new Response(body, { headers: { ...common, 'x-accel-buffering': 'no' } });
}

function sizeHeader({ api: { member }, caller }: Call): Record<string, string> {
  const { grant } = caller.holder;
  if (!member || !hasRight(grant, 'read') || !coversDatabase(grant, MAIN)) return {};
  const { main } = member.replica.stateMachine;
  return { [SIZE_HEADER]: String(sizeOf(main)), [SIZE_INDEX_HEADER]: String(main.applied.index) };
}

export const streamRoutes: readonly AnyRoute[] = [
  route({
    method: 'POST',
    path: STREAM_PATH,
    summary: 'Exchange frames of the binary client protocol without a WebSocket',
    access: 'read',
    admitsSync: true,
    unbound: true,
    query: { node: 'The node that a proxy should choose, to resume an export' },
    response: STREAM_MEDIA_TYPE,
    handle: exchange,
  }),
];
