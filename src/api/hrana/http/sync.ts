/** Refuses libSQL's embedded replicas (`syncUrl`), in the forms that their clients show to the user. */
import { QuorliteError } from '../../../wire/error.ts';
import { withHint } from '../error-response.ts';

/** gRPC's status UNIMPLEMENTED. */
const UNIMPLEMENTED = '12';

function unsupported(): QuorliteError {
  // Not NOT_SUPPORTED: clients retry a status of 5xx.
  return new QuorliteError('NOT_FOUND', 'Quorlite does not support embedded replicas (syncUrl)', {
    hint: "connect to the node's URL directly, without a local file",
  });
}

/**
 * `GET /info`. After any error here, a client falls back to the gRPC protocol, retries, and reports only a timeout. After a
 * success it requests `/export`, and reports the body of that refusal.
 */
export function syncInfo(): Response {
  return Response.json({ current_generation: 1 });
}

/** `/export` and `/sync`. */
export function refuseSync(): never {
  throw unsupported();
}

/** Any call of the older protocol, which is gRPC-Web. */
export function refuseGrpcSync(): Response {
  return new Response(null, {
    headers: {
      'content-type': 'application/grpc-web+proto',
      'grpc-status': UNIMPLEMENTED,
      'grpc-message': withHint(unsupported()),
    },
  });
}
