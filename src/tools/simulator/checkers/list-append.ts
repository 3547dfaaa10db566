/**
 * Checks that transactions which read and append to lists are strictly serializable.
 * Every value is appended once, so a read reveals the order of all earlier writes (Kingsbury and
 * Alvaro, "Elle", 2020). A history is valid if the reads agree on that order, and transaction
 * dependencies form no cycle with real time.
 */
import { type Call, describeCall, GOOD, type Verdict } from './history.ts';

/**
 * An append of a value that is unique for `key`, or a read. A read has its `list` only in a
 * transaction's output.
 */
export type ListStep =
  | { readonly key: number; readonly value: number }
  | { readonly key: number; readonly list?: readonly number[] };

/**
 * The input is the planned steps, including at least all appends. The output is the executed steps.
 */
export type ListTransaction = Call<readonly ListStep[], readonly ListStep[]>;

interface Append {
  readonly by: ListTransaction;
  readonly key: number;
  readonly value: number;
  /** The value that the same transaction appended to the key immediately before. */
  readonly follows: number | undefined;
  isLast: boolean;
}

interface Read {
  readonly by: ListTransaction;
  readonly key: number;
  readonly list: readonly number[];
  /** The values that the same transaction had appended to the key before this read. */
  readonly own: readonly number[];
}

interface ListHistory {
  readonly key: number;
  readonly appends: ReadonlyMap<number, Append>;
  readonly reads: readonly Read[];
  /** The longest read, which orders all observed values. */
  readonly order: readonly number[];
}

/** Never returns `undecided`. A final read of every list makes the check strongest. */
export function checkListAppend(transactions: readonly ListTransaction[]): Verdict {
  const lists = listHistories(transactions);
  for (const list of lists) {
    const why = anomalyOfReads(list) ?? anomalyOfOrder(list) ?? lostAppend(list);
    if (why !== undefined) return { status: 'bad', why: `list ${list.key}: ${why}` };
  }
  const committed = new Set(transactions.filter(({ ending }) => ending === 'ok'));
  for (const { order, appends } of lists)
    for (const value of order) committed.add(appends.get(value)!.by);
  const graph = new Precedence<ListTransaction>();
  for (const list of lists) addDependencies(graph, list, committed);
  addRealTime(graph, [...committed]);
  const cycle = graph.findCycle();
  if (cycle === null) return GOOD;
  const lines = cycle.map(({ from, why }) => `\n  ${describeCall(from)}\n    ${why}`);
  return { status: 'bad', why: `a cycle, in which each precedes the next:${lines.join('')}` };
}

function listHistories(transactions: readonly ListTransaction[]): ListHistory[] {
  return [...Map.groupBy(transactions.flatMap(accessesOf), ({ key }) => key)].map(
    ([key, accesses]) => {
      const appends = accesses.filter((access) => 'value' in access);
      const reads = accesses.filter((access) => 'list' in access);
      const order = reads.reduce<readonly number[]>(
        (longest, { list }) => (list.length > longest.length ? list : longest),
        [],
      );
      return { key, appends: new Map(appends.map((one) => [one.value, one])), reads, order };
    },
  );
}

function accessesOf(by: ListTransaction): (Append | Read)[] {
  const appends: Append[] = [];
  const reads: Read[] = [];
  for (const step of by.output ?? by.input) {
    const { key } = step;
    const own = appends.filter((append) => append.key === key);
    const last = own.at(-1);
    if ('value' in step) {
      if (last) last.isLast = false;
      appends.push({ by, key, value: step.value, follows: last?.value, isLast: true });
    } else if (by.ending === 'ok' && step.list) {
      reads.push({ by, key, list: step.list, own: own.map(({ value }) => value) });
    }
  }
  return [...appends, ...reads];
}

/** The number of values in a read that other transactions appended. */
function foreignLength({ list, own }: Read): number {
  return list.length - own.length;
}

function anomalyOfReads({ reads, appends, order }: ListHistory): string | undefined {
  for (const read of reads) {
    const { by, list, own } = read;
    const foreign = foreignLength(read);
    const last = appends.get(list[foreign - 1]!);
    if (list.some((value, at) => value !== order[at]))
      return `incompatible orders: [${order}] and ${describeCall(by)}`;
    if (own.some((value, at) => value !== list[foreign + at]) || last?.by === by)
      return `a read does not end with the appends of its transaction: ${describeCall(by)}`;
    if (last?.isLast === false)
      return `intermediate read: ${describeCall(by)} saw a part of ${describeCall(last.by)}`;
  }
  return undefined;
}

function anomalyOfOrder({ appends, order }: ListHistory): string | undefined {
  const seen = new Set<number>();
  for (const [at, value] of order.entries()) {
    const append = appends.get(value);
    if (append === undefined) return `${value} was read but never appended`;
    if (seen.has(value)) return `duplicate: ${value} appears twice, by ${describeCall(append.by)}`;
    if (append.by.ending === 'fail') return `aborted read: ${value} of ${describeCall(append.by)}`;
    if (append.follows !== undefined && append.follows !== order[at - 1])
      return `torn transaction: the appends of ${describeCall(append.by)} are not contiguous in [${order}]`;
    seen.add(value);
  }
  return undefined;
}

function lostAppend(list: ListHistory): string | undefined {
  const lastRead = list.reads.reduce((last, { by }) => Math.max(last, by.begunAt), -Infinity);
  const lost = unseenAppends(list).find(({ by }) => by.ending === 'ok' && by.endedAt < lastRead);
  return lost && `lost append: no later read has ${lost.value} of ${describeCall(lost.by)}`;
}

function unseenAppends({ appends, order }: ListHistory): Append[] {
  const seen = new Set(order);
  return [...appends.values()].filter(({ value }) => !seen.has(value));
}

/** Unobserved appends come after all observed ones, in any order. */
function addDependencies(
  graph: Precedence<ListTransaction>,
  list: ListHistory,
  committed: ReadonlySet<ListTransaction>,
): void {
  const { key, order, appends, reads } = list;
  const writers = order.map((value) => appends.get(value)!.by);
  const unseen = unseenAppends(list).flatMap(({ by }) => (committed.has(by) ? [by] : []));
  const writersAt = (at: number): ListTransaction[] => (writers[at] ? [writers[at]] : unseen);
  for (const [at, writer] of writers.entries())
    for (const next of writersAt(at + 1)) graph.add(writer, next, `appended to ${key} before`);
  for (const read of reads) {
    const foreign = foreignLength(read);
    if (foreign > 0) graph.add(writers[foreign - 1]!, read.by, `was seen in ${key} by`);
    for (const next of writersAt(foreign)) graph.add(read.by, next, `read ${key} without`);
  }
}

/**
 * Adds edges only from the most recently finished transactions. The rest follow by transitivity.
 */
function addRealTime(graph: Precedence<ListTransaction>, all: readonly ListTransaction[]): void {
  const byEnd = all.filter(({ ending }) => ending === 'ok').sort((a, b) => a.endedAt - b.endedAt);
  let frontier: ListTransaction[] = [];
  let next = 0;
  for (const begun of [...all].sort((a, b) => a.begunAt - b.begunAt)) {
    for (; next < byEnd.length && byEnd[next]!.endedAt < begun.begunAt; next++) {
      const ended = byEnd[next]!;
      frontier = [...frontier.filter(({ endedAt }) => endedAt >= ended.begunAt), ended];
    }
    for (const ended of frontier) graph.add(ended, begun, 'ended before the start of');
  }
}

/** `from` must precede `to`, for the reason `why`. */
interface Edge<Node> {
  readonly from: Node;
  readonly to: Node;
  readonly why: string;
}

/** A directed graph without self-loops. */
class Precedence<Node> {
  readonly #into = new Map<Node, Edge<Node>[]>();

  add(from: Node, to: Node, why: string): void {
    if (from === to) return;
    const edges = this.#into.get(to);
    if (edges) edges.push({ from, to, why });
    else this.#into.set(to, [{ from, to, why }]);
  }

  /** Returns the edges of a short cycle in order, or null. Takes linear time. */
  findCycle(): Edge<Node>[] | null {
    const finished = new Set<Node>();
    const entered = new Set<Node>();
    for (const root of this.#into.keys()) {
      const path = [{ node: root, next: 0 }];
      while (path.length > 0) {
        const top = path.at(-1)!;
        entered.add(top.node);
        const edge = finished.has(top.node) ? undefined : this.#into.get(top.node)?.[top.next++];
        if (edge === undefined) finished.add(path.pop()!.node);
        else if (!entered.has(edge.from)) path.push({ node: edge.from, next: 0 });
        else if (!finished.has(edge.from)) return this.#shortestThrough(edge.from);
      }
    }
    return null;
  }

  /** Searches breadth-first along reversed edges. `start` must be on a cycle. */
  #shortestThrough(start: Node): Edge<Node>[] {
    const onward = new Map<Node, Edge<Node>>();
    const queue = [start];
    for (let at = 0; !onward.has(start); at++) {
      for (const edge of this.#into.get(queue[at]!) ?? []) {
        if (onward.has(edge.from)) continue;
        onward.set(edge.from, edge);
        queue.push(edge.from);
      }
    }
    const cycle = [onward.get(start)!];
    while (cycle.at(-1)!.to !== start) cycle.push(onward.get(cycle.at(-1)!.to)!);
    return cycle;
  }
}
