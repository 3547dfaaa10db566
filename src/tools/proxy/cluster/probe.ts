/**
 * Unauthenticated health probes: a node's readiness, its leader, and whether it requires tokens.
 */
import { once } from 'node:events';
import { setLenientTimeout } from '../../../client/remote/lenient-timeout.ts';
import type { Health } from '../../../node/contract.ts';
import type { Timers } from '../../../platform/contract.ts';
import { PROBE_TIMEOUT_MS } from '../limits.ts';
import { asksForProof, helloOf } from '../stream/frames.ts';
import { type HeaderFields, jsonOf, type ResponseHead } from '../upstream/connection.ts';
import type { Upstream } from '../upstream/upstream.ts';

export interface Readiness extends Health {
  readonly id: number;
  readonly leader: number;
  readonly history: string;
}

/** For TCP, TLS, a WebSocket upgrade and the request. */
const ROUND_TRIPS = 4;
const LONGEST_RTT_MS = 800;

export class ProbeTimeout extends Error {}

/** Every probe rejects with `ProbeTimeout` if it takes too long. */
export class Prober {
  readonly #timers: Timers;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  async readiness(node: Upstream): Promise<Readiness> {
    await this.#withTimeout(node, node.refresh());
    const sentAt = performance.now();
    const { status, headers, body } = await this.get<Health>(node, '/readyz', {});
    node.rttMs = performance.now() - sentAt;
    if (typeof body?.ok !== 'boolean' || !Array.isArray(body.reasons)) {
      throw new Error(`not a Quorlite node: unexpected response from /readyz (status ${status})`);
    }
    if (headers['quorlite-served-by'] === undefined) {
      throw new Error(body.reasons.join('; ') || 'not a Quorlite node');
    }
    return {
      ...body,
      id: Number(headers['quorlite-served-by']),
      leader: Number(headers['quorlite-leader'] ?? 0),
      history: String(headers['quorlite-history'] ?? ''),
    };
  }

  /**
   * Starts a login and reads the challenge. A request without a token would count as a failed
   * login.
   */
  async checksTokens(node: Upstream): Promise<boolean> {
    const socket = node.dial({});
    socket.on('error', () => {});
    socket.once('open', () => socket.send(helloOf()));
    try {
      const [challenge] = await this.#withTimeout(node, once(socket, 'message'));
      return asksForProof(challenge);
    } finally {
      socket.terminate();
    }
  }

  async get<T>(
    node: Upstream,
    target: string,
    given: HeaderFields,
  ): Promise<ResponseHead & { readonly body: T | null }> {
    const headers = { host: new URL(node.url).host, ...given };
    const sending = node.send({ method: 'GET', target, headers });
    try {
      const response = await this.#withTimeout(node, sending.response);
      return {
        ...response,
        body: (await this.#withTimeout(
          node,
          jsonOf(response).catch(() => null),
        )) as T | null,
      };
    } finally {
      sending.abort();
    }
  }

  #withTimeout<T>(node: Upstream, response: Promise<T>): Promise<T> {
    // No request waits for the verdict on an unused node, and its link may have become slower.
    const isUnused = node.health === 'down' && node.inFlight.size <= 1;
    const rttMs = Math.min(isUnused ? Infinity : node.rttMs, LONGEST_RTT_MS);
    const timeoutMs = PROBE_TIMEOUT_MS + Math.round(ROUND_TRIPS * rttMs);
    return new Promise((resolve, reject) => {
      const onTimeout = (): void => reject(new ProbeTimeout(`no response within ${timeoutMs} ms`));
      response.then(resolve, reject).finally(setLenientTimeout(this.#timers, timeoutMs, onTimeout));
    });
  }
}
