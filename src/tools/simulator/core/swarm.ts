/** Swarm testing options for bare cores: cluster size, fault rates and limits, drawn per seed. */
import type { RaftLimits } from '../../../raft/contract.ts';
import type { Random } from '../virtual/random.ts';

/**
 * Rates are probabilities per step or per message. About half of them are 0 for any seed, so that
 * rare combinations occur.
 */
export interface CoreSwarm {
  readonly voters: number;
  /** Writes are acknowledged before they are synced (rule D12). */
  readonly relaxed: boolean;
  readonly loss: number;
  readonly duplicate: number;
  /** Rate at which a request triggers a replay of an earlier response. */
  readonly echo: number;
  /** The number of oldest packets from which the next one is picked. */
  readonly reorder: number;
  /** Rate at which a message's effects are deferred to the next input, as on a busy node. */
  readonly batch: number;
  readonly crash: number;
  readonly partition: number;
  readonly churn: number;
  readonly transfer: number;
  readonly checkpoint: number;
  readonly hint: number;
  readonly stall: number;
  readonly depose: number;
  readonly limits: RaftLimits;
  /** The leader and one follower may form a quorum (rules F1, F2). */
  readonly shortcuts: boolean;
}

export function drawCoreSwarm(random: Random): CoreSwarm {
  const upTo = (perMille: number): number =>
    random.chance(0.5) ? 0 : (random.between(1, 100) * perMille) / 100_000;
  const relaxed = random.chance(0.15);
  return {
    voters: relaxed ? random.pick([3, 5]) : random.pick([1, 2, 3, 3, 3, 4, 5]),
    relaxed,
    loss: upTo(200),
    duplicate: upTo(100),
    echo: upTo(500),
    reorder: random.pick([1, 1, 4, 30]),
    batch: upTo(600),
    crash: upTo(10),
    partition: upTo(6),
    churn: relaxed ? 0 : upTo(20),
    transfer: upTo(10),
    checkpoint: upTo(30),
    hint: upTo(10),
    stall: upTo(3),
    depose: upTo(4),
    limits: drawLimits(random),
    shortcuts: random.chance(0.8),
  };
}

function drawLimits(random: Random): RaftLimits {
  return {
    electionTicks: 10,
    heartbeatTicks: random.pick([1, 2, 3]),
    maxAppendBytes: random.pick([1, 200, 4000]),
    maxInflightMessages: random.pick([1, 2, 8]),
    maxInflightBytes: random.pick([300, 100_000]),
    maxUncommittedBytes: random.pick([2000, 100_000]),
    maxApplyBytes: random.pick([1, 300, 10_000]),
    maxPendingReads: 16,
  };
}
