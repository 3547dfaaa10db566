/**
 * How requests of operators (add, remove or promote a member, move leadership) reach the leader, and how soon they are
 * tried again. Deadlines are moments of a node's monotonic clock; what is not proposed by then never is.
 */
import type { Raft } from '../raft/contract.ts';
import { bestSuccessor } from '../raft/successor.ts';
import type { ReplicaId } from '../wire/entry.ts';
import { asQuorliteError, QuorliteError } from '../wire/error.ts';
import type { AdminRequest, Callback, ClusterStatus } from './contract.ts';
import type { NodeInside } from './inside.ts';
import type { MembershipManager } from './members/membership-manager.ts';

/** Pause before a request goes to the next leader. */
const RETRY_MS = 50;
/** What the work itself says when it takes too long is worth more than that time is up: it ends so much sooner. */
const LAST_WORD_MS = 400;
const LAST_WORD_PART = 4;
/** How often, and how long at most, a node looks whether what the leader did is known here, too. */
const LOOK_MS = 10;
const LOOKS = 100;

type Done = (error: QuorliteError | null) => void;

/** Carries out administrative requests, wherever the leader is. */
export class Admin {
  readonly #node: NodeInside & { readonly membership: MembershipManager };
  /** Called when the leader changes: transfers wait for it. */
  #onLeaderChange: ((leader: ReplicaId) => void)[] = [];
  /** Requests of this node that are not answered. */
  readonly #open = new Set<Done>();
  /** Transfers under way: each ends with an error. */
  readonly #transfers = new Set<Done>();
  #stopped: QuorliteError | null = null;

  constructor(node: NodeInside & { readonly membership: MembershipManager }) {
    this.#node = node;
  }

  get #raft(): Raft {
    return this.#node.replica.raft;
  }

  /** Runs something later; the returned function prevents it. */
  #after(ms: number, run: () => void): () => void {
    const { timers } = this.#node.options.platform;
    const timer = timers.after(ms, run);
    return () => timers.cancel(timer);
  }

  /** Runs a request wherever the leader is. Answers once, and by `deadline`. */
  run(request: AdminRequest, deadline: number, done: Callback<ClusterStatus>): void {
    const timeoutMs = Math.max(0, deadline - this.#node.now());
    let open = true;
    const finish: Done = (error) => {
      if (!open) return;
      open = false;
      this.#open.delete(finish);
      cancel();
      if (error) done(error, null);
      else done(null, this.#node.status());
    };
    const { term } = this.#raft;
    const inForce = (looks: number): void => {
      if (!open) return;
      if (looks === 0 || isInForce(request, this.#node.status(), term)) finish(null);
      else this.#after(LOOK_MS, () => inForce(looks - 1));
    };
    const cancel = this.#after(timeoutMs, () => {
      const what =
        'the membership change timed out; steps that the leader has already proposed may still take effect';
      finish(new QuorliteError('TIMEOUT', what, { outcome: 'unknown' }));
    });
    if (this.#stopped) {
      finish(this.#stopped);
      return;
    }
    this.#open.add(finish);
    const lastWordMs = Math.min(LAST_WORD_MS, timeoutMs / LAST_WORD_PART);
    this.#attempt(request, deadline - lastWordMs, (error) => {
      if (error) finish(error);
      else inForce(LOOKS);
    });
  }

  #attempt(request: AdminRequest, deadline: number, done: Done): void {
    // Whoever asked was answered when the node stopped.
    if (this.#stopped) return;
    const left = deadline - this.#node.now();
    const retry: Done = (error) => {
      if (!isPassing(error)) done(error);
      else if (deadline - this.#node.now() <= RETRY_MS) {
        done(error?.outcome === 'unknown' ? error : noLeader());
      } else {
        const next = error?.outcome === 'unknown' ? inDoubt(request, done) : done;
        this.#after(RETRY_MS, () => this.#attempt(request, deadline, next));
      }
    };
    if (left <= 0) {
      done(noLeader());
      return;
    }
    const { role, leader } = this.#raft;
    const peer = this.#node.peers.connected(leader);
    if (role === 'leader') this.lead(request, deadline, retry);
    else if (!peer?.heardAt) retry(new QuorliteError('NOT_LEADER', 'no leader is known'));
    else {
      // The leader's clock showed `theirSentAt` no later than this one showed `heardAt`.
      const until = peer.theirSentAt + (deadline - peer.heardAt);
      const forwarded = { op: 'admin', request, timeoutMs: left, until } as const;
      this.#node.requests.ask(leader, forwarded, left + LAST_WORD_MS, (error) => retry(error));
    }
  }

  /** Runs a request as the leader. */
  lead(request: AdminRequest, deadline: number, done: Done): void {
    const { membership, invitations } = this.#node;
    // A tick would come too late for whoever has little time to hear why.
    const cancel = this.#after(Math.max(0, deadline - this.#node.now()) + 1, () => {
      invitations.expire();
      membership.step();
    });
    const finish: Done = (error) => {
      cancel();
      done(error);
    };
    try {
      this.#lead(request, deadline, finish);
    } catch (error) {
      finish(asQuorliteError(error));
    }
  }

  #lead(request: AdminRequest, deadline: number, done: Done): void {
    const { membership } = this.#node;
    if (deadline <= this.#node.now()) {
      throw new QuorliteError(
        'TIMEOUT',
        'the request reached the leader after its deadline; nothing was changed',
      );
    }
    switch (request.op) {
      case 'addMember':
        this.#add(request, deadline, done);
        return;
      case 'removeMember':
        membership.remove(request.id, deadline, done);
        return;
      case 'promote':
        this.#promote(request.id, deadline, done);
        return;
      case 'transfer':
        this.#transfer(request.to, deadline, done);
    }
  }

  #add(request: AdminRequest & { op: 'addMember' }, deadline: number, done: Done): void {
    const { id, url, voter } = request;
    const refusal = this.#node.membership.refuseAddress(id, url);
    const self = this.#raft;
    if (
      refusal ||
      self.membership.members.some((one) => one.replica === self.id && one.node === id)
    ) {
      // The leader is a member already.
      done(refusal);
      return;
    }
    this.#invite(id, url, deadline, (error, replica) => {
      if (error || replica === null) done(error);
      else this.#node.membership.join({ replica, node: id, url }, voter, deadline, done);
    });
  }

  /** Dials a node that is not a member yet and calls back with its replica id. */
  #invite(id: number, url: string, deadline: number, invited: Callback<ReplicaId>): void {
    const known = this.#node.peers.byNode(id);
    if (known) invited(null, known.hello.replica);
    else this.#node.invitations.invite(id, url, deadline - this.#node.now(), invited);
  }

  #promote(node: number, deadline: number, done: Done): void {
    const member = this.#member(node);
    this.#node.membership.promote(member, deadline, done);
  }

  #member(node: number): { replica: ReplicaId; node: number; url: string } {
    const member = this.#raft.membership.members.find((one) => one.node === node);
    if (!member)
      throw new QuorliteError('NOT_FOUND', `node ${node} is not a member of the cluster`);
    return member;
  }

  #transfer(to: number | undefined, deadline: number, done: Done): void {
    const raft = this.#raft;
    if (to === undefined && raft.membership.voters.length === 1) {
      throw new QuorliteError('BAD_REQUEST', 'cannot transfer leadership: there is no other voter');
    }
    const target = to === undefined ? bestSuccessor(raft) : this.#member(to).replica;
    if (target === raft.id) {
      done(null);
      return;
    }
    const leftMs = deadline - this.#node.now();
    const refused = target === null ? 'not-caught-up' : raft.transferLeadership(target);
    this.#node.replica.wake();
    if (refused === 'not-caught-up' && leftMs > 2 * RETRY_MS) {
      // It may only not have been heard of since a moment ago.
      this.#after(RETRY_MS, () => {
        if (this.#stopped) done(this.#stopped);
        else if (this.#raft.role === 'leader') this.lead({ op: 'transfer', to }, deadline, done);
        else done(new QuorliteError('NOT_LEADER', 'this node is not the leader'));
      });
      return;
    }
    if (refused === 'invalid') {
      done(new QuorliteError('BAD_REQUEST', `node ${to} is not a voter: promote it first`));
      return;
    }
    if (refused !== null) {
      done(new QuorliteError('MEMBERSHIP_BUSY', `cannot transfer leadership now: ${refused}`));
      return;
    }
    const finish: Done = (error) => {
      if (!this.#transfers.delete(finish)) return;
      cancel();
      done(error);
    };
    this.#transfers.add(finish);
    this.#onLeaderChange.push((leader) => {
      finish(
        leader === target
          ? null
          : new QuorliteError('LEADER_CHANGED', 'a node other than the target became leader'),
      );
    });
    const cancel = this.#after(leftMs, () => finish(this.#lateTransfer(target!)));
  }

  /** Withdraws a transfer whose time is over, where that is still possible and nobody else waits for it. */
  #lateTransfer(target: ReplicaId): QuorliteError {
    const isWithdrawn =
      this.#transfers.size === 1 &&
      this.#node.replica.withRaft((raft) => raft.withdrawTransfer(target));
    return isWithdrawn
      ? new QuorliteError('TIMEOUT', 'the target did not catch up in time; the leader is unchanged')
      : new QuorliteError('TIMEOUT', 'the leadership transfer timed out', { outcome: 'unknown' });
  }

  /** Answers everything: the node stops. */
  stop(error: QuorliteError): void {
    this.#stopped = error;
    this.#onLeaderChange = [];
    for (const finish of [...this.#transfers]) finish(error);
    for (const finish of [...this.#open]) finish(error);
  }

  /** A leader is known (again). */
  leaderKnown(leader: ReplicaId): void {
    const waiting = this.#onLeaderChange;
    this.#onLeaderChange = [];
    for (const run of waiting) run(leader);
  }
}

/**
 * Whether a node sees what it was asked for: the leader knows first, and an answer that shows the cluster as it was would
 * look like a failure. `term` is that of the moment when it was asked.
 */
function isInForce(request: AdminRequest, status: ClusterStatus, term: number): boolean {
  if (request.op === 'transfer') {
    const { leader } = status;
    return leader !== null && (leader === request.to || status.term > term);
  }
  const member = status.members.find(({ id }) => id === request.id);
  if (request.op === 'removeMember') return member === undefined || status.node === request.id;
  const wantsVote = request.op === 'promote' || request.voter;
  return member !== undefined && (member.voter || !wantsVote);
}

function noLeader(): QuorliteError {
  return new QuorliteError('NO_QUORUM', 'timed out waiting for a leader');
}

/** Whether the next leader may do it. */
function isPassing(error: QuorliteError | null): boolean {
  return error?.code === 'NOT_LEADER' || error?.code === 'LEADER_CHANGED';
}

/**
 * Answers for the attempts after one in doubt: it may have removed the member that the next one does not find, and
 * whatever comes of the next one, nobody knows that nothing was done.
 */
function inDoubt(request: AdminRequest, done: Done): Done {
  return (error) => {
    if (request.op === 'removeMember' && error?.code === 'NOT_FOUND') done(null);
    else if (error?.outcome !== 'not-applied') done(error);
    else {
      const { code, message, cause } = error;
      done(new QuorliteError(code, message, { outcome: 'unknown', cause }));
    }
  };
}
