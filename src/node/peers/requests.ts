/**
 * Request/response calls between nodes, matched by id. A request fails when the peer disconnects or
 * it times out.
 */

import { type ErrorCode, QuorliteError } from '../../util/error.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { Callback } from '../contract.ts';
import type { PeerError, PeerRequest } from './frames.ts';
import { SILENCE_ROUND_TRIPS } from './link-timeouts.ts';

interface Open {
  readonly to: ReplicaId;
  readonly deadline: number;
  readonly done: Callback<unknown>;
}

/** Sends a request with its id; false when the peer is not connected. */
type Send = (to: ReplicaId, id: number, request: PeerRequest) => boolean;

export class PeerRequests {
  readonly #open = new Map<number, Open>();
  readonly #send: Send;
  readonly #now: () => number;
  readonly #rttMs: (to: ReplicaId) => number;
  #nextId = 1;

  constructor(send: Send, now: () => number, rttMs: (to: ReplicaId) => number = () => 0) {
    this.#rttMs = rttMs;
    this.#send = send;
    this.#now = now;
  }

  /** `timeoutMs` is the time for the peer's work. The time on the link is added. */
  ask(to: ReplicaId, request: PeerRequest, timeoutMs: number, done: Callback<unknown>): void {
    const id = this.#nextId++;
    if (!this.#send(to, id, request)) {
      done(new QuorliteError('NOT_LEADER', 'the peer is not connected'), null);
      return;
    }
    const deadline = this.#now() + timeoutMs + SILENCE_ROUND_TRIPS * this.#rttMs(to);
    this.#open.set(id, { to, deadline, done });
  }

  answered(from: ReplicaId, id: number, error: PeerError | null, result: unknown): void {
    const open = this.#open.get(id);
    if (!open || open.to !== from) return;
    this.#open.delete(id);
    if (error) {
      const { code, message, outcome } = error;
      open.done(new QuorliteError(code as ErrorCode, message, { outcome }), null);
    } else {
      open.done(null, result);
    }
  }

  /** Fails the requests to a disconnected peer, with an unknown outcome. */
  lost(peer: ReplicaId): void {
    this.#fail(({ to }) => to === peer, 'LEADER_CHANGED', 'the connection to the peer was lost');
  }

  expire(): void {
    const now = this.#now();
    this.#fail(({ deadline }) => deadline <= now, 'TIMEOUT', 'the peer did not respond in time');
  }

  stop({ code, message }: QuorliteError): void {
    this.#fail(() => true, code, message);
  }

  #fail(which: (open: Open) => boolean, code: ErrorCode, message: string): void {
    // Iterate over a copy, because a caller that retries on every failure would make this loop
    // endless.
    for (const [id, open] of [...this.#open]) {
      if (!which(open) || !this.#open.delete(id)) continue;
      open.done(new QuorliteError(code, message, { outcome: 'unknown' }), null);
    }
  }
}
