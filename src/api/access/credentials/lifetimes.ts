/**
 * Notifies connections and streams that their token is no longer valid: when a revocation is
 * applied, or within a second of expiry.
 */

import type { Platform, TimerHandle } from '../../../platform/contract.ts';
import { tokenEnded } from '../../../state-machine/modules/tokens.ts';
import type { QuorliteError } from '../../../util/error.ts';
import type { Holder, Lifetime } from '../contract.ts';
import type { TokenTable } from './token-table.ts';

/** Interval between expiry checks while there are listeners. */
const CHECK_INTERVAL_MS = 1000;

interface Subscription {
  readonly lifetime: Lifetime;
  readonly listener: (error: QuorliteError) => void;
}

/** The lifetime of the caller of a node that requires no token. */
export const FOREVER: Lifetime = {
  hasEnded: () => false,
  whenCurrent: (done) => done(null),
  onEnd: () => () => {},
};

export class Lifetimes {
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  readonly #table: TokenTable | undefined;
  readonly #subscriptions = new Set<Subscription>();
  #timer: TimerHandle | undefined;
  #unwatch: (() => void) | undefined;

  constructor(platform: Pick<Platform, 'clock' | 'timers'>, table: TokenTable | undefined) {
    this.#platform = platform;
    this.#table = table;
  }

  of({ kind, id, expiresAt }: Holder): Lifetime {
    const table = kind === 'token' ? this.#table : undefined;
    const { clock } = this.#platform;
    const lifetime: Lifetime = {
      hasEnded: () =>
        (table !== undefined && table.get(id) === undefined) ||
        (expiresAt !== null && clock.wallMs() >= expiresAt),
      whenCurrent: (done, isExact) =>
        table === undefined || (!isExact && table.isTrusted) ? done(null) : table.catchUp(done),
      onEnd: (listener) => this.#subscribe({ lifetime, listener }),
    };
    return lifetime;
  }

  #subscribe(subscription: Subscription): () => void {
    if (this.#subscriptions.size === 0) {
      this.#unwatch = this.#table?.watch(() => this.#check());
      this.#scheduleCheck();
    }
    this.#subscriptions.add(subscription);
    return () => this.#unsubscribe(subscription);
  }

  #unsubscribe(subscription: Subscription): void {
    if (!this.#subscriptions.delete(subscription) || this.#subscriptions.size > 0) return;
    this.#unwatch?.();
    this.#platform.timers.cancel(this.#timer!);
  }

  #scheduleCheck(): void {
    this.#timer = this.#platform.timers.after(CHECK_INTERVAL_MS, () => {
      this.#scheduleCheck();
      this.#check();
    });
  }

  #check(): void {
    let error: QuorliteError | undefined;
    for (const subscription of this.#subscriptions) {
      if (!subscription.lifetime.hasEnded()) continue;
      this.#unsubscribe(subscription);
      subscription.listener((error ??= tokenEnded()));
    }
  }
}
