/** How many earlier results of a live query a node remembers, so that who has one of them is sent only what differs. */
import { memoryOf, type Rows, runsOf, type Table, withHead } from '../../wire/live.ts';
import { haveSameColumns, isUnchanged } from '../../wire/same-rows.ts';

/** Who is further behind gets all rows. */
const KEPT_VERSIONS = 8;

/** The newest result of a query. Rows have numbers, which is all that is kept of earlier results. */
export class Versions {
  table: Table = { columns: [], rows: [] };
  /** Name of the newest version; null before the first. */
  newest: string | null = null;
  /** Memory of the rows, roughly. */
  bytes = 0;
  readonly #numbers = new Map<string | null, readonly number[]>();
  #nextNumber = 0;
  /** By the version that they lead from: made once for all who have it. */
  readonly #answers = new Map<string, Table>();

  has(version: string): boolean {
    return this.#numbers.has(version);
  }

  /** The rows that those of `next` can be compared with. */
  comparable(next: Table): Rows {
    return haveSameColumns(this.table, next) ? this.table.rows : [];
  }

  /** Takes a result, unless it equals the newest. `from`: what `matchRows` found among the comparable rows. */
  add(version: string, next: Table, from: readonly number[]): void {
    if (!haveSameColumns(this.table, next)) this.#numbers.clear();
    const before = this.#numbers.get(this.newest);
    if (before && isUnchanged(this.table.rows, from)) return;
    const numbers = from.map((at) => (at < 0 ? this.#nextNumber++ : before![at]!));
    this.#numbers.set(version, numbers);
    if (this.#numbers.size > KEPT_VERSIONS)
      this.#numbers.delete(this.#numbers.keys().next().value!);
    this.#answers.clear();
    this.table = next;
    this.newest = version;
    this.bytes = memoryOf(next.rows) + next.rows.length * KEPT_VERSIONS * 8;
  }

  /** What brings somebody from a version to the newest. */
  answerTo(version: string): Table {
    const known = this.has(version) ? version : '';
    const answer = this.#answers.get(known) ?? this.#difference(this.#numbers.get(known));
    this.#answers.set(known, answer);
    return answer;
  }

  #difference(before: readonly number[] | undefined): Table {
    const { newest: version, table } = this;
    if (!before) return withHead(JSON.stringify({ version }), table);
    const places = new Map(before.map((number, at) => [number, at]));
    const rows: Rows[number][] = [];
    const positions = this.#numbers
      .get(version)!
      .map((number, at) => places.get(number) ?? before.length + rows.push(table.rows[at]!) - 1);
    return withHead(JSON.stringify({ version, runs: runsOf(positions) }), { ...table, rows });
  }
}
