/**
 * What holds behind every event of a run: one leader in a term, one state at an index, terms and indexes that never go back,
 * and queues within their limits.
 */
import type { NodeInside } from '../../node/inside.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Machine } from '../cluster/machine.ts';
import { Violation } from '../contract.ts';

/** The state behind an entry, as the first replica had it that got there. */
interface Applied {
  readonly by: string;
  readonly term: Term;
  readonly hash: string;
  /** The replicated clocks. */
  readonly wall: number;
  readonly elapsed: number;
  /** The last change of the schema, which counts for every guard. The hash leaves it out. */
  readonly schemaAt: LogIndex;
}

/** How far one life of a node was when it was looked at last. */
interface Life {
  readonly machine: Machine;
  readonly inside: NodeInside;
  term: Term;
  commit: LogIndex;
  applied: LogIndex;
  installing: boolean;
}

/** See the file's comment. */
export class Invariants {
  readonly #cluster: Cluster;
  readonly #lives = new Map<Machine, Life>();
  readonly #leaders = new Map<Term, Life>();
  readonly #states = new Map<LogIndex, Applied>();
  /** The highest index that anybody has applied, and the term of who did. */
  #top = { index: 0, term: 0 };

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    cluster.onOpened((machine, { inside }) => {
      const life = { machine, inside, term: 0, commit: 0, applied: 0, installing: false };
      this.#lives.set(machine, life);
      // Many entries may be applied within one event. What is thrown here would pass for a failure of the node.
      inside.watchers.watch(() => this.#look(life));
      cluster.run.count('cluster starts');
    });
    cluster.run.always(() => {
      for (const life of this.#lives.values()) this.#look(life);
    });
  }

  /** The hash of the state behind entry `index`; undefined when nobody has applied it. */
  hashAt(index: LogIndex): string | undefined {
    return this.#states.get(index)?.hash;
  }

  #look(life: Life): void {
    if (life.machine.node?.inside !== life.inside || life.inside.replica.stopped) return;
    const broken = this.#progress(life) ?? this.#leadership(life) ?? overflow(life.inside);
    if (broken === null) return;
    const cluster = this.#cluster;
    cluster.run.fail(new Violation(`node ${life.machine.id} ${broken}${cluster.describe()}`));
  }

  #progress(life: Life): string | null {
    const { raft, stateMachine, installing, applying } = life.inside.replica;
    const { term, commit, lastIndex } = raft;
    const { index } = stateMachine.applied;
    if (term < life.term) return `regresses from term ${life.term} to ${term}`;
    if (commit < life.commit) return `regresses from commit index ${life.commit} to ${commit}`;
    if (index < life.applied) return `regresses from applied index ${life.applied} to ${index}`;
    if (index > commit || commit > lastIndex)
      return `has applied ${index}, committed ${commit} and logged ${lastIndex}`;
    if (installing && !life.installing) this.#cluster.run.count('cluster snapshots received');
    life.term = term;
    life.commit = commit;
    life.installing = installing;
    if (index === life.applied || applying) return null;
    life.applied = index;
    return this.#sameState(life);
  }

  #sameState({ machine, inside }: Life): string | null {
    const { stateMachine, raft } = inside.replica;
    const { applied, wall, elapsed } = stateMachine;
    const { index, term } = applied;
    const [hash, schemaAt] = [stateMachine.databaseHash(), stateMachine.tableChangedAt('')];
    const own = { by: machine.name, term, hash, wall, elapsed, schemaAt };
    const first = this.#states.get(index);
    if (first === undefined) {
      this.#states.set(index, own);
      if (index > this.#top.index) this.#top = { index, term: raft.term };
      this.#cluster.run.count('cluster entries');
      const before = this.#states.get(index - 1)?.elapsed ?? 0;
      return elapsed < before ? `sets the log's clock back from ${before} to ${elapsed}` : null;
    }
    const isSame =
      own.hash === first.hash &&
      term === first.term &&
      wall === first.wall &&
      elapsed === first.elapsed &&
      schemaAt === first.schemaAt;
    return isSame
      ? null
      : `has ${JSON.stringify(own)} at index ${index}, not ${JSON.stringify(first)}`;
  }

  #leadership(life: Life): string | null {
    const { raft } = life.inside.replica;
    if (raft.role !== 'leader') return null;
    const { term } = raft;
    const elected = this.#leaders.get(term);
    if (elected === life) return null;
    if (elected !== undefined) return `leads in term ${term}, as ${elected.machine.name} did`;
    this.#leaders.set(term, life);
    this.#cluster.run.count('cluster leaders');
    const { index } = this.#top;
    if (term <= this.#top.term || index < raft.firstIndex) return null;
    const hasAll = raft.termAt(index) === this.#states.get(index)!.term;
    return hasAll ? null : `leads in term ${term} without entry ${index}, which was applied`;
  }
}

/** Steps of transactions have as much room again as writes; reads wait in two queues. */
function overflow({
  replica: { proposals, reads },
  options: { limits },
}: NodeInside): string | null {
  if (proposals.pending > 2 * limits.maxPendingWrites)
    return `keeps ${proposals.pending} writes waiting, with maxPendingWrites ${limits.maxPendingWrites}`;
  if (reads.pending > 2 * limits.maxPendingReads)
    return `keeps ${reads.pending} reads waiting, with maxPendingReads ${limits.maxPendingReads}`;
  return null;
}
