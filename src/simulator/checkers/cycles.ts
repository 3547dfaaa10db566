/** A precedence graph with cycle detection. */

/** `from` must precede `to`, for the reason `why`. */
export interface Edge<Node> {
  readonly from: Node;
  readonly to: Node;
  readonly why: string;
}

/** A directed graph without self-loops. */
export class Precedence<Node> {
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
