/** The pending writes of one session and database that must be applied in order (`wire/write-order.ts`). */
import { isRenewal } from '../../wire/modules/renewals.ts';
import { FIRST_MODULE_CODE, Op } from '../../wire/operation.ts';

/** The operations of modules continue while SQL writes wait for a lock, so they have their own chain. */
export type ChainKind = 'sql' | 'modules';

/** The codes of counters, durable caches, locks and topics end here. */
const LAST_ORDERED_CODE = 64;

/** Null for an operation that may overtake others, or that bypasses the log. */
export function chainKindOf(code: number): ChainKind | null {
  if (code <= Op.migrate || code === Op.action) return 'sql';
  const isOfModule = code >= FIRST_MODULE_CODE && code <= LAST_ORDERED_CODE;
  return isOfModule && !isRenewal(code) ? 'modules' : null;
}

interface Linked<Write extends Linked<Write>> {
  chain: WriteChain<Write> | null;
  previous: Write | null;
  next: Write | null;
}

/** A released write has timed out. */
interface Stall {
  /** Its `releasedAt`. */
  readonly since: number;
  /** The id of the client's next call. */
  readonly nextId: number;
  /** How long its signal lasted, or `Infinity`. Signals hide their deadlines, so this is the estimate for the others. */
  readonly signalMs: number;
}

export class WriteChain<Write extends Linked<Write>> {
  /** The number of writes that await a response. */
  sent = 0;
  /** After a write has arrived out of order, the later ones would too. They wait here until `sent` is 0. */
  readonly waiting: Set<Write> = new Set();
  stall: Stall | null = null;
  #last: Write | null = null;

  add(call: Write): void {
    call.chain = this;
    call.previous = this.#last;
    if (this.#last) this.#last.next = call;
    this.#last = call;
  }

  /** The write must not await a response. */
  remove(call: Write): void {
    const { previous, next } = call;
    if (previous) previous.next = next;
    if (next) next.previous = previous;
    else this.#last = previous;
    this.waiting.delete(call);
    call.chain = null;
    call.previous = null;
    call.next = null;
  }
}
