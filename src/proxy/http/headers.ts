/** Which headers the proxy passes on, and which it adds. `Host`, `Origin` and `Authorization` stay the caller's, for the node to judge. */
import type { IncomingMessage } from 'node:http';
import type { HeaderFields } from '../upstream/answer-parser.ts';

/** They speak of one connection (RFC 9110, section 7.6.1). */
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

/** The headers of a request or an answer that hold beyond its connection. */
export function endToEnd(headers: HeaderFields): HeaderFields {
  const passed: HeaderFields = {};
  for (const name in headers) if (!HOP_BY_HOP.has(name)) passed[name] = headers[name];
  return passed;
}

/** The headers with which a request goes to a node. */
export function forwardedHeaders(request: IncomingMessage): HeaderFields {
  const { socket, headers } = request;
  const passed = endToEnd(headers as HeaderFields);
  const before = headers['x-forwarded-for'];
  passed['x-forwarded-for'] = `${before === undefined ? '' : `${before}, `}${socket.remoteAddress}`;
  passed['x-forwarded-host'] ??= headers.host ?? '';
  passed['x-forwarded-proto'] ??= (socket as { encrypted?: boolean }).encrypted ? 'https' : 'http';
  return passed;
}
