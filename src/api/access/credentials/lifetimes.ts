/** When connections and streams hear that their token has ended: in the turn that applies a revocation, within a second of its expiry. */
import { tokenEnded } from '../../../modules/tokens/state.ts';
import type { Platform, TimerHandle } from '../../../platform/contract.ts';
import type { QuorliteError } from '../../../wire/error.ts';
import type { Holder, Lifetime } from '../contract.ts';
import type { TokenTable } from './token-table.ts';

/** How often the calendar is looked at while somebody listens, milliseconds. */
const LOOK_MS = 1000;

interface Listening {
  readonly lifetime: Lifetime;
  readonly listener: (error: QuorliteError) => void;
}

/** That of the API secret. */
export const FOREVER: Lifetime = {
  hasEnded: () => false,
  whenSure: (done) => done(null),
  onEnd: () => () => {},
};

/** The lifetimes of all tokens at one node. */
export class Lifetimes {
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  readonly #table: TokenTable | undefined;
  readonly #listening = new Set<Listening>();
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
      whenSure: (done) =>
        table === undefined || table.isTrusted ? done(null) : table.catchUp(done),
      onEnd: (listener) => this.#listen({ lifetime, listener }),
    };
    return lifetime;
  }

  #listen(listening: Listening): () => void {
    if (this.#listening.size === 0) {
      this.#unwatch = this.#table?.watch(() => this.#look());
      this.#lookLater();
    }
    this.#listening.add(listening);
    return () => this.#leave(listening);
  }

  #leave(listening: Listening): void {
    if (!this.#listening.delete(listening) || this.#listening.size > 0) return;
    this.#unwatch?.();
    this.#platform.timers.cancel(this.#timer!);
  }

  #lookLater(): void {
    this.#timer = this.#platform.timers.after(LOOK_MS, () => {
      this.#lookLater();
      this.#look();
    });
  }

  #look(): void {
    let error: QuorliteError | undefined;
    for (const listening of this.#listening) {
      if (!listening.lifetime.hasEnded()) continue;
      this.#leave(listening);
      listening.listener((error ??= tokenEnded()));
    }
  }
}
