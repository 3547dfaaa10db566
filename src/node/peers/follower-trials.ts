/**
 * Lets followers run a long write while the leader tries it, so that they can adopt their own result when it is committed
 * (decision 0045). It only saves time: a follower without a matching trial runs the long command.
 */
import { Lane } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import * as Since from '../../wire/since.ts';
import type { Node } from '../node.ts';
import { type SharedTrial, trialFrame } from './frames.ts';

/** The log carries a write twice already. A third copy of a larger one would cost more than it saves. */
const MAX_BODY_BYTES = 1024 * 1024;
/** A follower that lags remembers this many trials. */
const MAX_FOLLOWED = 8;

interface Followed {
  readonly leader: ReplicaId;
  readonly database: SharedTrial['database'];
  readonly after: SharedTrial['after'];
  /** Withdraws the wait for its log index, or discards the trial. */
  stop(): void;
  isRunning: boolean;
}

export class FollowerTrials {
  readonly #node: Node;
  /** Oldest first. */
  readonly #followed = new Set<Followed>();

  constructor(node: Node) {
    this.#node = node;
  }

  /** Whether this follower has a trial that is writing pages. */
  get isRunning(): boolean {
    return [...this.#followed].some(({ isRunning }) => isRunning);
  }

  /** Sends the leader's trial to its followers. */
  share(trial: SharedTrial): void {
    const { replica, options, self } = this.#node;
    if (replica.stateMachine.level < Since.followerTrials) return;
    if ((trial.request?.body.length ?? 0) > MAX_BODY_BYTES) return;
    const frame = trialFrame(trial);
    for (const { replica: id } of replica.raft.membership.members) {
      if (id !== self) options.transport.send(id, Lane.bulk, [frame]);
    }
  }

  /** Starts the leader's trial when this node has applied the entries that precede it, or discards it. */
  follow(leader: ReplicaId, { database, after, request }: SharedTrial): void {
    const { replica } = this.#node;
    if (leader !== replica.raft.leader) return;
    if (request === null) {
      this.#discardEach((one) => one.database === database && one.after === after);
      return;
    }
    const [oldest] = this.#followed;
    if (this.#followed.size === MAX_FOLLOWED) this.#discardEach((one) => one === oldest);
    const followed: Followed = { leader, database, after, stop() {}, isRunning: false };
    this.#followed.add(followed);
    const start = (): void =>
      replica.stateMachine.betweenEntries((isOpen) => {
        if (isOpen && this.#followed.has(followed)) this.#run(followed, request);
      });
    if (replica.applyWaiters.applied >= after) start();
    else followed.stop = replica.applyWaiters.wait(after, start);
  }

  #run(followed: Followed, request: NonNullable<SharedTrial['request']>): void {
    const { replica, disk } = this.#node;
    const machine = replica.stateMachine.databases.get(followed.database);
    // Without a thread, a trial would block this node for a write that may never be committed.
    if (!machine?.hasThread || disk.isFull) return;
    followed.isRunning = true;
    followed.stop = machine.trial({ ...request, after: followed.after, progress() {} }, () => {
      followed.isRunning = false;
    });
  }

  /** Discards the trials that came from `leader`, or all. */
  discard(leader?: ReplicaId): void {
    this.#discardEach((one) => leader === undefined || one.leader === leader);
  }

  #discardEach(isMeant: (followed: Followed) => boolean): void {
    for (const followed of [...this.#followed].filter(isMeant)) {
      this.#followed.delete(followed);
      followed.stop();
    }
  }
}
