/** What a cluster of bare cores is like for one seed: its size, the rates of its faults and the limits of its cores. */
import type { RaftLimits } from '../../raft/contract.ts';
import type { Random } from '../../runtime/virtual/random.ts';

/** Rates are probabilities, for each step or each message. Half of them are 0 for a seed, so that rare mixes occur. */
export interface CoreSwarm {
  readonly voters: number;
  /** Writes are acknowledged before they are synced (rule D12). */
  readonly relaxed: boolean;
  readonly loss: number;
  readonly duplicate: number;
  /** Questions that are met by a late copy of the answer to an earlier one. */
  readonly echo: number;
  /** How far behind the front of the queue a packet may be picked. */
  readonly reorder: number;
  /** Messages that a replica takes in without acting on them before the next input, as a busy node does. */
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
}

/** Draws what a seed may do. */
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
