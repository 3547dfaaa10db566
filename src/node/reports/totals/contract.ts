/** The totals of a statement shape as operators see them, and the order in which every tool shows them. */
import type { DatabaseId } from '../../../wire/databases.ts';

/** A scan that has run this often and this long probably lacks an index. A single import or report does not qualify. */
const COSTLY_SCAN = { count: 3, meanMs: 2, totalMs: 50 } as const;

/** The totals of one statement shape in one database, on one node. Dates are in milliseconds since 1970. */
export interface SlowQuery {
  readonly shape: string;
  /** The database's id and name. Both are absent for `main`. */
  readonly databaseId?: DatabaseId | undefined;
  readonly database?: string | undefined;
  readonly count: number;
  /** Running time, without any waiting. */
  readonly totalMs: number;
  readonly maxMs: number;
  readonly waitMs: number;
  /** The time for which it held the write lock as a transaction, while other writers waited. */
  readonly lockMs: number;
  /** Rows returned or changed. */
  readonly rows: number;
  /** Whether its plan reads a whole table or index. */
  readonly scans: boolean;
  /** Lines of `EXPLAIN QUERY PLAN`, indented; '' when there is none. */
  readonly plan: string;
  readonly lastAt: number;
  /** The number of its lines in the slow query log, and the date of the last one, or 0. */
  readonly slowCount: number;
  readonly lastSlowAt: number;
}

/** A node of release 0.7 lists only slow runs, and lacks the other fields. */
export function currentForm(query: SlowQuery): SlowQuery {
  const { count: slowCount, lastAt: lastSlowAt } = query;
  const missing = { waitMs: 0, lockMs: 0, rows: 0, scans: false, slowCount, lastSlowAt };
  return { ...missing, ...query };
}

export function isCostlyScan({ scans, count, totalMs }: SlowQuery): boolean {
  if (!scans || count < COSTLY_SCAN.count) return false;
  return totalMs >= Math.max(COSTLY_SCAN.totalMs, count * COSTLY_SCAN.meanMs);
}

/** The time for which it has occupied the engine or the write lock. Waiting is the cost of another statement. */
export function costMs({ totalMs, lockMs }: Pick<SlowQuery, 'totalMs' | 'lockMs'>): number {
  return Math.max(totalMs, lockMs);
}

/** Costly scans come first, because an index removes their cost. */
export function worstFirst(a: SlowQuery, b: SlowQuery): number {
  return Number(isCostlyScan(b)) - Number(isCostlyScan(a)) || costMs(b) - costMs(a);
}

/** Merges the lists of several nodes. Every replica runs each write, so a shape appears once, with its worst node. */
export function worstOfNodes(
  lists: readonly { readonly node: number; readonly queries: readonly SlowQuery[] }[],
): (SlowQuery & { readonly node: number })[] {
  const all = lists.flatMap(({ node, queries }) => queries.map((query) => ({ ...query, node })));
  const byShape = Map.groupBy(all.sort(worstFirst), (one) => `${one.database} ${one.shape}`);
  // A write waits only on the node that has received it.
  return Array.from(byShape.values(), (same) => ({
    ...same[0]!,
    waitMs: same.reduce((sum, { waitMs }) => sum + waitMs, 0),
  }));
}
