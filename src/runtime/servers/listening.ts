/** Why a port cannot be bound, and which addresses need secrets: what listening means on every server runtime. */

import type { Api } from '../../api/app.ts';
import { problemResponse } from '../../api/problem.ts';
import { formatHostPort, isLoopback } from '../../config/address.ts';
import { DEFAULT_LIMITS, type NodeLimits } from '../../config/limits.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { UpgradeOptions } from './upgrade-rules.ts';

/** What `listenNode` needs. `onRaft` and `onStream` as for `createUpgradeHandler`. */
export interface ListenOptions extends UpgradeOptions {
  /** Without brackets. */
  readonly host: string;
  /** 0 takes a free one. */
  readonly port: number;
  /** The API, such as `createApi(…)`; absent on a listener for Raft alone. */
  readonly app?: Api | undefined;
  /** Which secrets are set: beyond loopback both are needed. */
  readonly secrets: { readonly raft: boolean; readonly api: boolean };
  readonly limits?: NodeLimits | undefined;
  /** Called when a connection is cut because there are `limits.maxConnections`; once until there is room again. */
  readonly onFull?: (() => void) | undefined;
}

/** A bound port. */
export interface NodeServer {
  /** `http://host:port` as it can be reached from here. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /**
   * Stops accepting, lets requests in flight end within `limits.shutdownMs`, then cuts what is left. Clients are
   * asked to close their WebSockets; those of peers are closed by their transport. May be called again.
   */
  close(): Promise<void>;
}

/** Beyond loopback both secrets are needed: throws `CONFIG_INVALID`. */
export function requireSecrets(host: string, secrets: ListenOptions['secrets']): void {
  if (isLoopback(host) || (secrets.raft && secrets.api)) return;
  const missing = [secrets.raft ? '' : 'secretRaft', secrets.api ? '' : 'secretApi'].filter(
    Boolean,
  );
  throw new QuorliteError(
    'CONFIG_INVALID',
    `listening on ${host} needs ${missing.join(' and ')}: set ${missing.length > 1 ? 'them' : 'it'}, or listen on 127.0.0.1`,
  );
}

/**
 * Throws `CONFIG_INVALID` for a limit that a runtime's own server leaves no way to set, when it is not the default: a
 * bound that silently did nothing would be missed on the day that it is needed.
 */
export function refuseHeadersMs(limits: NodeLimits, runtime: string): void {
  if (limits.headersMs === DEFAULT_LIMITS.headersMs) return;
  throw new QuorliteError(
    'CONFIG_INVALID',
    `limits.headersMs cannot be set on ${runtime}, whose HTTP server handles headers itself: remove it, or set the timeout in a reverse proxy`,
  );
}

/** The reason why a port cannot be bound, with the fix, as `CONFIG_INVALID`. */
export function explainBind(
  error: { readonly code?: string | undefined; readonly message: string },
  address: string,
): QuorliteError {
  const reasons: { readonly [code: string]: string } = {
    EADDRINUSE:
      'is in use: stop the process that uses it, or set listen (--listen) to another port',
    EACCES: 'cannot be bound by this user: set listen (--listen) to a port above 1023',
    EADDRNOTAVAIL: 'is not an address of this machine: correct listen (--listen)',
    ENOTFOUND: 'has an unknown host name: correct listen (--listen)',
  };
  const reason = reasons[error.code ?? ''] ?? `cannot be bound: ${error.message}`;
  return new QuorliteError('CONFIG_INVALID', `${address} ${reason}`, { cause: error });
}

/** A port that is bound; `close` is called once. */
export function boundServer(
  host: string,
  port: number,
  close: () => Promise<void>,
  scheme: 'http' | 'https' = 'http',
): NodeServer {
  let closed: Promise<void> | null = null;
  return {
    url: `${scheme}://${formatHostPort({ host: reachable(host), port })}`,
    host,
    port,
    close() {
      closed ??= close();
      return closed;
    },
  };
}

/** Lets requests in flight end while `stop` waits for them, and calls `cut` for what is left after `graceMs`. */
export async function closeWithin(
  graceMs: number,
  mount: { close(): void; terminate(): void },
  { stop, cut }: { readonly stop: () => Promise<unknown>; readonly cut: () => void },
): Promise<void> {
  const deadline = setTimeout(() => {
    mount.terminate();
    cut();
  }, graceMs);
  mount.close();
  try {
    await stop();
  } finally {
    clearTimeout(deadline);
  }
}

/** The address under which a listener on every interface is reached from here. */
function reachable(host: string): string {
  if (host === '0.0.0.0') return '127.0.0.1';
  return host === '::' ? '::1' : host;
}

/** The answer of a listener for Raft alone to everything else. */
export function nothingHere(): Response {
  return problemResponse(new QuorliteError('NOT_FOUND', 'this port is for peers only'));
}
