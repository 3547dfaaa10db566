/**
 * How many signatures of JWTs a node checks at once, and who waits. A forged JWT looks like any other until it is checked, so none is turned
 * away because of others: each connection has one place in the line.
 */
import { QuorliteError } from '../../../wire/error.ts';
import { Fifo } from '../../../wire/fifo.ts';

/** They take threads that also write the node's files. */
const AT_ONCE = 2;

/** The line before the checks. */
export class Checks {
  readonly #most: number;
  readonly #line = new Fifo<() => void>();
  readonly #inLine = new Set<object>();
  #running = 0;

  /** `most`: how many may wait, which is as many as there can be connections. */
  constructor(most: number) {
    this.#most = most;
  }

  /** Runs `check` in its turn. Fails with `OVERLOADED` for a connection that has one waiting already. */
  async run<T>(connection: object, check: () => Promise<T>): Promise<T> {
    if (this.#running < AT_ONCE) this.#running++;
    else await this.#wait(connection);
    try {
      return await check();
    } finally {
      const next = this.#line.shift();
      if (next) next();
      else this.#running--;
    }
  }

  async #wait(connection: object): Promise<void> {
    if (this.#inLine.has(connection) || this.#line.length >= this.#most) {
      throw new QuorliteError('OVERLOADED', 'too many new JWTs are waiting for verification', {
        hint: 'send one new JWT at a time on each connection',
      });
    }
    this.#inLine.add(connection);
    await new Promise<void>((begin) => this.#line.push(begin));
    this.#inLine.delete(connection);
  }
}
