/**
 * Detects reloads of `bun --hot`, and ends the work that the code from before a reload has left running.
 *
 * Bun has no dispose hook and does not stop the old code, which must not see an error: an unhandled rejection halts the
 * timers of the whole process, and many programs exit when their `main` rejects. So its loops finish normally, and an
 * interrupted call that has no truthful result never settles. The client stays open, because requests in flight and
 * objects cached in `globalThis` still query through it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/contract.ts';
import type { InteractiveTransaction } from '../../client/interactive/contract.ts';
import { isLoss } from '../../client/modules/lease.ts';
import type { Lock } from '../../client/modules/locks/client.ts';
import type { CallOptions } from '../../client/statements.ts';

const GENERATION = Symbol.for('quorlite.hot-generation');
const MARKER = 'quorlite:hot-generation';
/** How long the new code waits for the release of the old code's locks, which continues afterwards. */
const RELEASE_MS = 1000;
const DONE = { done: true, value: undefined } as const;

/**
 * A number that is greater after each reload of `bun --hot`, or null in any other process. A reload empties the module
 * cache and keeps `globalThis`. A second copy of this package does neither, so it is not mistaken for a reload.
 */
export function hotGeneration(): number | null {
  if (!process.execArgv.includes('--hot')) return null;
  const global = globalThis as { [GENERATION]?: number };
  // Not imported by name, which would collide with the banner that the Node.js guide gives an ESM bundle.
  const { cache } = process.getBuiltinModule('module').createRequire(process.execPath);
  if (!(MARKER in cache)) {
    cache[MARKER] = { exports: {} } as never;
    global[GENERATION] = (global[GENERATION] ?? 0) + 1;
  }
  return global[GENERATION]!;
}

/** The subscriptions, locks and transactions of one reference to a node, until a reload ends them. */
export class HotScope {
  readonly #reload = new AbortController();
  readonly #cleanups = new Set<() => unknown>();
  #hasWarned = false;

  get hasEnded(): boolean {
    return this.#reload.signal.aborted;
  }

  /** Resolves when the locks are released, or after `RELEASE_MS`. */
  async end(): Promise<void> {
    this.#reload.abort();
    const released = Promise.all(Array.from(this.#cleanups, (cleanUp) => cleanUp()));
    await Promise.race([released, sleep(RELEASE_MS, undefined, { ref: false })]);
    this.#cleanups.clear();
  }

  /** Whether `call` may start open-ended work. A retry loop of the old code would otherwise start its work again. */
  admits(call: string): boolean {
    if (this.hasEnded && !this.#hasWarned) {
      this.#hasWarned = true;
      process.emitWarning(
        `Quorlite did not start ${call}(), because its client is from before the last reload of bun --hot; use the client that startNode returned since`,
      );
    }
    return !this.hasEnded;
  }

  /** Returns a client whose open-ended work belongs to this scope. */
  wrap(client: Client): Client {
    return {
      ...client,
      database: (name) => this.wrap(client.database(name)),
      live: ((...args: Parameters<Client['live']>) =>
        this.#subscribe('live', () => client.live(...args))) as Client['live'],
      listen: (topic, options) =>
        this.#subscribe('listen', () => client.listen(topic, this.#abortable(options))),
      consume: (topic, group, options) =>
        this.#subscribe('consume', () => client.consume(topic, group, this.#abortable(options))),
      changes: ((options?: CallOptions) =>
        this.#subscribe('changes', () =>
          client.changes(this.#abortable(options)),
        )) as Client['changes'],
      lock: (key, options) =>
        this.#run('lock', async () => this.#hold(await client.lock(key, this.#abortable(options)))),
      semaphore: (key, permits, options) =>
        this.#run('semaphore', async () =>
          this.#hold(await client.semaphore(key, permits, this.#abortable(options))),
        ),
      lead: (key, work, options) => {
        const held = typeof work === 'function' ? (lock: Lock) => work(this.#hold(lock)) : work;
        return this.#run('lead', () => client.lead(key, held, this.#abortable(options)));
      },
      txn: ((...args: Parameters<Client['txn']>) =>
        this.#fenced(client.txn(...args))) as Client['txn'],
      transaction: (body, options) =>
        this.hasEnded
          ? this.#fenced(client.transaction(body, options))
          : this.#interruptible(client.transaction(body, this.#abortable(options))),
      begin: async (options) =>
        this.hasEnded
          ? client.begin(options)
          : this.#wrapTransaction(
              await this.#interruptible(client.begin(this.#abortable(options))),
            ),
    };
  }

  #abortable<O extends CallOptions>(options: O | undefined): O {
    const signals = [this.#reload.signal, options?.signal].filter((signal) => signal != null);
    return { ...options, signal: AbortSignal.any(signals) } as O;
  }

  /** Never settles if the call fails after the reload. */
  #interruptible<T>(call: Promise<T>): Promise<T> {
    return call.catch((error) => (this.hasEnded ? never() : Promise.reject(error)));
  }

  /** Never settles if the write needs a lock or an event that the reload has released. */
  #fenced<T>(write: Promise<T>): Promise<T> {
    return write.catch((error) =>
      this.hasEnded && isLoss(error) ? never() : Promise.reject(error),
    );
  }

  /** Never settles after the reload, because a result would mean that the lock is held or that the job is complete. */
  async #run<T>(call: string, start: () => Promise<T>): Promise<T> {
    if (!this.admits(call)) return never();
    const result = await this.#interruptible(start());
    return this.hasEnded ? never() : result;
  }

  /** The reload releases the lock even if its holder ignores `lock.signal`. */
  #hold(lock: Lock): Lock {
    const release = (): Promise<void> => lock.release();
    if (this.hasEnded) void release();
    else this.#cleanups.add(release);
    lock.signal.addEventListener('abort', () => {
      if (!this.hasEnded) this.#cleanups.delete(release);
    });
    return lock;
  }

  #wrapTransaction(tx: InteractiveTransaction): InteractiveTransaction {
    for (const [name, method] of Object.entries(tx)) {
      Object.assign(tx, { [name]: (...args: unknown[]) => this.#interruptible(method(...args)) });
    }
    return tx;
  }

  #subscribe<T>(call: string, start: () => AsyncIterator<T>): AsyncIterableIterator<T> {
    const source = this.admits(call) ? start() : null;
    // `return` stops a live query, and releases the event that a consumer is handling.
    const stop = (): void => void source?.return?.().catch(() => {});
    if (source) this.#cleanups.add(stop);
    return {
      next: async () => {
        if (source === null) return never();
        try {
          const result = await source.next();
          if (result.done) this.#cleanups.delete(stop);
          return this.hasEnded ? DONE : result;
        } catch (error) {
          this.#cleanups.delete(stop);
          if (this.hasEnded) return DONE;
          throw error;
        }
      },
      return: async () => {
        this.#cleanups.delete(stop);
        return (await source?.return?.()) ?? DONE;
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }
}

function never(): Promise<never> {
  return new Promise(() => {});
}
