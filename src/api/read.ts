/** Runs a read for the HTTP API and waits for its whole answer. */
import type { QueryRequest, QueryResult } from '../node/contract.ts';
import { untilDone } from './answer.ts';
import type { Call } from './context.ts';

/** Runs a read; `request` is this function's from now on. Throws what the node answers. */
export function readOnce(
  call: Call<unknown>,
  request: Omit<QueryRequest, 'client'>,
): Promise<QueryResult> {
  // A spread with one field more would cost V8 a new hidden class for each read.
  const asked = Object.assign(request, { client: call.client });
  return untilDone<QueryResult>(call, (resolve, reject) =>
    call.api.service.query(asked, (error, result) => {
      if (error !== null) reject(error);
      else resolve(result!);
    }),
  );
}
