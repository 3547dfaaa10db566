/** The order of the chains and clusters in a store. Dates decide only where indexes and records cannot. */
import { areRelated } from '../../node/recovery/successor-cluster.ts';
import type { Relatives } from './cluster-records.ts';
import type { BaseHeader } from './object.ts';

/** What the order needs of a `Chain`. */
interface Ordered {
  readonly name: string;
  readonly cluster: string;
  readonly bases: readonly BaseHeader[];
  readonly end: Pick<BaseHeader, 'index'>;
  readonly writtenAt: number;
  readonly relatives?: Relatives | undefined;
}

/** Compares two chains of one cluster. */
export function byIndex(a: Ordered, b: Ordered): number {
  return a.end.index - b.end.index || (a.name < b.name ? -1 : 1);
}

/** Whether the cluster `earlier` is related to `later`, and had stopped for good when `later` started. */
export function precedes(earlier: string, later: string, all: readonly Ordered[]): boolean {
  if (earlier === later || !areRelated(earlier, later)) return false;
  const last = all.findLast(({ cluster }) => cluster === earlier)!;
  const first = all.find(({ cluster }) => cluster === later)!;
  if (last.relatives?.[later] !== undefined) return false;
  const foundAt = first.relatives?.[earlier];
  if (typeof foundAt === 'number') return last.end.index <= foundAt;
  // Releases before 0.6 keep no record of their relatives.
  return last.writtenAt <= first.bases[0]!.takenAt;
}

/**
 * Sorts chains oldest first: those of a cluster by index, and a cluster after its recorded predecessors. `newest` names
 * the chain that most recently got a base.
 */
export function inOrder<C extends Ordered>(chains: readonly C[], newest?: string): C[] {
  const byCluster = new Map<string, C[]>();
  for (const chain of chains.toSorted(byIndex)) {
    if (!byCluster.has(chain.cluster)) byCluster.set(chain.cluster, []);
    byCluster.get(chain.cluster)!.push(chain);
  }
  const ordered: C[][] = [];
  function place(cluster: string): void {
    const own = byCluster.get(cluster);
    if (own === undefined) return;
    byCluster.delete(cluster);
    for (const [other, foundAt] of Object.entries(own[0]!.relatives ?? {}))
      if (foundAt !== null) place(other);
    ordered.push(withRollback(own, newest));
  }
  const lasts = Array.from(byCluster.values(), (own) => own.at(-1)!);
  for (const { cluster } of lasts.sort((a, b) => a.writtenAt - b.writtenAt)) place(cluster);
  return ordered.flat();
}

/** After a disk was rolled back, the newest chain has lower indexes. The pointer and the dates must both show that. */
function withRollback<C extends Ordered>(own: C[], newest: string | undefined): C[] {
  const pointed = own.find(({ name }) => name === newest);
  if (pointed === undefined) return own;
  const others = own.filter((chain) => chain !== pointed);
  const isLatest = others.every(
    ({ name, writtenAt }) => name < pointed.name && writtenAt < pointed.writtenAt,
  );
  return isLatest ? [...others, pointed] : own;
}
