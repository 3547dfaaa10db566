/** The common methods of Node's `EventEmitter`, which browsers and Workers lack. */

// biome-ignore lint/suspicious/noExplicitAny: each event has its own arguments
export type Listener = (...args: any[]) => void;

/** The base class of `Database` and `Statement`. */
export class Emitter {
  #listeners: readonly { event: string; listener: Listener; once: boolean }[] = [];

  /** Adds a listener. */
  on(event: string, listener: Listener): this {
    this.#listeners = [...this.#listeners, { event, listener, once: false }];
    return this;
  }

  /** The same as `on`. */
  addListener(event: string, listener: Listener): this {
    return this.on(event, listener);
  }

  /** Adds a listener for the next event only. */
  once(event: string, listener: Listener): this {
    this.on(event, listener);
    this.#listeners.at(-1)!.once = true;
    return this;
  }

  /** Removes a listener. */
  off(event: string, listener: Listener): this {
    const at = this.#listeners.findLastIndex(
      (one) => one.event === event && one.listener === listener,
    );
    this.#listeners = this.#listeners.filter((_, i) => i !== at);
    return this;
  }

  /** The same as `off`. */
  removeListener(event: string, listener: Listener): this {
    return this.off(event, listener);
  }

  /** Removes the listeners of one event, or of all events. */
  removeAllListeners(event?: string): this {
    this.#listeners = this.#listeners.filter((one) => event !== undefined && one.event !== event);
    return this;
  }

  /** Returns the number of listeners of an event. */
  listenerCount(event: string): number {
    return this.#listeners.filter((one) => one.event === event).length;
  }

  /** Calls the listeners of an event, and returns whether it has any. Throws an `error` that has no listener. */
  emit(event: string, ...args: unknown[]): boolean {
    const called = this.#listeners.filter((one) => one.event === event);
    if (event === 'error' && called.length === 0) throw args[0];
    this.#listeners = this.#listeners.filter((one) => !one.once || one.event !== event);
    for (const { listener } of called) listener.apply(this, args);
    return called.length > 0;
  }
}
