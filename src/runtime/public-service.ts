/** The `service` of a running node. Its callers may omit the `code` of a write. */

import type { NodeService, WriteRequest } from '../node/contract.ts';
import { operationBytes } from '../node/writes/encode-command.ts';
import { asQuorliteError } from '../util/error.ts';
import type { CommandOutcome } from '../wire/result.ts';

type PublicWrite = Omit<WriteRequest, 'code'> & { readonly code?: number | undefined };
type Done = (outcome: CommandOutcome) => void;

/** A running node. */
export interface PublicService extends NodeService {
  write(request: PublicWrite, done: Done): () => void;
}

/** Replaces `write` of the service, whose methods must be bound. */
export function makePublic(service: NodeService): PublicService {
  const writeWithCode = service.write;
  function write(given: PublicWrite, done: Done): () => void {
    let request: WriteRequest;
    try {
      request = hasCode(given) ? given : withCode(given);
    } catch (error) {
      done({ ok: false, index: 0, error: asQuorliteError(error, 'not-applied') });
      return () => {};
    }
    return writeWithCode(request, done);
  }
  return Object.assign(service, { write });
}

function hasCode(request: PublicWrite): request is WriteRequest {
  return request.code !== undefined;
}

function withCode(request: PublicWrite): WriteRequest {
  const { operation } = request;
  if (typeof operation !== 'function') return { ...request, code: operation[0]! };
  const bytes = operationBytes(operation);
  // It stays a function, because the node validates bytes more strictly.
  return { ...request, code: bytes[0]!, operation: (out) => out.raw(bytes) };
}
