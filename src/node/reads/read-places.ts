/**
 * Which long reads run, wait or are refused as `OVERLOADED` (`maxRunningReads`, `maxClientReads`, `maxPendingReads`;
 * `config/limits.ts` has the numbers). Each holds the rows of its answer until it ends, so only so many run at a time;
 * and no client, whatever it sends at once, keeps the others from having theirs.
 */
import { QuorliteError } from '../../wire/error.ts';
import type { ReadClient } from '../contract.ts';
import { overloaded } from '../overloaded.ts';
import { ClientQueues } from './client-queues.ts';
import type { ReadsHost } from './reads-host.ts';

/** Whom a read is for; a read of no known client is one of its own. */
type Client = Partial<ReadClient>;

interface Waiting {
  readonly client: Client;
  readonly deadline: number;
  start(): void;
  refuse(error: QuorliteError): void;
}

/** A place that was asked for. */
export interface Place {
  /** Gives it back, or is no longer asked for. May be called again. */
  leave(): void;
}

/** All places of a node. */
export class ReadPlaces {
  readonly #host: ReadsHost;
  readonly #queues = new ClientQueues<Client, Waiting>();
  /** Reads that have a place, by client. */
  readonly #places = new Map<Client, number>();
  #running = 0;
  #filling = false;

  constructor(host: ReadsHost) {
    this.#host = host;
  }

  /** Reads that have a place. */
  get running(): number {
    return this.#running;
  }

  /** Reads that wait for one. */
  get waiting(): number {
    return this.#queues.length;
  }

  /**
   * Asks for a place: `start` is called when there is one, at once or later; `refuse` when there are too many already, or
   * none is free until `deadline`.
   */
  ask(
    client: ReadClient | undefined,
    deadline: number,
    start: () => void,
    refuse: (error: QuorliteError) => void,
  ): Place {
    if (this.#queues.length >= this.#host.limits.maxPendingReads) {
      refuse(overloaded('too many long-running reads are waiting', 'maxPendingReads'));
      return { leave() {} };
    }
    const key: Client = client ?? {};
    let isRunning = false;
    const asked: Waiting = {
      client: key,
      deadline,
      start() {
        isRunning = true;
        start();
      },
      refuse,
    };
    this.#queues.add(key, asked);
    this.#fill();
    return {
      leave: () => {
        if (isRunning) this.#count(key, -1);
        else this.#queues.remove(key, asked);
        isRunning = false;
        this.#fill();
      },
    };
  }

  #count(client: Client, change: 1 | -1): void {
    const running = (this.#places.get(client) ?? 0) + change;
    this.#running += change;
    if (running === 0) this.#places.delete(client);
    else this.#places.set(client, running);
  }

  /** Gives free places away, one per client and round. */
  #fill(): void {
    // What is started may end, or ask for the next one, at once.
    if (this.#filling) return;
    this.#filling = true;
    for (let next = this.#next(); next; next = this.#next()) {
      this.#count(next.client, 1);
      next.start();
    }
    this.#filling = false;
  }

  #next(): Waiting | undefined {
    const { maxRunningReads, maxClientReads, maxClientBufferBytes } = this.#host.limits;
    if (this.#running >= maxRunningReads) return undefined;
    return this.#queues.next((client) => {
      const running = this.#places.get(client) ?? 0;
      return running < maxClientReads && (client.bufferedBytes ?? 0) <= maxClientBufferBytes;
    });
  }

  /** Refuses whose time is over, and looks again at clients that had not taken their answers. Called on ticks. */
  expire(): void {
    if (this.#queues.length === 0) return;
    const now = this.#host.now();
    const late = this.#queues.takeAll(({ deadline }) => deadline <= now);
    const error = new QuorliteError('TIMEOUT', 'timed out waiting for a long-running read slot');
    for (const one of late) one.refuse(error);
    this.#fill();
  }

  /** Refuses all that wait. */
  refuseAll(error: QuorliteError): void {
    for (const one of this.#queues.takeAll()) one.refuse(error);
  }
}
