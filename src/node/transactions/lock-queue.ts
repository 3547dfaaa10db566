/**
 * The order of the holders and plain writes that wait for a write lock.
 *
 * - Users take turns, and the holders of one user keep their order.
 * - Writes keep their order, and no holder overtakes one, so a transaction sees the earlier writes of its client.
 * - Overdue writes overtake the holders of tokens. If all did, few transactions could inherit a snapshot and share a sync.
 */
import { ADMIN } from '../pools.ts';
import type { PendingWrite } from '../writes/pending-write.ts';

export class LockQueue<Holder extends { readonly user: string }> {
  /** Both are in arrival order, with their arrival numbers. */
  readonly #writes = new Map<PendingWrite, number>();
  #holders = new Map<Holder, number>();
  /** In the order of their turns. No set is empty. */
  #users = new Map<string, Set<Holder>>();
  #arrivals = 0;
  /** Writes up to this arrival number are overdue. */
  #overdue = 0;

  get size(): number {
    return this.#writes.size + this.#holders.size;
  }

  get holders(): Holder[] {
    return [...this.#holders.keys()];
  }

  addWrite(write: PendingWrite): void {
    if (!this.#writes.has(write)) this.#writes.set(write, ++this.#arrivals);
  }

  deleteWrite(write: PendingWrite): boolean {
    return this.#writes.delete(write);
  }

  add(holder: Holder): void {
    const own = this.#users.get(holder.user) ?? new Set();
    this.#users.set(holder.user, own.add(holder));
    this.#holders.set(holder, ++this.#arrivals);
  }

  /** Returns a holder that could not use its turn to the front. */
  putBack(holder: Holder): void {
    const own = new Set([holder, ...(this.#users.get(holder.user) ?? [])]);
    this.#users.delete(holder.user);
    this.#users = new Map([[holder.user, own], ...this.#users]);
    this.#holders = new Map([[holder, 0], ...this.#holders]);
  }

  delete(holder: Holder): void {
    if (!this.#holders.delete(holder)) return;
    const own = this.#users.get(holder.user)!;
    own.delete(holder);
    if (own.size === 0) this.#users.delete(holder.user);
  }

  /** Puts a user after all the others that wait. */
  moveToBack(user: string): void {
    const own = this.#users.get(user);
    if (own === undefined || this.#users.size === 1) return;
    this.#users.delete(user);
    this.#users.set(user, own);
  }

  /** The holder whose turn is next. */
  get next(): Holder | undefined {
    const [own = []] = this.#users.values();
    const [first] = own;
    return first;
  }

  hasWriteBefore(holder: Holder): boolean {
    const [first = Infinity] = this.#writes.values();
    return first <= this.#lastWriteBefore(holder);
  }

  /** Removes and yields the writes that precede `holder`, or all of them. */
  *takeWrites(holder?: Holder): Generator<PendingWrite, void> {
    const last = holder ? this.#lastWriteBefore(holder) : Infinity;
    for (const [write, arrival] of this.#writes) {
      if (arrival > last) return;
      this.#writes.delete(write);
      yield write;
    }
  }

  #lastWriteBefore(holder: Holder): number {
    return Math.max(this.#holders.get(holder)!, holder.user === ADMIN ? 0 : this.#overdue);
  }

  /** Removes the abandoned writes, and makes the others overdue. */
  checkWrites(): void {
    for (const write of this.#writes.keys()) if (write.done === null) this.#writes.delete(write);
    this.#overdue = this.#arrivals;
  }

  /** Returns the writes that were waiting. */
  clear(): PendingWrite[] {
    this.#holders.clear();
    this.#users.clear();
    return [...this.takeWrites()];
  }
}
