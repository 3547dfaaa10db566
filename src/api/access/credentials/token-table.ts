/**
 * What a node knows of the cluster's tokens, and for how long it trusts that without hearing from a leader. A token that it does not know
 * may be newer than its state: all such wait for one round to a majority together.
 */
import { type StoredToken, tokens } from '../../../modules/tokens/state.ts';
import type { MemberState, NodeService } from '../../../node/contract.ts';
import type { Platform } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../wire/error.ts';

/** A node that is further behind, milliseconds, may have missed a revocation. */
export const TRUST_MS = 10_000;
/** How long a round may take, and the pause behind it: wrong tokens cause no more rounds than that. */
const ROUND_MS = 2000;
const PAUSE_MS = 5;
const MAX_WAITING = 10_000;

type Done = (error: QuorliteError | null) => void;

/** See the file's comment. */
export class TokenTable {
  readonly #service: NodeService;
  readonly #node: MemberState;
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  #trustedUntil = -Infinity;
  #waiting: Done[] = [];
  #isAsking = false;

  constructor(
    service: NodeService,
    node: MemberState,
    platform: Pick<Platform, 'clock' | 'timers'>,
  ) {
    this.#service = service;
    this.#node = node;
    this.#platform = platform;
  }

  /** The token with an id, as far as is applied here. */
  get(id: string): StoredToken | undefined {
    const { acting, elapsed } = this.#node.replica.stateMachine;
    return acting?.recordsIfAny(tokens)?.committed(id, elapsed);
  }

  /** Calls `run` whenever tokens have changed; returns how to stop that. */
  watch(run: () => void): () => void {
    const look = (): unknown =>
      this.#node.replica.stateMachine.acting?.recordsIfAny(tokens)?.digest;
    let seen = look();
    return this.#node.watchers.watch(() => {
      const before = seen;
      seen = look();
      if (seen !== before) run();
    });
  }

  /** Whether what is applied here is new enough to go by. */
  get isTrusted(): boolean {
    const now = this.#platform.clock.monotonicMs();
    if (now < this.#trustedUntil) return true;
    this.#trustedUntil = now + TRUST_MS - (this.#service.feed?.().lagMs() ?? Infinity);
    return now < this.#trustedUntil;
  }

  /** Calls back when all is applied here that was committed by now. */
  catchUp(done: Done): void {
    if (this.#waiting.length >= MAX_WAITING) {
      done(unsure());
      return;
    }
    this.#waiting.push(done);
    if (!this.#isAsking) this.#ask();
  }

  #ask(): void {
    const waiting = this.#waiting.splice(0);
    this.#isAsking = waiting.length > 0;
    if (!this.#isAsking) return;
    const { clock, timers } = this.#platform;
    const begun = clock.monotonicMs();
    this.#service.whenFresh({ consistency: 'linearizable', timeoutMs: ROUND_MS }, (error) => {
      if (error === null) this.#trustedUntil = begun + TRUST_MS;
      timers.after(PAUSE_MS, () => this.#ask());
      const told = error && unsure(error);
      for (const done of waiting) done(told);
    });
  }
}

function unsure(cause?: QuorliteError): QuorliteError {
  return new QuorliteError(
    'NOT_READY',
    'this node cannot reach a majority, so it cannot check whether the token was revoked',
    {
      hint: 'try another node, or use secretApi, which works without a majority',
      cause,
    },
  );
}
