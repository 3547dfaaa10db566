/** What the proxy asks nodes, without a token: whether they are ready, who leads, whether they check tokens. */
import { once } from 'node:events';
import { afterPatience } from '../../client/remote/patience.ts';
import type { Health } from '../../node/contract.ts';
import type { Timers } from '../../platform/contract.ts';
import { SILENT_MS } from '../limits.ts';
import { asksForProof, helloOf } from '../stream/frames.ts';
import type { AnswerHead, HeaderFields } from '../upstream/answer-parser.ts';
import { jsonOf } from '../upstream/connection.ts';
import type { Upstream } from '../upstream/upstream.ts';

/** What `/readyz` tells, for which no token is needed. */
export interface Readiness extends Health {
  readonly id: number;
  readonly leader: number;
  readonly history: string;
}

/** A node has not answered in time. */
export class Silence extends Error {}

/** Asks nodes. Every question rejects with `Silence` when it takes too long. */
export class Prober {
  readonly #timers: Timers;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  async readiness(node: Upstream): Promise<Readiness> {
    await this.#inTime(node.refresh());
    const { status, headers, body } = await this.get<Health>(node, '/readyz', {});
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

  /** A login that is not finished shows it; a request without a token would count as a failed one. */
  async checksTokens(node: Upstream): Promise<boolean> {
    const socket = node.dial({});
    socket.on('error', () => {});
    socket.once('open', () => socket.send(helloOf()));
    try {
      const [challenge] = await this.#inTime(once(socket, 'message'));
      return asksForProof(challenge);
    } finally {
      socket.terminate();
    }
  }

  async get<T>(
    node: Upstream,
    target: string,
    given: HeaderFields,
  ): Promise<AnswerHead & { readonly body: T | null }> {
    const headers = { host: new URL(node.url).host, ...given };
    const sending = node.send({ method: 'GET', target, headers });
    try {
      const answer = await this.#inTime(sending.answer);
      return {
        ...answer,
        body: (await this.#inTime(jsonOf(answer).catch(() => null))) as T | null,
      };
    } finally {
      sending.abort();
    }
  }

  #inTime<T>(answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const late = (): void => reject(new Silence(`no response within ${SILENT_MS} ms`));
      answer.then(resolve, reject).finally(afterPatience(this.#timers, SILENT_MS, late));
    });
  }
}
