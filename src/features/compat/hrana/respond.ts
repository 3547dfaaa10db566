/** Executes a stream request and encodes its response, for both HTTP and WebSocket. */

import { type JsonText, joined } from '../../../api/json/streaming.ts';
import { QuorliteError } from '../../../util/error.ts';
import { Batch } from './batch.ts';
import { describe } from './describe.ts';
import type { Executor } from './executor.ts';
import { decodable } from './infinity.ts';
import type { StreamRequest } from './requests.ts';
import { batchJson, resultJson } from './results.ts';
import { runSequence } from './sequence.ts';
import type { Stream } from './stream.ts';

/**
 * `knownFailures` is the stream's `failures` when the request arrived.
 */
export async function respond(
  executor: Executor,
  stream: Stream,
  request: StreamRequest,
  knownFailures: number = stream.failures,
): Promise<JsonText> {
  stream.unreportedFailures = stream.failures - knownFailures;
  try {
    return await run(executor, stream, request);
  } catch (error) {
    stream.failures++;
    throw error;
  } finally {
    stream.unreportedFailures = 0;
  }
}

async function run(executor: Executor, stream: Stream, request: StreamRequest): Promise<JsonText> {
  stream.requireOpen();
  const { api } = executor.call;
  const started = api.monotonicMs();
  switch (request.type) {
    case 'execute': {
      const [fitting] = await executor.fitting([await stream.execute(executor, request.stmt)]);
      const result = decodable(executor, fitting!);
      if (result instanceof QuorliteError) throw result;
      return joined(
        '{"type":"execute","result":',
        resultJson(result, api.monotonicMs() - started),
        '}',
      );
    }
    case 'batch': {
      const outcomes = await executor.fitting(
        await new Batch(executor, stream, request.steps).finish(),
      );
      if (outcomes.some((outcome) => outcome instanceof QuorliteError)) stream.failures++;
      return joined(
        '{"type":"batch","result":',
        batchJson(
          outcomes.map((outcome) => decodable(executor, outcome)),
          api.monotonicMs() - started,
        ),
        '}',
      );
    }
    case 'sequence':
      await runSequence(executor, stream, request.sql);
      return done(request);
    case 'describe':
      return `{"type":"describe","result":${await describe(executor, stream, request.sql)}}`;
    case 'get_autocommit':
      return `{"type":"get_autocommit","is_autocommit":${stream.isAutocommit}}`;
  }
}

export function done({ type }: { readonly type: string }): string {
  return `{"type":"${type}"}`;
}
