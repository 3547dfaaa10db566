/**
 * Serves a request that offers an unsupported upgrade as plain HTTP (RFC 9110, section 7.8). Java's
 * HttpClient and `curl --http2` offer `Upgrade: h2c`. Once an `upgrade` listener exists, Node
 * passes every offer to it and stops parsing after the headers.
 */
import type { IncomingMessage, Server } from 'node:http';
import type { Duplex } from 'node:stream';

const UPGRADE_HEADERS: ReadonlySet<string> = new Set(['upgrade', 'http2-settings']);

/**
 * Re-injects the request without its upgrade headers. `head` is the data read after the headers.
 */
export function ignoreUpgrade(
  server: Server,
  request: IncomingMessage,
  socket: Duplex,
  head: Uint8Array,
): void {
  socket.unshift(Buffer.concat([Buffer.from(headersWithout(request), 'latin1'), head]));
  server.emit('connection', socket);
}

function headersWithout({ method, url, httpVersion, rawHeaders }: IncomingMessage): string {
  let text = `${method} ${url} HTTP/${httpVersion}\r\n`;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]!;
    const value = rawHeaders[i + 1]!;
    if (UPGRADE_HEADERS.has(name.toLowerCase())) continue;
    text += `${name}: ${name.toLowerCase() === 'connection' ? connectionWithout(value) : value}\r\n`;
  }
  return `${text}\r\n`;
}

function connectionWithout(value: string): string {
  const options = value.split(',').map((option) => option.trim());
  return options.filter((option) => !UPGRADE_HEADERS.has(option.toLowerCase())).join(', ');
}
