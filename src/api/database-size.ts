/** The size of a database after a write, for D1's `meta.size_after`. */
import type { MemberState } from '../node/contract.ts';
import { sizeOf } from '../node/space/page-usage.ts';
import { type DatabaseId, MAIN_ID } from '../wire/databases.ts';

/** Undefined on an observer, and on a follower that responds before it has applied the entry `index`. */
export function bytesAfterEntry(
  node: MemberState | undefined,
  index: number,
  database: DatabaseId = MAIN_ID,
): number | undefined {
  const cluster = node?.replica.stateMachine;
  const machine = cluster && cluster.applied.index >= index && cluster.databases.get(database);
  return machine ? sizeOf(machine) : undefined;
}
