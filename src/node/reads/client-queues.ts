/**
 * Round-robin queues, one per client, so that a client that sends many requests delays only itself.
 */
import { Fifo } from '../../util/fifo.ts';

/** `C` identifies a client. */
export class ClientQueues<C extends object, T> {
  /** In round-robin order. */
  readonly #queues = new Map<C, Fifo<T>>();
  #length = 0;

  get length(): number {
    return this.#length;
  }

  has(client: C): boolean {
    return this.#queues.has(client);
  }

  add(client: C, item: T): void {
    let queue = this.#queues.get(client);
    if (queue === undefined) this.#queues.set(client, (queue = new Fifo()));
    queue.push(item);
    this.#length++;
  }

  /** Does nothing if the item is not queued. */
  remove(client: C, item: T): void {
    const queue = this.#queues.get(client);
    if (queue !== undefined) this.#take(client, queue, (one) => one === item);
  }

  /** Dequeues from the first eligible client, and moves that client to the end. */
  next(isFree: (client: C) => boolean = () => true): T | undefined {
    for (const [client, queue] of this.#queues) {
      if (!isFree(client)) continue;
      this.#queues.delete(client);
      this.#length--;
      const item = queue.shift();
      if (queue.length > 0) this.#queues.set(client, queue);
      return item;
    }
    return undefined;
  }

  /** Removes and returns the items that match `which`, or all items. */
  takeAll(which?: (item: T) => boolean): T[] {
    return [...this.#queues].flatMap(([client, queue]) => this.#take(client, queue, which));
  }

  #take(client: C, queue: Fifo<T>, which?: (item: T) => boolean): T[] {
    const taken = queue.takeAll(which);
    this.#length -= taken.length;
    if (queue.length === 0) this.#queues.delete(client);
    return taken;
  }
}
