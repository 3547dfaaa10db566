/**
 * The recent results of a live query, so that a subscriber with one of them receives only a diff.
 */
import { memoryOf, type Rows, runsOf, type Table, withHead } from '../../wire/live.ts';
import { haveSameColumns, isUnchanged } from '../../wire/row-diff.ts';

/** A subscriber with an older version receives all rows. */
const MAX_VERSIONS = 8;

/**
 * Holds the newest result. Rows are numbered, and earlier results are stored as lists of row
 * numbers.
 */
export class Versions {
  table: Table = { columns: [], rows: [] };
  /** Name of the newest version; null before the first. */
  newest: string | null = null;
  /** Estimated memory of the rows. */
  bytes = 0;
  readonly #numbers = new Map<string | null, readonly number[]>();
  #nextNumber = 0;
  /** Cached diffs, by the version that they start from. */
  readonly #diffs = new Map<string, Table>();

  has(version: string): boolean {
    return this.#numbers.has(version);
  }

  /** The rows that those of `next` can be compared with. */
  comparable(next: Table): Rows {
    return haveSameColumns(this.table, next) ? this.table.rows : [];
  }

  /**
   * Adds a result unless it equals the newest. `from` is the output of `matchRows` for the
   * comparable rows.
   */
  add(version: string, next: Table, from: readonly number[]): void {
    if (!haveSameColumns(this.table, next)) this.#numbers.clear();
    const before = this.#numbers.get(this.newest);
    if (before && isUnchanged(this.table.rows, from)) return;
    const numbers = from.map((at) => (at < 0 ? this.#nextNumber++ : before![at]!));
    this.#numbers.set(version, numbers);
    if (this.#numbers.size > MAX_VERSIONS) this.#numbers.delete(this.#numbers.keys().next().value!);
    this.#diffs.clear();
    this.table = next;
    this.newest = version;
    this.bytes = memoryOf(next.rows) + next.rows.length * MAX_VERSIONS * 8;
  }

  /** The response that updates a subscriber from `version` to the newest. */
  answerTo(version: string): Table {
    const known = this.has(version) ? version : '';
    const answer = this.#diffs.get(known) ?? this.#difference(this.#numbers.get(known));
    this.#diffs.set(known, answer);
    return answer;
  }

  #difference(before: readonly number[] | undefined): Table {
    const { newest: version, table } = this;
    if (!before) return withHead(JSON.stringify({ version }), table);
    const positionOf = new Map(before.map((number, at) => [number, at]));
    const rows: Rows[number][] = [];
    const positions = this.#numbers
      .get(version)!
      .map(
        (number, at) => positionOf.get(number) ?? before.length + rows.push(table.rows[at]!) - 1,
      );
    return withHead(JSON.stringify({ version, runs: runsOf(positions) }), { ...table, rows });
  }
}
