/**
 * Administrative requests: add, remove, promote or demote a member, transfer leadership, and switch engines. Any
 * node accepts them, forwards them to the leader, and retries after a leader change. Deadlines are
 * monotonic times, and nothing is proposed after its deadline.
 */
import type { Raft } from '../raft/contract.ts';
import { bestSuccessor } from '../raft/successor.ts';
import { selectsEngine } from '../state-machine/database/engines.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../util/error.ts';
import type { ReplicaId } from '../wire/entry.ts';
import type { AdminRequest, Callback, ClusterStatus, MemberRequest } from './contract.ts';
import { keepsMajority, majorityRefusal, type PlannedChange } from './members/majority.ts';
import { UNCONFIRMED, type Waiter } from './members/membership-manager.ts';
import type { Node } from './node.ts';
import { transferAfterTransactions } from './transactions/grace.ts';

/** Delay before a request is retried. */
const RETRY_MS = 50;
/**
 * The work's deadline is this much earlier than the request's (at most a quarter), so that its more
 * specific error wins over a plain timeout.
 */
const MARGIN_MS = 400;
const MARGIN_DIVISOR = 4;
/** Interval and maximum number of checks for the leader's change to become visible on this node. */
const POLL_MS = 10;
const MAX_POLLS = 100;

type Done = (error: QuorliteError | null) => void;

export class Admin {
  readonly #node: Node;
  /** Leadership transfers that wait for the next leader. */
  #onLeaderChange: ((leader: ReplicaId) => void)[] = [];
  /** Pending requests of this node. */
  readonly #open = new Set<Done>();
  /** Pending leadership transfers. */
  readonly #transfers = new Set<Done>();
  #stopped: QuorliteError | null = null;

  constructor(node: Node) {
    this.#node = node;
  }

  get #raft(): Raft {
    return this.#node.replica.raft;
  }

  /** Starts a timer, and returns a cancel function. */
  #after(ms: number, run: () => void): () => void {
    const { timers } = this.#node.options.platform;
    const timer = timers.after(ms, run);
    return () => timers.cancel(timer);
  }

  /** Runs a request on the current leader. Calls `done` once, by `deadline`. */
  run(request: AdminRequest, deadline: number, done: Callback<ClusterStatus>): void {
    const timeoutMs = Math.max(0, deadline - this.#node.now());
    let open = true;
    const finish: Done = (error) => {
      if (!open) return;
      open = false;
      this.#open.delete(finish);
      cancel();
      if (!error) done(null, this.#node.status());
      else done(isDryRun(request) ? amendError(error, { outcome: 'not-applied' }) : error, null);
    };
    const { term } = this.#raft;
    const inForce = (polls: number): void => {
      if (!open) return;
      if (polls === 0 || isInForce(request, this.#node.status(), term)) finish(null);
      else this.#after(POLL_MS, () => inForce(polls - 1));
    };
    const cancel = this.#after(timeoutMs, () => {
      // A timer may fire early, so the leader's more specific error may still be due.
      if (this.#raft.role === 'leader') this.#node.membership.step();
      const what =
        'the change timed out; steps that the leader has already proposed may still take effect';
      finish(new QuorliteError('TIMEOUT', what, { outcome: 'unknown' }));
    });
    if (this.#stopped) {
      finish(this.#stopped);
      return;
    }
    this.#open.add(finish);
    const marginMs = Math.min(MARGIN_MS, timeoutMs / MARGIN_DIVISOR);
    this.#attempt(request, deadline - marginMs, (error) => {
      if (error || isDryRun(request)) finish(error);
      else inForce(MAX_POLLS);
    });
  }

  #attempt(request: AdminRequest, deadline: number, done: Done): void {
    // `stop` has already failed the request.
    if (this.#stopped) return;
    const left = deadline - this.#node.now();
    const retry: Done = (error) => {
      if (!isLeaderChange(error)) done(error);
      else if (deadline - this.#node.now() <= RETRY_MS) {
        done(error?.outcome === 'unknown' ? error : noLeader());
      } else {
        const isInDoubt = error?.outcome === 'unknown' && !isDryRun(request);
        const next = isInDoubt ? inDoubt(request, done) : done;
        this.#after(RETRY_MS, () => this.#attempt(request, deadline, next));
      }
    };
    if (left <= 0) {
      done(noLeader());
      return;
    }
    const { role, leader } = this.#raft;
    if (role === 'leader') this.lead(request, deadline, retry);
    else this.#forward(leader, request, deadline, retry);
  }

  #forward(leader: ReplicaId, request: AdminRequest, deadline: number, done: Done): void {
    const peer = this.#node.peers.connected(leader);
    if (!peer?.heardAt) {
      done(new QuorliteError('NOT_LEADER', 'no leader is known'));
      return;
    }
    const timeoutMs = deadline - this.#node.now();
    // Convert the deadline to the leader's clock, which showed `theirSentAt` no later than ours
    // showed `heardAt`.
    const until = peer.theirSentAt + (deadline - peer.heardAt);
    const forwarded = { op: 'admin', request, timeoutMs, until } as const;
    this.#node.requests.ask(leader, forwarded, timeoutMs + MARGIN_MS, (error) => done(error));
  }

  /** Reports whether a change would be accepted, without making it or dialling a new node. */
  #check(request: MemberRequest, deadline: number, done: Done): void {
    const node = this.#node;
    const since = node.now();
    const { leader } = this.#raft;
    const verdict = (planned: PlannedChange): QuorliteError | null | undefined => {
      if (request.force || keepsMajority(node, planned, since)) return null;
      const refusal = majorityRefusal(node, planned, since);
      if (refusal || node.now() + RETRY_MS < deadline) return refusal;
      return new QuorliteError('TIMEOUT', `${UNCONFIRMED}; nothing was changed`);
    };
    const poll = (): void => {
      let error: QuorliteError | null | undefined = this.#stopped;
      try {
        if (this.#raft.leader !== leader)
          error ??= new QuorliteError('NOT_LEADER', 'the leader changed');
        error ??= verdict(node.membership.plan(request));
      } catch (thrown) {
        error = asQuorliteError(thrown);
      }
      if (error === undefined) this.#after(RETRY_MS, poll);
      else done(error);
    };
    poll();
  }

  /** Runs a request as the leader. */
  lead(request: AdminRequest, deadline: number, done: Done): void {
    const { membership, invitations } = this.#node;
    // Check right at the deadline. The next tick could be too late to report the specific error.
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
    if (request.op === 'transfer') {
      this.#transfer(request.to, deadline, done);
      return;
    }
    if (request.op === 'switchEngine') {
      this.#node.engines.request(request.engine, request.dryRun === true, deadline, done);
      return;
    }
    const waiter = { deadline, checkedSince: request.force ? undefined : this.#node.now(), done };
    if (request.dryRun) this.#check(request, deadline, done);
    else if (request.op === 'addMember') this.#add(request, waiter);
    else if (request.op === 'promote') {
      membership.join(membership.member(request.id), { ...waiter, voter: true, isPromotion: true });
    } else if (request.op === 'removeMember' || request.op === 'demote') {
      membership.leave(request, waiter);
    } else throw new QuorliteError('NOT_SUPPORTED', 'the leader does not support this request');
  }

  #add({ id, url, voter }: MemberRequest & { op: 'addMember' }, waiter: Waiter): void {
    const { deadline, done } = waiter;
    const refusal = this.#node.membership.refuseAddress(id, url);
    const self = this.#raft;
    if (
      refusal ||
      self.membership.members.some((one) => one.replica === self.id && one.node === id)
    ) {
      // Either refused, or a no-op because the node to add is the leader.
      done(refusal);
      return;
    }
    this.#invite(id, url, deadline, (error, replica) => {
      if (error || replica === null) done(error);
      else this.#node.membership.join({ replica, node: id, url }, { ...waiter, voter });
    });
  }

  /** Dials a node that is not a member yet and calls back with its replica id. */
  #invite(id: number, url: string, deadline: number, invited: Callback<ReplicaId>): void {
    const known = this.#node.peers.byNode(id);
    if (known) invited(null, known.hello.replica);
    else this.#node.invitations.invite(id, url, deadline - this.#node.now(), invited);
  }

  #transfer(to: number | undefined, deadline: number, done: Done): void {
    const raft = this.#raft;
    if (to === undefined && raft.membership.voters.length === 1) {
      throw badRequest('cannot transfer leadership: there is no other voter');
    }
    const target =
      to === undefined ? bestSuccessor(raft) : this.#node.membership.member(to).replica;
    if (target === raft.id) {
      done(null);
      return;
    }
    const leftMs = deadline - this.#node.now();
    const refused =
      target === null ? 'not-caught-up' : transferAfterTransactions(this.#node.replica, target);
    const isTemporary = refused === 'not-caught-up' || refused === 'open-transactions';
    if (isTemporary && leftMs > 2 * RETRY_MS) {
      // The target may just not have responded recently, and open transactions get some time.
      this.#after(RETRY_MS, () => {
        if (this.#stopped) done(this.#stopped);
        else if (this.#raft.role === 'leader') this.lead({ op: 'transfer', to }, deadline, done);
        else done(new QuorliteError('NOT_LEADER', 'this node is not the leader'));
      });
      return;
    }
    if (refused === 'invalid') {
      done(badRequest(`node ${to} is not a voter: promote it first`));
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
    const cancel = this.#after(leftMs, () => finish(this.#transferTimedOut(target!)));
  }

  /**
   * Cancels a transfer that timed out, if that is still possible and no other request waits for it.
   */
  #transferTimedOut(target: ReplicaId): QuorliteError {
    const isWithdrawn =
      this.#transfers.size === 1 &&
      this.#node.replica.withRaft((raft) => raft.withdrawTransfer(target));
    return isWithdrawn
      ? new QuorliteError('TIMEOUT', 'the target did not catch up in time; the leader is unchanged')
      : new QuorliteError('TIMEOUT', 'the leadership transfer timed out', { outcome: 'unknown' });
  }

  /** Fails all pending and future requests. */
  stop(error: QuorliteError): void {
    this.#stopped = error;
    this.#onLeaderChange = [];
    for (const finish of [...this.#transfers]) finish(error);
    for (const finish of [...this.#open]) finish(error);
  }

  leaderKnown(leader: ReplicaId): void {
    const waiting = this.#onLeaderChange;
    this.#onLeaderChange = [];
    for (const run of waiting) run(leader);
  }
}

/**
 * Whether the requested change is visible in this node's status. The leader knows first, and a
 * response with the old status would look like a failure. `term` is the term when the request
 * arrived.
 */
function isInForce(request: AdminRequest, status: ClusterStatus, term: number): boolean {
  if (request.op === 'transfer') {
    const { leader } = status;
    return leader !== null && (leader === request.to || status.term > term);
  }
  if (request.op === 'switchEngine') return selectsEngine(request.engine, status.engines!.current);
  const member = status.members.find(({ id }) => id === request.id);
  if (request.op === 'removeMember') return member === undefined || status.node === request.id;
  if (request.op === 'demote') return member?.voter !== true;
  const wantsVote = request.op === 'promote' || request.voter;
  return member !== undefined && (member.voter || !wantsVote);
}

function isDryRun(request: AdminRequest): boolean {
  return request.op !== 'transfer' && request.dryRun === true;
}

function noLeader(): QuorliteError {
  return new QuorliteError('NO_QUORUM', 'timed out waiting for a leader');
}

/** Whether the request may succeed on the next leader. */
function isLeaderChange(error: QuorliteError | null): boolean {
  return error?.code === 'NOT_LEADER' || error?.code === 'LEADER_CHANGED';
}

/**
 * Wraps `done` for the retries after an attempt with an unknown outcome. That attempt may have
 * removed the member that a retry does not find, and no later failure can claim `not-applied`.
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
