/**
 * Invariants checked after every event: one leader per term, one state per index, monotonic terms
 * and indexes, and bounded queues.
 */

import type { Node } from '../../../node/node.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import { stagedCommit } from '../../../state-machine/pages/staged.ts';
import type { LogIndex, Term } from '../../../wire/entry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { type Machine, thisRelease } from '../cluster/machine.ts';
import { Violation } from '../contract.ts';
import { clockJump } from '../faults/clocks.ts';
import { WALL_MS } from '../virtual/world.ts';
import { databasesById } from './replicas.ts';

/** A state hash begins with the hash of its pages. */
const PAGE_HASH_DIGITS = 16;

export interface DatabaseHashes {
  readonly [name: string]: string;
}

/** The state after an entry, on the first replica that applied it. */
interface Applied {
  readonly by: string;
  readonly term: Term;
  /** The hash of the whole state, which is updated incrementally, and that of each database. */
  readonly hash: string;
  readonly databases: DatabaseHashes;
  /** The hash of each database's pages, without those that a page commit has staged. */
  readonly pages: DatabaseHashes;
  /** The replicated clocks. */
  readonly wall: number;
  readonly elapsed: number;
  /** The index of each database's last schema change, which affects every guard. The hash does not cover it. */
  readonly schemaAt: string;
}

export interface DatedEntry extends Pick<Applied, 'term' | 'wall' | 'elapsed'> {
  readonly index: LogIndex;
  /** The true date when the entry was first applied. */
  readonly trueWall: number;
}

/** The progress of one incarnation at the last check. */
interface Progress {
  readonly machine: Machine;
  readonly inside: Node;
  /** The nodes of other releases cannot count their own commands, so the bound includes those. */
  readonly isThisRelease: boolean;
  term: Term;
  commit: LogIndex;
  applied: LogIndex;
  installing: boolean;
}

export class Invariants {
  readonly #cluster: Cluster;
  readonly #seen = new Map<Machine, Progress>();
  readonly #leaders = new Map<Term, Progress>();
  readonly #states = new Map<LogIndex, Applied>();
  readonly #dates: DatedEntry[] = [];
  /** The highest index applied anywhere, and the term of the replica that applied it. */
  #top = { index: 0, term: 0 };

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    cluster.onOpened((machine, { inside }) => {
      const isThisRelease = machine.release === thisRelease;
      const start = { term: 0, commit: 0, applied: 0, installing: false };
      const seen = { machine, inside, isThisRelease, ...start };
      this.#seen.set(machine, seen);
      // One event may apply many entries. The check must not throw here, which would look like a
      // node failure.
      inside.watchers.watch(() => this.#check(seen));
      cluster.run.count('cluster starts');
    });
    cluster.run.always(() => {
      for (const seen of this.#seen.values()) this.#check(seen);
    });
  }

  /** The state hash after entry `index`; undefined if no replica has applied it. */
  hashAt(index: LogIndex): string | undefined {
    return this.#states.get(index)?.hash;
  }

  datesOf(first: LogIndex, last: LogIndex): DatedEntry[] {
    return this.#dates.filter(({ index }) => index >= first && index <= last);
  }

  databasesAt(index: LogIndex): DatabaseHashes | undefined {
    return this.#states.get(index)?.databases;
  }

  pagesAt(index: LogIndex): DatabaseHashes | undefined {
    return this.#states.get(index)?.pages;
  }

  #check(seen: Progress): void {
    if (seen.machine.node?.inside !== seen.inside || seen.inside.replica.stopped) return;
    const broken = this.#progress(seen) ?? this.#leadership(seen) ?? overflow(seen);
    if (broken === null) return;
    const cluster = this.#cluster;
    cluster.run.fail(new Violation(`node ${seen.machine.id} ${broken}${cluster.describe()}`));
  }

  #progress(seen: Progress): string | null {
    const { raft, stateMachine, installing, applying } = seen.inside.replica;
    const { term, commit, lastIndex } = raft;
    const { index } = stateMachine.applied;
    if (term < seen.term) return `regresses from term ${seen.term} to ${term}`;
    if (commit < seen.commit) return `regresses from commit index ${seen.commit} to ${commit}`;
    if (index < seen.applied) return `regresses from applied index ${seen.applied} to ${index}`;
    if (index > commit || commit > lastIndex)
      return `has applied ${index}, committed ${commit} and logged ${lastIndex}`;
    if (installing && !seen.installing) this.#cluster.run.count('cluster snapshots received');
    seen.term = term;
    seen.commit = commit;
    seen.installing = installing;
    if (index === seen.applied || applying) return null;
    seen.applied = index;
    return this.#sameState(seen);
  }

  #sameState({ machine, inside }: Progress): string | null {
    const { stateMachine, raft } = inside.replica;
    const { applied, wall, elapsed } = stateMachine;
    const { index, term } = applied;
    const { hash, databases, pages, schemaAt } = summaryOf(stateMachine.main);
    const own = { by: machine.name, term, hash, databases, pages, wall, elapsed, schemaAt };
    const first = this.#states.get(index);
    if (first === undefined) {
      this.#states.set(index, own);
      const trueWall = WALL_MS + this.#cluster.run.world.nowMs;
      this.#dates.push({ index, term, wall, elapsed, trueWall });
      if (index > this.#top.index) this.#top = { index, term: raft.term };
      this.#cluster.run.count('cluster entries');
      if (wall < (this.#states.get(index - 1)?.wall ?? 0)) {
        const hasCause = this.#cluster.swarm.faults.includes(clockJump.name);
        if (!hasCause) return `sets the log's date back at index ${index}`;
        this.#cluster.run.count('cluster date corrections');
      }
      const before = this.#states.get(index - 1)?.elapsed ?? 0;
      return elapsed < before ? `sets the log's clock back from ${before} to ${elapsed}` : null;
    }
    const isSame =
      own.hash === first.hash &&
      JSON.stringify(databases) === JSON.stringify(first.databases) &&
      term === first.term &&
      wall === first.wall &&
      elapsed === first.elapsed &&
      schemaAt === first.schemaAt;
    return isSame
      ? null
      : `has ${JSON.stringify(own)} at index ${index}, not ${JSON.stringify(first)}`;
  }

  #leadership(seen: Progress): string | null {
    const { raft } = seen.inside.replica;
    if (raft.role !== 'leader') return null;
    const { term } = raft;
    const elected = this.#leaders.get(term);
    if (elected === seen) return null;
    if (elected !== undefined) return `leads in term ${term}, as ${elected.machine.name} did`;
    this.#leaders.set(term, seen);
    this.#cluster.run.count('cluster leaders');
    const { index } = this.#top;
    if (term <= this.#top.term || index < raft.firstIndex) return null;
    const hasAll = raft.termAt(index) === this.#states.get(index)!.term;
    return hasAll ? null : `leads in term ${term} without entry ${index}, which was applied`;
  }
}

function summaryOf(main: StateMachine): Pick<Applied, 'hash' | 'databases' | 'pages' | 'schemaAt'> {
  const databases: { [name: string]: string } = {};
  const pages: { [name: string]: string } = {};
  const all = databasesById(main);
  for (const one of all) {
    const { name } = one.database;
    const staged = one.modules?.recordsIfAny(stagedCommit)?.get('');
    databases[name] = one.databaseHash();
    pages[name] = staged?.baseHash ?? databases[name].slice(0, PAGE_HASH_DIGITS);
  }
  return {
    hash: main.databases?.hash() ?? main.databaseHash(),
    databases,
    pages,
    schemaAt: all.map((one) => one.tableChangedAt('')).join(),
  };
}

/** Transaction steps have a separate quota of the same size as writes. Reads wait in two queues. */
function overflow({ inside, isThisRelease }: Progress): string | null {
  const { proposals, reads } = inside.replica;
  const { limits } = inside.options;
  const writes = proposals.pending - (isThisRelease ? proposals.countOwnCommands() : 0);
  if (writes > 2 * limits.maxPendingWrites)
    return `keeps ${writes} writes waiting, with maxPendingWrites ${limits.maxPendingWrites}`;
  if (reads.pending > 2 * limits.maxPendingReads)
    return `keeps ${reads.pending} reads waiting, with maxPendingReads ${limits.maxPendingReads}`;
  return null;
}
