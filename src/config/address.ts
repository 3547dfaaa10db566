/** Parsing and formatting of listen addresses and node URLs. */
import { shownArgument } from '../util/redact-url.ts';
import { isUrl } from '../util/url.ts';

/** A listen address. `host` has no brackets, and port 0 picks a free port. */
export interface HostPort {
  readonly host: string;
  readonly port: number;
}

export const DEFAULT_LISTEN: HostPort = { host: '127.0.0.1', port: 4001 };

/**
 * Parses `host:port`, `[::1]:port` or a bare port (on loopback). Returns null for anything else.
 */
export function parseHostPort(text: string): HostPort | null {
  const match = /^(?:(?:\[([0-9a-fA-F:.]+)\]|([^\s:/[\]]+)):)?(\d{1,5})$/.exec(text);
  if (match === null) return null;
  const port = Number(match[3]);
  if (port > 65_535) return null;
  return { host: match[1] ?? match[2] ?? DEFAULT_LISTEN.host, port };
}

export function formatHostPort(address: HostPort): string {
  const host = address.host.includes(':') ? `[${address.host}]` : address.host;
  return `${host}:${address.port}`;
}

export function isLoopback(host: string): boolean {
  const bare = host.replace(/^\[|\]$/g, '').toLowerCase();
  return bare === 'localhost' || bare === '::1' || /^127(\.\d{1,3}){3}$/.test(bare);
}

/** Whether the host of a URL always means this machine. */
export function isLocalName(host: string): boolean {
  return isLoopback(host) || host.endsWith('.localhost');
}

/** Validates a node's URL and normalises it to origin and path, without a trailing slash. */
export function parseNodeUrl(
  text: string,
): { readonly url: string } | { readonly problem: string } {
  const shown = shownArgument(text);
  if (!isUrl(text)) return { problem: `"${shown}" is not a URL such as http://10.0.0.1:4001` };
  const url = new URL(text);
  if (url.protocol !== 'http:' && url.protocol !== 'https:') {
    return { problem: `"${shown}" must begin with http:// or https://` };
  }
  if (url.username !== '' || url.password !== '') {
    return { problem: `"${url.origin}" must not contain a user name or password; use secretRaft` };
  }
  if (url.search !== '' || url.hash !== '') {
    return { problem: `"${shown}" must not contain a query or a fragment` };
  }
  return { url: `${url.origin}${url.pathname}`.replace(/\/+$/, '') };
}

/** The path prefix of a node's URL, such as `/db`; '' for the root or an empty URL. */
export function basePathOf(url: string): string {
  return url === '' ? '' : new URL(url).pathname.replace(/\/+$/, '');
}

/** Host and port of a node's URL. The port defaults to that of the scheme. */
export function addressOfUrl(text: string): HostPort {
  const url = new URL(text);
  const port = url.port === '' ? (url.protocol === 'https:' ? 443 : 80) : Number(url.port);
  return { host: url.hostname.replace(/^\[|\]$/g, ''), port };
}
