/**
 * Finds the failed statements that the application has not handled, so that the rest of a transaction is not committed
 * without them. A failure is unhandled if it arrives after the commit was requested, or if nothing consumes its promise.
 * If an `await` consumes it, only the runtime can tell, by reporting an unhandled rejection.
 */
import { UnhandledRejections } from './unhandled-rejections.ts';

type Handler<V, R> = ((value: V) => R | PromiseLike<R>) | null | undefined;

/** `await` calls the `then` of a subclass, but not that of a plain promise. */
class WatchedPromise<T> extends Promise<T> {
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  watch!: StatementWatch;
  isAwaited = false;
  /** Whether a derived promise, which is watched too, takes over its outcome. */
  isChained = false;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A = T, B = never>(
    onValue?: Handler<T, A>,
    onError?: Handler<unknown, B>,
  ): Promise<A | B> {
    const derived = super.then(onValue, onError);
    if (isResolvingFunction(onError)) {
      this.isAwaited = true;
      return derived;
    }
    this.isChained = true;
    return this.watch.follow(derived);
  }

  override finally(run?: (() => void) | null): Promise<T> {
    this.isChained = true;
    return this.watch.follow(super.then<T>().finally(run));
  }
}

/** Whether the JavaScript engine made this handler, as it does for `await` and `Promise.all`. */
function isResolvingFunction(handler: unknown): boolean {
  return (
    typeof handler === 'function' &&
    handler.name === '' &&
    String(handler).includes('[native code]')
  );
}

interface Failure {
  readonly promise: WatchedPromise<unknown>;
  readonly error: unknown;
  /** Whether the application had asked for the commit without waiting for the statement. */
  readonly isLate: boolean;
}

export class StatementWatch {
  /** Set when the application asks for the commit: by calling it, or by returning from a callback. */
  isCommitting = false;
  readonly #nextTick: () => Promise<unknown>;
  readonly #pending = new Map<Promise<unknown>, WatchedPromise<unknown>>();
  readonly #failures: Failure[] = [];
  /** Observed from the first failure on. */
  #rejections: UnhandledRejections | undefined;
  #started = 0;
  #isFinished = false;
  #isClosed = false;

  constructor(nextTick: () => Promise<unknown>) {
    this.#nextTick = nextTick;
  }

  /** Whether no statement is running or has failed. */
  get isClear(): boolean {
    return this.#pending.size === 0 && this.#failures.length === 0;
  }

  /** Returns the promise that the application gets for a statement. */
  add<T>(statement: Promise<T>): Promise<T> {
    if (this.#isFinished) return statement;
    this.#started++;
    const done = (): boolean => this.#pending.delete(statement);
    statement.then(done, done);
    const watched = this.follow(statement);
    this.#pending.set(statement, watched);
    return watched;
  }

  /** Watches for a failure without waiting for it: a handler may itself wait for the commit. */
  follow<T>(source: Promise<T>): WatchedPromise<T> {
    const promise: WatchedPromise<T> = new WatchedPromise((resolve, reject) => {
      source.then(resolve, (error) => {
        if (!this.#isFinished) {
          this.#failures.push({ promise, error, isLate: this.isCommitting });
          if (!this.#isClosed) this.#rejections ??= new UnhandledRejections();
          // The transaction reports it, instead of an unhandled rejection.
          Promise.prototype.then.call(promise, undefined, () => {});
        }
        reject(error);
      });
    });
    promise.watch = this;
    return promise;
  }

  /** Waits for the running statements and those that follow from them. Throws the first unhandled failure. */
  async finish(): Promise<void> {
    this.isCommitting = true;
    let isBusy = !this.isClear;
    while (isBusy) {
      await Promise.allSettled(this.#pending.keys());
      const settled = this.#started - this.#pending.size;
      await this.#nextTick();
      // A browser reports in a task that it queues after the first timer was set.
      if (this.#failures.length > 0) await this.#nextTick();
      isBusy = this.#failures.length > 0 ? this.#started > settled : this.#pending.size > 0;
    }
    this.#isFinished = true;
    this.close();
    if (this.#failures.length === 0) return;
    const reported = this.#rejections?.errors();
    const mayBeUnreported = this.#rejections?.wasInterrupted;
    for (const { promise, error, isLate } of this.#failures.splice(0)) {
      const isHandled = promise.isAwaited ? !mayBeUnreported : promise.isChained;
      if (isLate || !isHandled || reported?.has(error)) throw error;
    }
  }

  /** Stops observing the runtime. Call it when the transaction rolls back. */
  close(): void {
    this.#isClosed = true;
    this.#rejections?.close();
  }
}
