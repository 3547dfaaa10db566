/** The sessions that count against one limit of this node: that of a token, or the share of a database. */
import type { NodeService } from '../../node/contract.ts';
import { operationBytes } from '../../node/writes/encode-command.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { Op, writeOperation } from '../../wire/operation.ts';

const EVICTION_TIMEOUT_MS = 10_000;

/** The groups of a session share this object. */
export interface CountedSession {
  readonly id: number;
  /** Its writes and open operations that are in flight on this node. */
  pending: number;
  /** This node has proposed its eviction, so it no longer counts. */
  isLeaving: boolean;
}

export class SessionGroup {
  readonly members: Map<number, CountedSession> = new Map();

  /** Forgets the sessions that have ended, and returns those that count. */
  sweep(main: StateMachine): CountedSession[] {
    const counted: CountedSession[] = [];
    for (const session of this.members.values()) {
      if (session.pending === 0 && !main.hasSession(session.id)) this.members.delete(session.id);
      else if (!session.isLeaving) counted.push(session);
    }
    return counted;
  }

  /** Evicts the longest-idle sessions until another one fits into `max`. Returns false if too many are in use. */
  makeRoom(max: number, service: NodeService): boolean {
    if (this.members.size < max) return true;
    const main = service.inside!.replica.stateMachine.main;
    const counted = this.sweep(main);
    for (let count = counted.length; count >= max; count--) {
      const victim = chooseVictim(counted, service);
      if (!victim) return false;
      evict(victim, service);
    }
    return true;
  }
}

function chooseVictim(
  counted: readonly CountedSession[],
  service: NodeService,
): CountedSession | undefined {
  const main = service.inside!.replica.stateMachine.main;
  const settled = longestIdle(counted, main, (id) => main.sessions.isEvictable(id));
  if (settled || service.hasLongWrite?.()) return settled;
  // No long write is running, so the unresolved writes were abandoned.
  return longestIdle(counted, main, () => true);
}

function longestIdle(
  counted: readonly CountedSession[],
  { sessions }: StateMachine,
  accepts: (id: number) => boolean,
): CountedSession | undefined {
  let found: CountedSession | undefined;
  let oldest = Infinity;
  for (const session of counted) {
    const used = sessions.lastUsed(session.id);
    if (used >= oldest || session.pending > 0 || session.isLeaving) continue;
    if (!accepts(session.id)) continue;
    found = session;
    oldest = used;
  }
  return found;
}

/** If it fails, the session counts again, and the next `makeRoom` evicts one more. */
function evict(session: CountedSession, service: NodeService): void {
  const operation = operationBytes((out) =>
    writeOperation(out, { op: 'evictSession', session: session.id }),
  );
  session.isLeaving = true;
  service.write({ code: Op.evictSession, operation, timeoutMs: EVICTION_TIMEOUT_MS }, () => {
    session.isLeaving = false;
  });
}
