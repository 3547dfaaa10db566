/**
 * The idempotency key of one `connectSql` write. It is a short key, which the cluster soon forgets, unless the write may take
 * too long for one or the cluster refuses it.
 */
import { SLOWEST_BYTES_PER_MS } from '../../util/slow-transfer.ts';
import { SHORT_KEY_RETRY_MS, shortKey } from '../../wire/short-key.ts';
import { hexOf } from '../hex.ts';
import { fillRandom } from '../web-apis.ts';
import type { ClientClock } from './runtime.ts';

const RANDOM_BYTES = 16;
/** The slowest link can send this twice while a short key's record is sure to be kept. */
const MAX_SHORT_BODY = (SHORT_KEY_RETRY_MS * SLOWEST_BYTES_PER_MS) / 2;

export class WriteKey {
  readonly #clock: Pick<ClientClock, 'monotonicMs'>;
  readonly #wallMs: () => number;
  readonly #fill: (out: Uint8Array<ArrayBuffer>) => unknown;
  #text: string | null = null;
  /** When the short key was first sent, by both clocks. Null for an ordinary key. */
  #sent: { readonly date: number; readonly monotonicMs: number } | null = null;

  /** A simulation replaces the date and the secure randomness. */
  constructor(
    clock: Pick<ClientClock, 'monotonicMs'>,
    wallMs: () => number = () => Date.now(),
    fill: (out: Uint8Array<ArrayBuffer>) => unknown = fillRandom,
  ) {
    this.#clock = clock;
    this.#wallMs = wallMs;
    this.#fill = fill;
  }

  /** The first attempt decides the key, and the others repeat it. */
  forAttempt(bodyLength: number, timeoutMs: number): string {
    if (this.#text !== null) return this.#text;
    this.#text = this.#randomText();
    if (bodyLength <= MAX_SHORT_BODY && timeoutMs <= SHORT_KEY_RETRY_MS) {
      this.#sent = { date: this.#wallMs(), monotonicMs: this.#clock.monotonicMs() };
      this.#text = shortKey(this.#sent.date, this.#text);
    }
    return this.#text;
  }

  /**
   * Replaces a refused short key with an ordinary one. Returns false if it is too late: a browser or a proxy may have sent the
   * request twice, and the cluster may have dropped the record of the first.
   */
  fallBack(): boolean {
    const sent = this.#sent;
    if (sent === null) return false;
    // The date can be set back, and the monotonic clock can stop while the device sleeps.
    const elapsedMs = Math.max(
      this.#wallMs() - sent.date,
      this.#clock.monotonicMs() - sent.monotonicMs,
    );
    if (elapsedMs >= SHORT_KEY_RETRY_MS) return false;
    this.#sent = null;
    this.#text = this.#randomText();
    return true;
  }

  #randomText(): string {
    const bytes = new Uint8Array(RANDOM_BYTES);
    this.#fill(bytes);
    return hexOf(bytes);
  }
}
