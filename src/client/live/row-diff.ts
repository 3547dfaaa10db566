/** Computes which rows of a live query were added, changed and removed. */
import { type LiveHead, type Rows, type Run, splitHead, type Table } from '../../wire/live.ts';
import type { Steps } from '../../wire/long-result.ts';
import { haveSameColumns, isUnchanged, matchRows, valuesText } from '../../wire/row-diff.ts';

export interface Difference extends Table {
  /** Whether this is the first result or has different columns. No previous row is reused then. */
  readonly isNew: boolean;
  readonly before: Rows;
  /** For each row, its position in `before` if it is unchanged, and otherwise -1. */
  readonly from: readonly number[];
  /** Positions in `rows`. */
  readonly added: number[];
  readonly changed: number[];
  /** Positions in `before`. */
  readonly removed: readonly number[];
}

export class Differences {
  /** The node's identifier of the current rows. */
  version = '';
  #table: Table | null = null;
  readonly #keys = new Set<string>();
  readonly #key: readonly string[];
  readonly #refuse: (what: string) => Error;

  constructor(key: readonly string[], refuse: (what: string) => Error) {
    this.#key = key;
    this.#refuse = refuse;
  }

  /**
   * Applies a node's response. Returns null if the rows are unchanged. Throws if the key is not a
   * column or not unique.
   */
  *take(response: Table): Steps<Difference | null> {
    const sent = splitHead(response);
    const { version, runs } = this.#headOf(sent);
    if (version === this.version) return null;
    this.version = version;
    const isNew = this.#table === null || !haveSameColumns(this.#table, sent);
    const before = this.#table?.rows ?? [];
    let { columns, rows } = sent;
    if (runs) {
      const all = before.concat(rows);
      const patched: Rows[number][] = [];
      for (const [start, count] of runs) {
        for (let at = start; at < start + count; at++) patched.push(all[at]!);
      }
      rows = patched;
    }
    // Also needed after a patch: a row may have changed and changed back in versions that this
    // client skipped.
    const from = yield* matchRows(isNew ? [] : before, rows);
    this.#table = { columns, rows };
    if (!isNew && isUnchanged(before, from)) return null;
    const stays = new Uint8Array(before.length);
    const added: number[] = [];
    const removed: number[] = [];
    for (let at = 0; at < from.length; at++) {
      if (from[at]! < 0) added.push(at);
      else stays[from[at]!] = 1;
    }
    for (let at = 0; at < stays.length; at++) if (!stays[at]) removed.push(at);
    const difference = { columns, rows, isNew, before, from, added, changed: [], removed };
    return this.#key.length > 0 ? this.#byKey(difference) : difference;
  }

  /** Validates the runs, because one beyond the available rows would create any number of holes. */
  #headOf({ head, rows }: Table & { readonly head: string }): LiveHead {
    const available = rows.length + (this.#table?.rows.length ?? 0);
    const isRun = ([start, count]: Run): boolean =>
      start === start >>> 0 && count === count >>> 0 && start + count <= available;
    try {
      const read = JSON.parse(head) as LiveHead;
      if (typeof read.version === 'string' && (read.runs ?? []).every(isRun)) return read;
    } catch {
      // Reported as malformed below.
    }
    throw this.#refuse("the node's response is malformed");
  }

  /** A removed row and an added row with the same key count as one changed row. */
  #byKey(difference: Difference): Difference {
    const { rows, before, isNew, removed } = difference;
    const keyOf = this.#keyIn(difference);
    const gone = new Map(isNew ? [] : removed.map((at) => [keyOf(before[at]!), at]));
    if (isNew) this.#keys.clear();
    for (const key of gone.keys()) this.#keys.delete(key);
    const added: number[] = [];
    const changed: number[] = [];
    for (const at of difference.added) {
      const key = keyOf(rows[at]!);
      if (this.#keys.has(key)) {
        throw this.#refuse(
          `two rows have the same key (${this.#key}): choose key columns that are unique together`,
        );
      }
      this.#keys.add(key);
      (gone.delete(key) ? changed : added).push(at);
    }
    return { ...difference, added, changed, removed: isNew ? removed : [...gone.values()] };
  }

  #keyIn({ columns }: Table): (row: Rows[number]) => string {
    const names = columns.map(({ name }) => name);
    const positions = this.#key.map((name) => {
      if (names.includes(name)) return names.indexOf(name);
      throw this.#refuse(
        `the key "${name}" is not a column of the result, which has ${names.join(', ')}`,
      );
    });
    return (row) => valuesText(positions.map((at) => row[at]!));
  }
}
