/**
 * Strict serializability of transactions without writes. They leave no trace in the commit order, so all their reads must
 * match one state of the serial replay: after every commit that was acknowledged before they began, and before every one
 * that began after they had finished.
 */
import { demand } from '../contract.ts';
import type { Seen, SerialReplay } from './serial.ts';

export interface Read {
  readonly sql: string;
  readonly seen: Seen;
}

interface Reader {
  readonly what: string;
  readonly reads: readonly Read[];
  readonly begin: number;
  readonly end: number;
}

export class SerialReads {
  readonly #stamp: () => number;
  /** Stamps of the writing transactions, by their number. */
  readonly #begun = new Map<number, number>();
  readonly #acknowledged = new Map<number, number>();
  readonly #readers: Reader[] = [];

  constructor(stamp: () => number) {
    this.#stamp = stamp;
  }

  begin(txn: number): void {
    this.#begun.set(txn, this.#stamp());
  }

  acknowledge(txn: number): void {
    this.#acknowledged.set(txn, this.#stamp());
  }

  /** Call the returned function if the reads turn out to be final. */
  beginReader(): (what: string, reads: readonly Read[]) => void {
    const begin = this.#stamp();
    return (what, reads) => void this.#readers.push({ what, reads, begin, end: this.#stamp() });
  }

  /** Call the returned function in every state of the replay, with the number of commits so far. */
  checker(order: readonly number[], replay: SerialReplay): (commits: number) => void {
    const acknowledged = order.map((txn) => this.#acknowledged.get(txn) ?? Infinity);
    const begun = order.map((txn) => this.#begun.get(txn) ?? 0);
    const unmatched = new Set(
      this.#readers.map((reader) => {
        const earliest = acknowledged.findLastIndex((stamp) => stamp < reader.begin) + 1;
        const later = begun.findIndex((stamp) => stamp > reader.end);
        return { ...reader, earliest, latest: later < 0 ? order.length : later };
      }),
    );
    return (commits) => {
      for (const reader of unmatched) {
        const { what, reads, earliest, latest } = reader;
        if (commits < earliest) continue;
        if (reads.every(({ sql, seen }) => replay.returns(sql, seen))) unmatched.delete(reader);
        else
          demand(
            commits < latest,
            () =>
              `not strictly serializable: ${what} read ${JSON.stringify(reads)}, which is no state after ${earliest} to ${latest} commits`,
          );
      }
    };
  }
}
