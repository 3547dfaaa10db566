/**
 * `POST /v2/pipeline` and `/v3/pipeline`. Requests run in order, even after a failure. If one is
 * malformed, none runs.
 */

import type { Call } from '../../../../api/context.ts';
import { type ApiResponse, onHangUp } from '../../../../api/http-types.ts';
import { type JsonText, joined } from '../../../../api/json/streaming.ts';
import { textResponse } from '../../../../api/responses.ts';
import { runInSlices } from '../../../../api/time-slice.ts';
import type { Steps } from '../../../../wire/long-result.ts';
import { errorJson } from '../errors.ts';
import { Executor } from '../executor.ts';
import { MAX_STEPS } from '../limits.ts';
import {
  type Fields,
  fieldsOf,
  listIn,
  readRequest,
  type SqlSource,
  type StoreRequest,
  type StreamRequest,
  tooManySteps,
} from '../requests.ts';
import { done, respond } from '../respond.ts';
import { listJson } from '../results.ts';
import { Batons, type HttpStream } from './batons.ts';
import { batonIn, bodyOfCall } from './body.ts';

type PipelineRequest = StreamRequest<SqlSource> | StoreRequest | typeof CLOSE;

const CLOSE = { type: 'close' } as const;

export async function pipeline(call: Call, version: number): Promise<ApiResponse> {
  const body = await bodyOfCall(call);
  const executor = new Executor(call);
  const requests = await runInSlices(readRequests(body), executor.slice);
  const batons = Batons.of(call.api);
  const staysOpen = requests.at(-1) !== CLOSE;
  const open = batons.take(call, batonIn(body), version, staysOpen);
  const { stream } = open;
  if (open.cursor !== null) await open.cursor;
  // A client that disconnects receives no baton, so the stream could never be resumed.
  const isBrief = !staysOpen && requests.length === 2 && requests[0]!.type === 'execute';
  const stopListening = isBrief ? undefined : onHangUp(call.request, () => stream.close());
  const results: JsonText[] = [];
  const { failures } = stream;
  for (const request of requests) {
    try {
      if (staysOpen && request.type === 'store_sql')
        call.claim.set(call.api.gate.pools.hranaState, open.stored.bytes(request));
      const response = await run(executor, open, request, failures);
      results.push(joined('{"type":"ok","response":', response, '}'));
    } catch (error) {
      results.push(`{"type":"error","error":${errorJson(executor.explain(error))}}`);
    }
    if (!isBrief && executor.slice.isOver) await executor.slice.next();
  }
  stopListening?.();
  const baton = stream.isClosed ? 'null' : `"${batons.issue(call, open, stream.isPlain)}"`;
  const list = listJson(results, (result) => result);
  const text = joined(`{"baton":${baton},"base_url":null,"results":`, list, '}');
  return textResponse(text, call.api);
}

function run(
  executor: Executor,
  { stream, stored }: HttpStream,
  request: PipelineRequest,
  knownFailures: number,
): JsonText | Promise<JsonText> {
  if (request.type === 'close') stream.close();
  else if ('id' in request) stored.change(request);
  else return respond(executor, stream, stored.resolve(request), knownFailures);
  return done(request);
}

function* readRequests(body: Fields): Steps<PipelineRequest[]> {
  const requests: PipelineRequest[] = [];
  for (const given of listIn(body, 'requests')) {
    const fields = fieldsOf(given, 'a request');
    requests.push(fields['type'] === 'close' ? CLOSE : yield* readRequest(fields));
    if (requests.length > MAX_STEPS) throw tooManySteps();
    if (requests.length > 2) yield;
  }
  return requests;
}
