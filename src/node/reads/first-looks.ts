/**
 * How long short reads may keep the loop before the next ones wait for a later turn: for a slice (`readSliceMs`). A
 * look runs a read inline for up to a slice and usually answers it; one that does not has cost the others a slice, and
 * so have many short ones together. Then no more is looked at in this turn of the loop: what comes waits for a later
 * one.
 */
import { QuorliteError } from '../../wire/error.ts';
import type { ReadClient } from '../contract.ts';
import { overloaded } from '../overloaded.ts';
import { ClientQueues } from './client-queues.ts';
import type { ReadsHost } from './reads-host.ts';

/** A read that waits for its first look. */
export interface Look {
  readonly client: ReadClient | undefined;
  readonly deadline: number;
  /** Looks; false when that took a whole slice. */
  look(): boolean;
  refuse(error: QuorliteError): void;
}

/** Looks between two looks at the clock. */
const LOOKS_TIMED = 8;
/** Where there are threads to share the work with, those behind so many looks that took so many milliseconds stand in line. */
const LOOKS_TIMED_FIRST = 2;
const COSTLY_MS = 1;

/** Reads without a known client share a queue under this key. */
const NOBODY: object = {};

/** All reads of a node that wait for their first look. */
export class FirstLooks {
  readonly #host: ReadsHost;
  readonly #queues = new ClientQueues<object, Look>();
  /** False if `#queues` is known to be empty. */
  #hasQueued = false;
  #spent = false;
  #scheduled = false;
  /** Looks since the last turn, and when the first of them were over. */
  #looks = 0;
  #since = 0;

  constructor(host: ReadsHost) {
    this.#host = host;
  }

  get waiting(): number {
    return this.#queues.length;
  }

  /** Whether a read of `client` may be looked at now; else it must `wait`. */
  isFree(client: ReadClient | undefined): boolean {
    const timed = this.#host.threads ? LOOKS_TIMED_FIRST : LOOKS_TIMED;
    const isTimed =
      ++this.#looks === timed || this.#looks === 2 * timed || this.#looks % LOOKS_TIMED === 0;
    if (isTimed && this.#isLate(timed)) this.#spent = true;
    if (this.#spent) return false;
    return !this.#hasQueued || !this.#queues.has(client ?? NOBODY);
  }

  /**
   * Whether looks have kept the loop from its turn for a whole slice. Who embeds a node and awaits one read after the
   * other would never give it one: answers that are there at once let no timer and no socket in.
   */
  #isLate(first: number): boolean {
    const now = this.#host.now();
    const mostMs = this.#looks < LOOKS_TIMED ? COSTLY_MS : this.#host.limits.readSliceMs;
    if (this.#looks > first) return now - this.#since >= mostMs;
    this.#since = now;
    this.#schedule();
    return false;
  }

  /** A look took a whole slice. */
  spent(): void {
    this.#spent = true;
    this.#schedule();
  }

  /** Looks in a later turn. Returns how to give up. */
  wait(look: Look): () => void {
    if (this.#queues.length >= this.#host.limits.maxPendingReads) {
      look.refuse(overloaded('too many reads are waiting', 'maxPendingReads'));
      return () => {};
    }
    const key = look.client ?? NOBODY;
    this.#queues.add(key, look);
    this.#hasQueued = true;
    this.#schedule();
    return () => this.#queues.remove(key, look);
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#host.soon(this.#turn);
  }

  readonly #turn = (): void => {
    this.#scheduled = false;
    this.#spent = false;
    this.#looks = 0;
    const { limits, now } = this.#host;
    const end = now() + limits.readSliceMs;
    for (let look = this.#queues.next(); look; look = this.#queues.next()) {
      if (!this.#isAnswered(look) || now() >= end) break;
    }
    this.#hasQueued = this.#queues.length > 0;
    if (this.#hasQueued) this.#schedule();
  };

  #isAnswered(look: Look): boolean {
    if (look.deadline > this.#host.now()) return look.look();
    look.refuse(new QuorliteError('TIMEOUT', 'the read timed out'));
    return true;
  }

  /** Refuses all that wait. */
  refuseAll(error: QuorliteError): void {
    for (const look of this.#queues.takeAll()) look.refuse(error);
  }
}
