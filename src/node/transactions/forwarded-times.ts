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
/** How much faster a borrower's monotonic clock may run than the leader's. */
const MAX_CLOCK_RATE = 1.1;

export interface Arrival {
  readonly step: Step;
  readonly database: ActiveDatabase;
  /** The loan under which it ran, if that still has the lock. */
  readonly loan: BareLock | undefined;
  /** `database.sqlOrder` knows the writes after this index. */
  readonly floor: LogIndex;
}

/** If it keeps its times, no later write gets an earlier one. Otherwise its statements must run at the time of their entry. */
export function keepTimes(host: Host, arrival: Arrival): boolean {
  const { replica } = host;
  const { step, loan } = arrival;
  const { until } = step.ran!;
  // The times of a loan come from a leader's clock, so they are only as old as the commit.
  const isRecent = step.ticket !== 0 || replica.proposals.wall() - until <= EQUAL_CLOCKS_MS;
  const isKept =
    isRecent &&
    !isOvertaken(replica, arrival) &&
    replica.proposals.wall(until, lentMs(host, arrival)) >= until;
  if (loan) loan.newestWall = isKept ? until : Infinity;
  return isKept;
}

/** How far a borrower may have counted beyond the date, which stands still while it is ahead of the voters' clocks. */
function lentMs(host: Host, { step, loan }: Arrival): number {
  if (loan) return Math.ceil((host.now() - loan.begunAt) * MAX_CLOCK_RATE);
  return step.ticket === 0 ? 0 : EQUAL_CLOCKS_MS;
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
