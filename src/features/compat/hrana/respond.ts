/** Executes a stream request and encodes its response, for both HTTP and WebSocket. */

import { type JsonText, joined } from '../../../api/json/streaming.ts';
import { kindOf, switchesKeysOff } from '../../../client/connection/statement-kind.ts';
import { QuorliteError } from '../../../util/error.ts';
import { Batch } from './batch.ts';
import { describe } from './describe.ts';
import { hranaError } from './errors.ts';
import type { Executor } from './executor.ts';
import { decodable } from './infinity.ts';
import type { StreamRequest } from './requests.ts';
import { batchJson, resultJson } from './results.ts';
import { runSequence } from './sequence.ts';
import type { Stream } from './stream.ts';

/**
 * `mayBeLast` is true unless another statement is known to follow on this stream. `knownFailures` is the stream's `failures`
 * when the request arrived.
 */
export async function respond(
  executor: Executor,
  stream: Stream,
  request: StreamRequest,
  mayBeLast: boolean,
  knownFailures: number = stream.failures,
): Promise<JsonText> {
  stream.unreportedFailures = stream.failures - knownFailures;
  try {
    return await run(executor, stream, request, mayBeLast);
  } catch (error) {
    stream.failures++;
    throw error;
  } finally {
    stream.unreportedFailures = 0;
  }
}

async function run(
  executor: Executor,
  stream: Stream,
  request: StreamRequest,
  mayBeLast: boolean,
): Promise<JsonText> {
  stream.requireOpen();
  const { api } = executor.call;
  const started = api.monotonicMs();
  switch (request.type) {
    case 'execute': {
      if (mayBeLast && stream.isAutocommit) refuseIneffectivePragma(executor, request.stmt.sql);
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

/** `client.execute()` opens a stream for each statement. Below feature level 3, a later DROP TABLE would delete child rows. */
function refuseIneffectivePragma(executor: Executor, sql: string): void {
  if (!switchesKeysOff(kindOf(sql)) || executor.protectsRebuilds) return;
  throw hranaError(
    'SQLITE_AUTH',
    'PRAGMA foreign_keys = OFF has no effect beyond this call',
    "send it together with the statements that need it, using migrate(), batch() or executeMultiple(); for drizzle-kit, use the dialect 'turso'",
  );
}
