/**
 * The writes of a connection that were refused with an error that clients do not retry. The writes in flight still name them
 * as predecessors, and must skip them. Otherwise a client at a rate limit would spend its rate on writes that are out of order.
 */
import { TRANSIENT_ERRORS } from '../../client/remote/retry-policy.ts';
import type { ClientSession } from '../../node/contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import { isOutOfOrder, NONE_SKIPPED, type WriteOrder } from '../../wire/write-order.ts';

/** Beyond these limits, a successor is out of order, and is sent again. */
const REMEMBERED = { chains: 16, writes: 128 } as const;

export class RefusedWrites {
  /** The order of each one's successor. */
  readonly #orders = new Map<string, WriteOrder>();

  /** Records a refusal that no log entry has decided. */
  add({ id, sequence, acknowledged, order }: ClientSession, error: QuorliteError): void {
    const { code } = error;
    // A client with a token function also retries after a refused token.
    if (TRANSIENT_ERRORS.has(code) || code === 'UNAUTHENTICATED' || isOutOfOrder(error)) return;
    const skipped = order?.skipped.filter((one) => one >= acknowledged) ?? [];
    if (skipped.length === REMEMBERED.writes) return;
    skipped.push(sequence);
    if (this.#orders.size === REMEMBERED.chains) this.#orders.clear();
    this.#orders.set(`${id} ${sequence}`, { predecessor: order?.predecessor ?? 0, skipped });
  }

  /** The order of a write that names this predecessor. */
  orderAfter(session: number, predecessor: number): WriteOrder {
    const key = this.#orders.size === 0 ? '' : `${session} ${predecessor}`;
    const order = this.#orders.get(key);
    this.#orders.delete(key);
    return order ?? { predecessor, skipped: NONE_SKIPPED };
  }
}
