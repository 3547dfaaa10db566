/** What a fault of the simulator is, and what it may use. */
import type { VirtualNetwork } from '../../runtime/virtual/contract.ts';
import type { Random } from '../../runtime/virtual/random.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Machine } from '../cluster/machine.ts';

/** A kind of trouble. */
export interface Fault {
  /** As `--faults` names it. */
  readonly name: string;
  /** Nodes may lose their memory by it. */
  readonly restarts?: boolean;
  /** Causes it, lets it last and ends it. False when there was no occasion for it. */
  strike(scene: Scene): Promise<boolean>;
}

/** What one strand of faults works with. */
export interface Scene {
  readonly cluster: Cluster;
  readonly network: VirtualNetwork;
  readonly random: Random;
  /** The time of faults is over. */
  readonly isOver: boolean;
  /** Waits for a time that is drawn: a moment, or some election timeouts. Ends with the time of faults. */
  linger(): Promise<void>;
  /** Waits until `holds` does, for some election timeouts at most and no longer than faults go on. */
  awaits(holds: () => boolean): Promise<boolean>;
  /** The leader, anybody, or the first to whom something delicate happens, such as an election or a snapshot. */
  victim(): Promise<Machine>;
  /**
   * The damage budget: whatever takes acknowledged data from a replica, or changes who counts, runs in here, one at a time
   * and on a cluster that was whole before; this resolves when it is whole again. So a majority keeps all that was
   * acknowledged. False at once while the budget is spent. Other faults go on meanwhile.
   */
  spend(episode: () => Promise<boolean>): Promise<boolean>;
  /** Adds a line to the story. */
  say(what: string): void;
}
