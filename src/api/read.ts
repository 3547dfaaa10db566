/** Runs a read for the HTTP API and waits for its whole result. */

import type { QueryRequest, QueryResult } from '../node/contract.ts';
import { ADMIN } from '../node/pools.ts';
import { thrownBy } from './access/guard/guard.ts';
import { chargeRows } from './charged-response.ts';
import type { Call } from './context.ts';
import { untilDone } from './responses.ts';

/** Mutates `request`. Rejects with the node's error. */
export function readOnce(
  call: Call<unknown>,
  request: Omit<QueryRequest, 'client'>,
): Promise<QueryResult> {
  // A request that has written may not be safe to repeat.
  const failover = request.failover ?? (call.failover && call.outcome === 'not-applied');
  // A spread with an extra field would create a new V8 hidden class for each read.
  const withClient = Object.assign(request, { client: call.client, failover });
  return untilDone<QueryResult>(call, (resolve, reject) =>
    call.api.service.query(withClient, (error, result) => {
      // The rows of a live query or a listener are shared with its other subscribers.
      const failure =
        error ??
        (request.call || call.claim.owner === ADMIN
          ? null
          : thrownBy(() => chargeRows(call, result!.rows)));
      if (failure !== null) reject(failure);
      else resolve(result!);
    }),
  );
}
