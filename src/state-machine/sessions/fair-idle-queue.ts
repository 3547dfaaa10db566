/**
 * Orders sessions by their last use, both overall and within each database, so that eviction can take from the database
 * that holds most. Like `IdleQueue`, its order depends only on its contents.
 */
import { DueHeap, type Place } from '../../util/due-heap.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { IdleQueue } from './idle-queue.ts';

export interface Owned {
  readonly id: number;
  readonly owner: DatabaseId;
  readonly used: number;
}

interface Share {
  readonly queue: IdleQueue;
  readonly place: Place<DatabaseId>;
}

export class FairIdleQueue {
  readonly all: IdleQueue;
  readonly #lastUsed: (id: number) => number;
  readonly #shares = new Map<DatabaseId, Share>();
  readonly #largestFirst = new DueHeap<DatabaseId>();

  constructor(lastUsed: (id: number) => number) {
    this.#lastUsed = lastUsed;
    this.all = new IdleQueue(lastUsed);
  }

  /** The sessions of the database that holds most. */
  get largest(): IdleQueue {
    const first = this.#largestFirst.first;
    return first === undefined ? this.all : this.#shares.get(first.key)!.queue;
  }

  add({ id, owner, used }: Owned): void {
    const queue = this.#shares.get(owner)?.queue ?? new IdleQueue(this.#lastUsed);
    this.all.add(id, used);
    queue.add(id, used);
    this.#resized(owner, queue);
  }

  /** Idempotent. */
  remove({ id, owner }: Owned): void {
    const queue = this.#shares.get(owner)?.queue;
    if (queue === undefined) return;
    this.all.remove(id);
    queue.remove(id);
    this.#resized(owner, queue);
  }

  #resized(owner: DatabaseId, queue: IdleQueue): void {
    const old = this.#shares.get(owner);
    if (old !== undefined) this.#largestFirst.remove(old.place);
    if (queue.size === 0) this.#shares.delete(owner);
    else this.#shares.set(owner, { queue, place: this.#largestFirst.add(owner, -queue.size) });
  }
}
