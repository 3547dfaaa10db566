/** Gives clients the time zone of their process: their reads use it, and their writes refuse it. */

import { isOutsideUtc, isTimeZone, OWN_ZONE, UNKNOWN_ZONE } from '../util/time-zone.ts';
import { ByteWriter } from '../wire/bytes.ts';
import { markOutsideUtc, takesTimeZoneMark } from '../wire/time-zone-mark.ts';
import type { NodeService, WriteRequest } from './contract.ts';
import { wrapService } from './metrics/metered-service.ts';

const MAX_CACHED = 64;
const cached = new WeakMap<NodeService, Map<string, NodeService>>();

/** For a node's own clients. In UTC, it returns `service` itself. */
export function withLocalTimeZone(service: NodeService): NodeService {
  return isOutsideUtc() ? withTimeZone(service, OWN_ZONE) : service;
}

/** The result is cached, because an HTTP client names its zone in each request. */
export function withTimeZone(service: NodeService, timeZone: string): NodeService {
  let services = cached.get(service);
  if (services === undefined) cached.set(service, (services = new Map()));
  let zoned = services.get(timeZone);
  if (zoned === undefined) {
    if (services.size === MAX_CACHED) services.clear();
    zoned = inZone(service, isTimeZone(timeZone) ? timeZone : UNKNOWN_ZONE);
    services.set(timeZone, zoned);
  }
  return zoned;
}

function inZone(service: NodeService, timeZone: string): NodeService {
  return wrapService(service, {
    query: (request, done) => service.query({ ...request, timeZone }, done),
    stream: (request, done) => service.stream({ ...request, timeZone }, done),
    write(request, done) {
      if (!takesTimeZoneMark(request.code)) return service.write(request, done);
      return service.write({ ...request, operation: marked(request.operation) }, done);
    },
  });
}

function marked(operation: WriteRequest['operation']): WriteRequest['operation'] {
  if (typeof operation === 'function') {
    return (out) => {
      const at = out.length;
      operation(out);
      markOutsideUtc(out, at);
    };
  }
  const out = new ByteWriter(operation.length + 1);
  out.raw(operation);
  try {
    markOutsideUtc(out, 0);
    return out.view();
  } catch {
    // The write path reports a malformed operation.
    return operation;
  }
}
