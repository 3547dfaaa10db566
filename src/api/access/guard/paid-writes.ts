/**
 * The writes of a token that have counted for its rates, and were then refused as out of order. Their client resends them
 * together, which would exceed a rate that the application has kept.
 */
import type { ClientSession } from '../../../node/contract.ts';
import { hasCalls } from '../../../wire/operation.ts';

/** Each attempt takes space in the log, so a write counts again after this many. */
export const PAID_ATTEMPTS = 4;
const MAX_WRITES = 4096;

export class PaidWrites {
  /** The attempts that each has left, oldest first. */
  readonly #attempts = new Map<string, number>();

  add(session: ClientSession, operation: Uint8Array, attempts: number): void {
    if (attempts === 0) return;
    if (this.#attempts.size === MAX_WRITES)
      this.#attempts.delete(this.#attempts.keys().next().value!);
    this.#attempts.set(keyOf(session, operation), attempts);
  }

  /** Forgets a write, and returns the number of attempts that it had left. */
  take(session: ClientSession | undefined, operation: Uint8Array): number {
    if (session === undefined || this.#attempts.size === 0) return 0;
    const key = keyOf(session, operation);
    const attempts = this.#attempts.get(key) ?? 0;
    this.#attempts.delete(key);
    return attempts;
  }
}

/** Includes what selects the rates, so that one rate cannot pay for another. */
function keyOf({ id, sequence }: ClientSession, operation: Uint8Array): string {
  return `${id} ${sequence} ${operation[0]} ${hasCalls(operation, 0)}`;
}
