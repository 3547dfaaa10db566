/**
 * A node's view of the cluster's tokens, trusted for a limited time without contact to a leader. An
 * unknown token may be newer than the applied state, so lookups of unknown tokens share one
 * linearizable read.
 */

import type { MemberState, NodeService } from '../../../node/contract.ts';
import type { Platform } from '../../../platform/contract.ts';
import { type StoredToken, storedToken, tokens } from '../../../state-machine/modules/tokens.ts';
import { QuorliteError } from '../../../util/error.ts';

/** A node that lags by more than this may have missed a revocation. */
export const TRUST_MS = 10_000;
/**
 * Timeout of a linearizable read, and the pause between two. The pause bounds the load that invalid
 * tokens can cause.
 */
const ROUND_MS = 2000;
const PAUSE_MS = 5;
/** Round trips to a majority that are added to that timeout. */
const ROUND_TRIPS = 4;
const MAX_WAITING = 10_000;

type Done = (error: QuorliteError | null) => void;

export class TokenTable {
  readonly #service: NodeService;
  readonly #node: MemberState;
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  #trustedUntil = -Infinity;
  #waiting: Done[] = [];
  #isReading = false;

  constructor(
    service: NodeService,
    node: MemberState,
    platform: Pick<Platform, 'clock' | 'timers'>,
  ) {
    this.#service = service;
    this.#node = node;
    this.#platform = platform;
  }

  get(id: string): StoredToken | undefined {
    return storedToken(this.#node.replica.stateMachine.main, id);
  }

  /** Calls `run` whenever the tokens change. Returns an unsubscribe function. */
  watch(run: () => void): () => void {
    const digest = (): unknown =>
      this.#node.replica.stateMachine.main.modules?.recordsIfAny(tokens)?.digest;
    let seen = digest();
    return this.#node.watchers.watch(() => {
      const before = seen;
      seen = digest();
      if (seen !== before) run();
    });
  }

  /** Whether the applied state lags by less than `TRUST_MS`. */
  get isTrusted(): boolean {
    const now = this.#platform.clock.monotonicMs();
    if (now < this.#trustedUntil) return true;
    this.#trustedUntil = now + TRUST_MS - (this.#service.feed?.().lagMs() ?? Infinity);
    return now < this.#trustedUntil;
  }

  /** Calls back when this node has applied everything that is committed now. */
  catchUp(done: Done): void {
    if (this.#waiting.length >= MAX_WAITING) {
      done(cannotVerify());
      return;
    }
    this.#waiting.push(done);
    if (!this.#isReading) this.#readIndex();
  }

  #readIndex(): void {
    const waiting = this.#waiting.splice(0);
    this.#isReading = waiting.length > 0;
    if (!this.#isReading) return;
    const { clock, timers } = this.#platform;
    const startedAt = clock.monotonicMs();
    const finish: Done = (error) => {
      if (error === null) this.#trustedUntil = startedAt + TRUST_MS;
      timers.after(PAUSE_MS, () => this.#readIndex());
      const failure = error && cannotVerify(error);
      for (const done of waiting) done(failure);
    };
    const { quorumRttMs = 0, storeMs = 0 } = this.#node.timeouts ?? {};
    const timeoutMs = ROUND_MS + ROUND_TRIPS * quorumRttMs + storeMs;
    if (this.#node.confirmTokens?.(timeoutMs, finish)) return;
    this.#service.whenFresh({ consistency: 'linearizable', timeoutMs }, finish);
  }
}

function cannotVerify(cause?: QuorliteError): QuorliteError {
  return new QuorliteError(
    'NOT_READY',
    'this node lags or cannot reach a majority, so it cannot check whether the token was revoked',
    {
      hint: 'try another node, or use secretApi, which works without a majority',
      cause,
    },
  );
}
