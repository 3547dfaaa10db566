/** Runs a read for the HTTP API and waits for its whole result. */
import type { QueryRequest, QueryResult } from '../node/contract.ts';
import type { Call } from './context.ts';
import { untilDone } from './responses.ts';

/** Mutates `request`. Rejects with the node's error. */
export function readOnce(
  call: Call<unknown>,
  request: Omit<QueryRequest, 'client'>,
): Promise<QueryResult> {
  // A spread with an extra field would create a new V8 hidden class for each read.
  const withClient = Object.assign(request, { client: call.client });
  return untilDone<QueryResult>(call, (resolve, reject) =>
    call.api.service.query(withClient, (error, result) => {
      if (error !== null) reject(error);
      else resolve(result!);
    }),
  );
}
