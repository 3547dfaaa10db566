/**
 * Sizes the feed's credit to twice what the observer consumes in a round trip and `SLACK_MS`. That
 * fills a long link. On a narrow one, the node queues little, and a position waits behind little.
 */
import { MAX_CREDIT_BYTES, MIN_CREDIT_BYTES } from './limits.ts';

const SLACK_MS = 250;

export class CreditWindow {
  /** The node's credit, plus the bytes that it has sent and that are not consumed yet. */
  size: number = MIN_CREDIT_BYTES;
  /** Consumed bytes, decaying with their age. */
  #recent = 0;
  #consumedAt = 0;

  /** Returns the credit to grant for `bytes` that were applied or stored. */
  consume(bytes: number, now: number, rttMs: number): number {
    this.#recent = this.#recent / (1 + (now - this.#consumedAt) / (rttMs + SLACK_MS)) + bytes;
    this.#consumedAt = now;
    const target = Math.min(
      Math.max(Math.floor(2 * this.#recent), MIN_CREDIT_BYTES),
      MAX_CREDIT_BYTES,
    );
    const credit = Math.max(0, bytes + target - this.size);
    this.size += credit - bytes;
    return credit;
  }
}
