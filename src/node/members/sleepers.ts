/**
 * When a learner that sleeps is woken. An edge platform bills a node while it is in memory, so one that nobody asks
 * anything ends its connections, and whoever comes next starts it. What is committed meanwhile is gathered: the leader
 * wakes it once in the while that it named in its hello, and only when there is something new (decision 0017), or at
 * once when it shall vote. Nobody else dials it. One that is woken dials everybody itself.
 */
import type { Hello } from '../../transport/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { NodeInside } from '../inside.ts';

type SleepersNode = NodeInside & { readonly membership: { awaits(replica: ReplicaId): boolean } };

/** What is known of one that sleeps. */
interface Sleeper {
  readonly hello: Hello;
  /** When it may be woken. */
  readonly wakeAt: number;
  waking: boolean;
}

/** Who sleeps, and until when. */
export class Sleepers {
  readonly #node: SleepersNode;
  readonly #asleep = new Map<ReplicaId, Sleeper>();

  constructor(node: SleepersNode) {
    this.#node = node;
  }

  /** A peer is connected; true when it slept. */
  up({ replica }: Hello): boolean {
    return this.#asleep.delete(replica);
  }

  /** A peer said goodbye; true when it sleeps now. */
  down(hello: Hello): boolean {
    const { replica, wakeMs = 0 } = hello;
    if (wakeMs === 0 || !this.#isLearner(replica)) return false;
    this.#asleep.set(replica, { hello, wakeAt: this.#node.now() + wakeMs, waking: false });
    return true;
  }

  /** True when somebody is to be woken since this was asked last. */
  look(): boolean {
    let changed = false;
    for (const [replica, sleeper] of this.#asleep) {
      const wakes = this.#node.now() >= sleeper.wakeAt && this.#hasNewsFor(replica);
      const awake = wakes || !this.#isLearner(replica) || this.#node.membership.awaits(replica);
      changed ||= awake !== sleeper.waking;
      sleeper.waking = awake;
    }
    return changed;
  }

  #isLearner(replica: ReplicaId): boolean {
    return this.#node.replica.raft.membership.learners.includes(replica);
  }

  /** Only a leader knows what others lack. One that has found out nothing yet about a replica assumes the worst. */
  #hasNewsFor(replica: ReplicaId): boolean {
    const { raft } = this.#node.replica;
    if (raft.role !== 'leader') return false;
    const progress = raft.progress().find((one) => one.replica === replica);
    return progress !== undefined && progress.match < raft.lastIndex;
  }

  /** Whether a replica sleeps, as far as is known here. */
  has(replica: ReplicaId): boolean {
    return this.#asleep.get(replica)?.waking === false;
  }

  /** What one that sleeps said last. */
  helloOf(replica: ReplicaId): Hello | undefined {
    return this.#asleep.get(replica)?.hello;
  }

  /** Numbers of the nodes that are left alone. */
  numbers(): number[] {
    return [...this.#asleep.values()]
      .filter(({ waking }) => !waking)
      .map(({ hello }) => hello.node);
  }
}
