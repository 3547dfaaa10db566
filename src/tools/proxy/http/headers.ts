/**
 * Header forwarding. `Host`, `Origin` and `Authorization` are passed unchanged, for the node to
 * check.
 */
import type { IncomingMessage } from 'node:http';
import type { HeaderFields } from '../upstream/connection.ts';

/** RFC 9110, section 7.6.1. */
const HOP_BY_HOP: ReadonlySet<string> = new Set([
  'connection',
  'expect',
  'keep-alive',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
]);

export function endToEnd(headers: HeaderFields): HeaderFields {
  const passed: HeaderFields = {};
  for (const name in headers) if (!HOP_BY_HOP.has(name)) passed[name] = headers[name];
  return passed;
}

export function forwardedHeaders(request: IncomingMessage): HeaderFields {
  const { socket, headers } = request;
  const passed = endToEnd(headers as HeaderFields);
  const before = headers['x-forwarded-for'];
  passed['x-forwarded-for'] = `${before === undefined ? '' : `${before}, `}${socket.remoteAddress}`;
  passed['x-forwarded-host'] ??= headers.host ?? '';
  passed['x-forwarded-proto'] ??= (socket as { encrypted?: boolean }).encrypted ? 'https' : 'http';
  return passed;
}
