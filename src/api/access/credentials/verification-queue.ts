/**
 * Limits concurrent JWT signature checks. A forged JWT cannot be recognised before its check, so
 * each connection gets one queue slot and cannot crowd out the others.
 */
import { QuorliteError } from '../../../util/error.ts';
import { Fifo } from '../../../util/fifo.ts';

/** Checks use the runtime's thread pool, which backups and the application also need. */
const CONCURRENCY = 2;

export class VerificationQueue {
  readonly #maxWaiting: number;
  readonly #queue = new Fifo<() => void>();
  readonly #queued = new Set<object>();
  #running = 0;

  /** `maxWaiting` should equal the connection limit. */
  constructor(maxWaiting: number) {
    this.#maxWaiting = maxWaiting;
  }

  /** Queues `check`. Fails with `OVERLOADED` if the connection already has a check waiting. */
  async run<T>(connection: object, check: () => Promise<T>): Promise<T> {
    if (this.#running < CONCURRENCY) this.#running++;
    else await this.#wait(connection);
    try {
      return await check();
    } finally {
      const next = this.#queue.shift();
      if (next) next();
      else this.#running--;
    }
  }

  async #wait(connection: object): Promise<void> {
    if (this.#queued.has(connection) || this.#queue.length >= this.#maxWaiting) {
      throw new QuorliteError('OVERLOADED', 'too many new JWTs are waiting for verification', {
        hint: 'send one new JWT at a time on each connection',
      });
    }
    this.#queued.add(connection);
    await new Promise<void>((begin) => this.#queue.push(begin));
    this.#queued.delete(connection);
  }
}
