/**
 * Records acknowledged rows in `localStorage`, outside the database, to verify that none is lost.
 */
import type { AcknowledgedRows } from './protocol.ts';
import { addTo, type Ranges } from './ranges.ts';

interface StoredRecord {
  readonly index: number;
  readonly ranges: Ranges;
}

/** Scoped to one cluster id, because a new cluster does not have the rows of an earlier one. */
export class AcknowledgedWrites {
  readonly #prefix: string;
  readonly #own: string;
  #ranges: Ranges = [];
  #index = 0;

  constructor(size: number, clusterId: string, writer: string) {
    this.#prefix = `${prefixOf(size)}${clusterId}:`;
    this.#own = this.#prefix + writer;
  }

  /** Records an acknowledged row. Call it before showing the acknowledgement. */
  add(number: number, index: number): void {
    addTo(this.#ranges, number);
    this.#index = Math.max(this.#index, index);
    const stored: StoredRecord = { index: this.#index, ranges: this.#ranges };
    try {
      localStorage.setItem(this.#own, JSON.stringify(stored));
    } catch {
      // Storage is full or disabled. The in-memory record remains.
    }
  }

  /** The rows acknowledged to all tabs, and their highest log index. */
  all(): {
    readonly promised: readonly AcknowledgedRows[];
    readonly count: number;
    readonly index: number;
  } {
    const stored = new Map<string, StoredRecord>();
    try {
      for (let i = 0; i < localStorage.length; i++) {
        const key = localStorage.key(i)!;
        if (!key.startsWith(this.#prefix)) continue;
        stored.set(key, JSON.parse(localStorage.getItem(key)!) as StoredRecord);
      }
    } catch {
      // Fall back to this page's in-memory record.
    }
    if (this.#ranges.length > 0)
      stored.set(this.#own, { index: this.#index, ranges: this.#ranges });
    const promised = [...stored].map(([key, { ranges }]) => ({
      writer: key.slice(this.#prefix.length),
      ranges,
    }));
    const sizes = promised.flatMap(({ ranges }) => ranges.map(([from, to]) => to - from + 1));
    return {
      promised,
      count: sizes.reduce((sum, size) => sum + size, 0),
      index: Math.max(0, ...[...stored.values()].map(({ index }) => index)),
    };
  }
}

/** Deletes the records of all clusters of this size, before a deliberate wipe. */
export function clearAcknowledgedWrites(size: number): void {
  try {
    for (const key of Object.keys(localStorage)) {
      if (key.startsWith(prefixOf(size))) localStorage.removeItem(key);
    }
  } catch {
    // Storage is unavailable, so there are no records.
  }
}

function prefixOf(size: number): string {
  return `quorlite-tabs:${size}:promised:`;
}
