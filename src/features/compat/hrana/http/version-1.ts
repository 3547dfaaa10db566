/**
 * Hrana 1 over HTTP: `POST /v1/execute` and `/v1/batch` with a Hrana body. Each request has its own
 * stream.
 */

import type { Call } from '../../../../api/context.ts';
import { type ApiResponse, BufferedResponse, onHangUp } from '../../../../api/http-types.ts';
import { responseHeaders, textResponse } from '../../../../api/responses.ts';
import type { Hrana1Type } from '../../../../api/route-description.ts';
import { runInSlices } from '../../../../api/time-slice.ts';
import { problemHeaders } from '../../../../wire/problem.ts';
import { errorJson } from '../errors.ts';
import { Executor } from '../executor.ts';
import { type Fields, readRequest, type SqlSource, type StreamRequest } from '../requests.ts';
import { respond } from '../respond.ts';
import { StoredSql } from '../stored-sql.ts';
import { Stream } from '../stream.ts';
import { checkHeaders } from './body.ts';

/** Never rejects. */
export async function serveVersion1(call: Call<unknown>, type: Hrana1Type): Promise<ApiResponse> {
  const executor = new Executor(call);
  const stream = new Stream(1);
  const stopListening = onHangUp(call.request, () => stream.close());
  const headers = responseHeaders(call.api);
  try {
    checkHeaders(call);
    const given = await runInSlices(
      readRequest({ ...(call.body as Fields), type }),
      executor.slice,
    );
    const request = new StoredSql().resolve(given as StreamRequest<SqlSource>);
    const text = await respond(executor, stream, request);
    return textResponse(text, call.api, headers);
  } catch (thrown) {
    const error = executor.explain(thrown);
    return new BufferedResponse(
      errorJson(error),
      { ...problemHeaders(error), ...headers },
      error.status,
    );
  } finally {
    stopListening();
    stream.close();
  }
}
