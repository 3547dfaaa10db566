/** Which WebSockets a server accepts, and at which paths. */

import type { OriginPolicy } from '../../api/access/origins.ts';
import { MAIN_PATH } from '../../api/database-name.ts';
import { type HranaOffer, hranaOffer, requireVersion } from '../../api/hrana/offer.ts';
import { problemResponse } from '../../api/problem.ts';
import { MESSAGE_EXTRA_BYTES } from '../../api/stream/limits.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { STREAM_PATH } from '../../wire/stream.ts';
import { RAFT_PATH } from '../raft-endpoint.ts';

/** Takes an accepted link; returns where its events go. `remote` is `address:port`, for the log; a client of libSQL has an `offer`. */
export type AcceptLink = (link: Link, remote: string, offer?: HranaOffer) => LinkEvents;

/** What upgrades need. */
export interface UpgradeOptions {
  readonly origins: OriginPolicy;
  /** Absent: this listener has no such endpoint. */
  readonly onRaft?: AcceptLink | undefined;
  readonly onStream?: AcceptLink | undefined;
  /** Paths below which the endpoints are, such as `/db`; default: the root alone. */
  readonly basePaths?: readonly string[] | undefined;
  /** Bytes of one message of a peer. */
  readonly raftMessageBytes: number;
  /** Bytes of one request of a client. */
  readonly streamMessageBytes: number;
}

/** One endpoint: who takes its links, and the bytes of a message. */
export interface Endpoint {
  readonly accept: AcceptLink;
  readonly messageBytes: number;
  /** Its links are those of peers. Their transport ends them, last of all: a member that stops still needs the others. */
  readonly peers: boolean;
  /** What a client of libSQL has asked for; its messages are text. */
  readonly offer?: HranaOffer | undefined;
}

/** The endpoints of a listener by path. */
export function endpointsOf(options: UpgradeOptions): ReadonlyMap<string, Endpoint> {
  const { onRaft, onStream, basePaths = [''], raftMessageBytes, streamMessageBytes } = options;
  const endpoints = new Map<string, Endpoint>();
  for (const base of basePaths) {
    if (onRaft) {
      const raft = { accept: onRaft, messageBytes: raftMessageBytes, peers: true };
      endpoints.set(base + RAFT_PATH, raft);
    }
    if (onStream) {
      const messageBytes = streamMessageBytes + MESSAGE_EXTRA_BYTES;
      const clients = { accept: onStream, messageBytes, peers: false };
      for (const below of ['', MAIN_PATH]) endpoints.set(base + below + STREAM_PATH, clients);
    }
  }
  return endpoints;
}

/** The endpoint that an upgrade asks for. Clients of libSQL come to the node's own path, and count as any other client. */
export function endpointAt<E extends Endpoint>(
  endpoints: ReadonlyMap<string, E>,
  path: string,
  header: (name: string) => string | null,
): E | undefined {
  const offer = hranaOffer(path, header);
  const endpoint = endpoints.get(offer === undefined ? path : offer.basePath + STREAM_PATH);
  return endpoint && { ...endpoint, offer };
}

/** Whether an `Upgrade` header offers a WebSocket; other offers are ignored, as if they had not been made. */
export function offersWebSocket(upgrade: string | null | undefined): boolean {
  return /\bwebsocket\b/i.test(upgrade ?? '');
}

/** Judges an upgrade request: throws what it is refused with. `header` gives null for what is absent. */
export function admitUpgrade(
  header: (name: string) => string | null,
  origins: OriginPolicy,
  closing: boolean,
): void {
  if (header('upgrade')?.toLowerCase() !== 'websocket') {
    throw new QuorliteError('BAD_REQUEST', 'only WebSocket upgrades are supported');
  }
  if (closing) throw new QuorliteError('SHUTTING_DOWN', 'the node is shutting down');
  origins.admit({
    host: header('host'),
    origin: header('origin'),
    site: header('sec-fetch-site'),
    mode: header('sec-fetch-mode'),
  });
}

/**
 * What becomes of a `fetch` request: its endpoint, the answer that refuses its upgrade, or null when it is no upgrade or
 * its path is none of ours.
 */
export function judgeUpgrade(
  request: Request,
  endpoints: ReadonlyMap<string, Endpoint>,
  origins: OriginPolicy,
  closing: boolean,
): Endpoint | Response | null {
  const { headers, url } = request;
  if (!offersWebSocket(headers.get('upgrade'))) return null;
  const endpoint = endpointAt(endpoints, new URL(url).pathname, (name) => headers.get(name));
  if (endpoint === undefined) return null;
  try {
    admitUpgrade((name) => headers.get(name), origins, closing);
    requireVersion(endpoint.offer);
    if (headers.has('sec-websocket-key')) return endpoint;
    throw new QuorliteError(
      'BAD_REQUEST',
      'invalid WebSocket handshake: Sec-WebSocket-Key is missing',
    );
  } catch (error) {
    return problemResponse(asQuorliteError(error, 'not-applied'));
  }
}

/** The answer to an upgrade, on a port of our own, that no endpoint is there for. */
export function noSocketHere(): Response {
  return problemResponse(
    new QuorliteError('NOT_FOUND', 'there is no WebSocket endpoint at this path'),
  );
}
