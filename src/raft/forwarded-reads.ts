/** Read index requests that a follower has forwarded to its leader (rule L7). */

interface Batch {
  readonly sequence: number;
  readonly contexts: number[];
  age: number;
}

/**
 * Reads that arrive between two `takeEffects` calls share one request. Sequence numbers start at a
 * random value on each boot, so that a response to an earlier boot matches nothing.
 */
export class ForwardedReads {
  #sequence: number;
  #unsent: number[] = [];
  #sent: Batch[] = [];
  #size = 0;

  constructor(firstSequence: number) {
    this.#sequence = firstSequence;
  }

  get size(): number {
    return this.#size;
  }

  /** Whether some reads have not been sent yet. */
  get due(): boolean {
    return this.#unsent.length > 0;
  }

  add(context: number): void {
    this.#unsent.push(context);
    this.#size++;
  }

  /** Starts a request for all unsent reads and returns its sequence number. */
  startRequest(): number {
    const sequence = ++this.#sequence;
    this.#sent.push({ sequence, contexts: this.#unsent, age: 0 });
    this.#unsent = [];
    return sequence;
  }

  /** Removes and returns the contexts of request `sequence`; none if it is unknown. */
  resolve(sequence: number): number[] {
    const at = this.#sent.findIndex((batch) => batch.sequence === sequence);
    if (at < 0) return [];
    const [batch] = this.#sent.splice(at, 1);
    this.#size -= batch!.contexts.length;
    return batch!.contexts;
  }

  /**
   * Removes and returns the contexts of requests older than `maxAge` ticks, which are presumed
   * lost.
   */
  tick(maxAge: number): number[] {
    let expired = 0;
    for (const batch of this.#sent) {
      if (++batch.age > maxAge) expired++;
    }
    const contexts = this.#sent.splice(0, expired).flatMap((batch) => batch.contexts);
    this.#size -= contexts.length;
    return contexts;
  }

  drain(): number[] {
    const contexts = this.#sent.flatMap((batch) => batch.contexts).concat(this.#unsent);
    this.#sent = [];
    this.#unsent = [];
    this.#size = 0;
    return contexts;
  }
}
