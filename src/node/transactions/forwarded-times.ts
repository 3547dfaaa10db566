/**
 * The leader's rules for a transcript that another node has made (`borrower.ts`). Every replica validates its results, so
 * the leader decides only whether its statements may keep their times. Those must not decrease in commit order.
 */

import { EntryKind, type LogIndex } from '../../wire/entry.ts';
import { FLAG_LONG, type Step } from '../../wire/transaction-steps.ts';
import type { ActiveDatabase, BareLock } from './holder.ts';
import type { Host } from './host.ts';
import { EQUAL_CLOCKS_MS } from './loan.ts';

/** The most entries of earlier leaders that are searched for a write. */
const SEARCHED_ENTRIES = 16;

export interface Arrival {
  readonly step: Step;
  readonly database: ActiveDatabase;
  /** The loan under which it ran, if that still has the lock. */
  readonly loan: BareLock | undefined;
  /** `database.sqlOrder` knows the writes after this index. */
  readonly floor: LogIndex;
}

/** If it keeps its times, no later write gets an earlier one. Otherwise its statements must run at the time of their entry. */
export function keepTimes(replica: Host['replica'], arrival: Arrival): boolean {
  const { step, loan } = arrival;
  const { until } = step.ran!;
  const aheadMs = until - replica.proposals.wall();
  // The times of a loan come from a leader's clock, so they are only as old as the commit.
  const isClockRight =
    aheadMs <= EQUAL_CLOCKS_MS && (step.ticket !== 0 || -aheadMs <= EQUAL_CLOCKS_MS);
  const isKept = isClockRight && !isOvertaken(replica, arrival);
  if (isKept) replica.proposals.wall(until);
  if (loan) loan.newestWall = isKept ? until : Infinity;
  return isKept;
}

function isOvertaken({ raft }: Host['replica'], { step, database, loan, floor }: Arrival): boolean {
  const { lock, sqlOrder } = database;
  const { index, from } = step.ran!;
  if (loan) {
    // The commits of a loan may arrive out of order.
    const followsLongWrite = (step.flags & FLAG_LONG) !== 0 && lock.isReserved;
    return from < loan.newestWall || followsLongWrite;
  }
  if (lock.isHeld || sqlOrder.hasWriteAfter(index)) return true;
  if (index >= floor) return false;
  if (floor - index > SEARCHED_ENTRIES || index + 1 < raft.firstIndex) return true;
  return raft.entries(index + 1, floor, Infinity).some(({ kind }) => kind === EntryKind.commands);
}
