/** Subprotocol negotiation for Hrana over WebSocket. */

import { badRequest } from '../util/error.ts';
import { NAMESPACE } from './database-name.ts';

/** In order of preference. */
const SUBPROTOCOLS = ['hrana3', 'hrana2', 'hrana1'];

/** The header with a client's `remoteEncryptionKey`. */
export const ENCRYPTION_KEY_HEADER = 'x-turso-encryption-key';

export interface HranaOffer {
  /** The node's mount path, such as '' or `/db`. */
  readonly basePath: string;
  /** The database in the path, and the one in the header. The hello validates them, because clients show its error. */
  readonly named: string | undefined;
  readonly namespace: string | null;
  /** Whether the client has sent an encryption key. */
  readonly hasKey?: boolean;
  /** Undefined if no offered version is supported. */
  readonly protocol: string | undefined;
}

/**
 * Undefined if no Hrana subprotocol is offered. An app that mounts a node at `/` may have its own
 * WebSockets there.
 */
export function hranaOffer(
  path: string,
  header: (name: string) => string | null,
): HranaOffer | undefined {
  const offered = (header('sec-websocket-protocol') ?? '').split(',').map((name) => name.trim());
  if (!offered.some((name) => name.startsWith('hrana'))) return undefined;
  const [end, named] = /(?:\/databases\/([^/]+))?\/?$/.exec(path)!;
  return {
    basePath: path.slice(0, path.length - end.length),
    named,
    namespace: header(NAMESPACE),
    hasKey: Boolean(header(ENCRYPTION_KEY_HEADER)),
    protocol: SUBPROTOCOLS.find((name) => offered.includes(name)),
  };
}

/** Throws `BAD_REQUEST` if no offered version is supported. */
export function requireVersion(offer: HranaOffer | undefined): void {
  if (offer === undefined || offer.protocol !== undefined) return;
  const message = `unsupported Hrana version: offer one of ${SUBPROTOCOLS.join(', ')}`;
  throw badRequest(message);
}
