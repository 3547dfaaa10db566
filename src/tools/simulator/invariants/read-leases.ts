/** The invariant of read leases, checked after every event: a valid lease covers every committed entry. */

import type { ReadLeases } from '../../../node/read-leases/read-leases.ts';
import type { Raft } from '../../../raft/contract.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { Violation } from '../contract.ts';

/** A node of release 0.7 has no `leases.own`. */
interface Holder {
  readonly raft: Raft;
  readonly leases: Partial<ReadLeases>;
}

/** Checks rules Q1 to Q8 without waiting for a client to read at the right moment. It includes paused nodes. */
export function watchReadLeases(cluster: Cluster): void {
  let committed: LogIndex = 0;
  const holding = new WeakSet<Holder>();
  cluster.run.always(() => {
    for (const { node } of cluster.machines)
      committed = Math.max(committed, node?.inside.replica.raft.commit ?? 0);
    for (const { id, node } of cluster.machines) {
      const holder: Holder | undefined = node?.inside.replica;
      const index = holder?.leases.own?.readIndex(holder.raft) ?? null;
      if (holder === undefined || index === null) continue;
      if (!holding.has(holder)) cluster.run.count('cluster holders of read leases');
      holding.add(holder);
      if (index < committed)
        throw new Violation(
          `node ${id} would serve a leased read at index ${index}, but ${committed} is committed${cluster.describe()}`,
        );
    }
  });
}
