/**
 * What a node starts with, against what its last life had stored: entries, its vote, its checkpoint. The others would mostly
 * make up for a loss, so that no client sees it until a majority has the same one.
 */
import type { NodeInside } from '../../node/inside.ts';
import { type LogIndex, type Term, verifyEntry } from '../../wire/entry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Machine } from '../cluster/machine.ts';
import { Violation } from '../contract.ts';

/**
 * Damage to the end of a log passes for a torn write (rule D5). So many records behind an entry outlast the bits that flip at
 * once, and say that it was synced.
 */
const WITNESSES = 4;

/** What one life is known to have stored. */
class Stored {
  readonly inside: NodeInside;
  /** Only what is stored is applied. */
  applied: LogIndex = 0;
  checkpoint: LogIndex = 0;
  /** The last term in which it has led, and so voted for itself. */
  led: Term = 0;
  /** The last few of entries that were each appended when the one before was synced. */
  readonly #synced: LogIndex[] = [];
  #appended: LogIndex = 0;

  constructor(inside: NodeInside) {
    this.inside = inside;
  }

  look(): void {
    const { replica, options } = this.inside;
    const { raft, stateMachine } = replica;
    const { storage } = options;
    this.applied = stateMachine.applied.index;
    this.checkpoint = storage.snapshots.newest?.index ?? 0;
    if (raft.role === 'leader') this.led = raft.term;
    if (storage.sync.mode !== 'durable' || this.applied <= this.#appended) return;
    this.#appended = raft.lastIndex;
    if (this.#synced.push(this.applied) > WITNESSES + 1) this.#synced.shift();
  }

  /** What a start with `next` has lost of it; null for nothing. */
  lossIn(next: NodeInside, { damaged, diskFailed }: Machine): string | null {
    const { hardState, applied, compacted, entries, recovering, id } = next.replica.start;
    const bad = entries.find((entry) => !verifyEntry(entry));
    if (bad !== undefined) return `entry ${bad.index}, which is damaged`;
    const last = compacted.index + entries.length;
    if (damaged) {
      const witnessed = this.#synced.at(-1 - WITNESSES) ?? 0;
      return last < witnessed ? `a log that damage has cut from ${this.applied} to ${last}` : null;
    }
    if (last < this.applied && !recovering)
      return `${last} entries, but had applied ${this.applied}`;
    // One that cannot be read is passed over (rule S6).
    if (applied.index < this.checkpoint && !diskFailed)
      return `the checkpoint at ${applied.index}, but had one at ${this.checkpoint}`;
    const { term, vote } = hardState;
    const hasVote = this.led === 0 || term > this.led || (term === this.led && vote === id);
    return hasVote ? null : `vote ${vote} in term ${term}, but had led term ${this.led}`;
  }
}

/** Holds each start of a node of `cluster` to what it had stored, unless its disk was exchanged. */
export function watchDurability(cluster: Cluster): void {
  const lives = new Map<Machine, Stored>();
  cluster.onOpened((machine, { inside }) => {
    const before = lives.get(machine);
    lives.set(machine, new Stored(inside));
    if (before === undefined || !descends(inside, before.inside)) return;
    const loss = before.lossIn(inside, machine);
    if (loss !== null) cluster.run.fail(new Violation(`node ${machine.id} starts with ${loss}`));
  });
  cluster.run.always(() => {
    for (const [{ node }, stored] of lives) if (node?.inside === stored.inside) stored.look();
  });
}

/** Whether the storage of one life went through an earlier one. */
function descends(later: NodeInside, earlier: NodeInside): boolean {
  return later.identity.lineage.includes(earlier.identity.lineage[0]!);
}
