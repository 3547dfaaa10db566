/**
 * Simulates bare Raft cores for one seed, without SQL, files or timers. It runs faults and load on
 * a random schedule and checks the rules at every step. It then heals the cluster and checks
 * liveness.
 */

import { isVoter } from '../../../raft/quorum.ts';
import { demand, Violation } from '../contract.ts';
import type { Failure } from '../result.ts';
import { createRandom, type Random } from '../virtual/random.ts';
import { CoreCluster } from './cluster.ts';
import { CoreNemesis } from './nemesis.ts';
import type { VirtualReplica } from './replica.ts';
import { type CoreSwarm, drawCoreSwarm } from './swarm.ts';

const STEPS = 1500;

export interface CoreResult {
  readonly options: CoreSwarm;
  /** Covers every message and applied entry. A seed gives the same hash on all runtimes. */
  readonly traceHash: string;
  readonly counts: { readonly steps: number; readonly committed: number; readonly reads: number };
  /** Null when every rule held. */
  readonly failure: Failure | null;
}

export function simulateCore(seed: number): CoreResult {
  const random = createRandom(seed).split('cores');
  const options = drawCoreSwarm(random.split('swarm'));
  const cluster = new CoreCluster(random.split('cluster'), options);
  const nemesis = new CoreNemesis(cluster, random.split('nemesis'));
  const schedule = random.split('schedule');
  let failure: Failure | null = null;
  let phase: 'safety' | 'liveness' = 'safety';
  try {
    cluster.bootstrap();
    while (cluster.step < STEPS) {
      nemesis.inject();
      takeStep(cluster, schedule);
    }
    nemesis.heal();
    runHealed(cluster);
    phase = 'liveness';
    checkConverged(cluster);
    checkReadsCompleted(cluster);
  } catch (error) {
    failure =
      error instanceof Violation
        ? { kind: phase, message: error.message }
        : { kind: 'crash', message: (error as Error).stack ?? String(error) };
  }
  const { step, safety, readsServed, trace } = cluster;
  const counts = { steps: step, committed: safety.lastCommitted, reads: readsServed };
  return { options, traceHash: trace.hash(), counts, failure };
}

const TICKS_TO_ELECT = 100;
const TICKS_TO_SERVE = 50;
/**
 * After that, the run is extended in rounds while any replica is catching up. A window may hold
 * only one entry.
 */
const TICKS_PER_ROUND = 10;
const MAX_ROUNDS = 50;

/** One random step: a packet delivery, a tick, a sync, an apply or a client request. */
function takeStep(cluster: CoreCluster, random: Random): void {
  cluster.step++;
  const { up } = cluster;
  if (up.length === 0) return;
  const replica = random.pick(up);
  // Deposed leaders get requests too: their logs diverge, and they must not serve reads.
  const perhapsLeader = (probability: number): VirtualReplica => {
    const { leaders } = cluster;
    return leaders.length > 0 && random.chance(probability) ? random.pick(leaders) : replica;
  };
  const choice = random.below(100);
  if (choice < 55) cluster.deliverOne();
  else if (choice < 65) replica.tick();
  else if (choice < 80) replica.sync(replica.stalled ? 0 : random.between(1, 3));
  else if (choice < 88) replica.apply(random.between(1, 4));
  else if (choice < 95) propose(perhapsLeader(0.8), random);
  else cluster.read(perhapsLeader(0.6));
}

function propose(replica: VirtualReplica, random: Random): void {
  for (let left = random.chance(0.2) ? 5 : 1; left > 0; left--) {
    const payload = new Uint8Array(random.below(60));
    random.fill(payload);
    const { members } = replica.membership;
    const isForwarded = members.length > 0 && random.chance(0.7);
    replica.propose(payload, isForwarded ? random.pick(members).replica : 0);
  }
  if (random.chance(0.7)) replica.drain();
}

/**
 * Runs all replicas in lockstep for a bounded time. Partway through, each leader gets a write and
 * each replica a read.
 */
function runHealed(cluster: CoreCluster): void {
  runTicks(cluster, TICKS_TO_ELECT);
  for (const leader of cluster.leaders) leader.propose(new Uint8Array(3));
  for (const replica of cluster.up) cluster.read(replica);
  runTicks(cluster, TICKS_TO_SERVE);
  const applied = (): number => cluster.up.reduce((sum, replica) => sum + replica.applied, 0);
  for (let rounds = 0, before = -1; rounds < MAX_ROUNDS && applied() > before; rounds++) {
    before = applied();
    runTicks(cluster, TICKS_PER_ROUND);
  }
}

function runTicks(cluster: CoreCluster, count: number): void {
  const { up } = cluster;
  for (let tick = 0; tick < count; tick++) {
    cluster.step++;
    for (const replica of up) replica.tick();
    for (let hop = 0; hop < 6; hop++) {
      cluster.deliverAll();
      for (const replica of up) {
        replica.sync();
        replica.apply();
      }
    }
  }
}

function leaderOf({ leaders }: CoreCluster): VirtualReplica {
  const [leader] = leaders
    .filter(({ membership, id }) => isVoter(membership, id))
    .sort((a, b) => b.raft.term - a.raft.term);
  demand(leader !== undefined, 'no leader after healing');
  return leader;
}

/** Liveness after healing: all members follow one leader. */
function checkConverged(cluster: CoreCluster): void {
  const leader = leaderOf(cluster);
  const { commit, lastIndex, membership } = leader.raft;
  demand(commit === lastIndex, () => `commit ${commit} stays behind ${lastIndex}`);
  demand(membership.outgoing.length === 0, 'the joint membership was never left');
  for (const { replica: id } of membership.members) {
    const replica = cluster.replicas.get(id)!;
    demand(replica.applied === commit, () => `${id} stays at ${replica.applied} of ${commit}`);
    demand(replica.hash === leader.hash, () => `${id} has a different state`);
    demand(!replica.recovering, () => `${id} never recovered`);
  }
}

/**
 * A read is excused only if its replica restarted, or was removed before it could serve the granted
 * read.
 */
function checkReadsCompleted({ openReads, gone }: CoreCluster): void {
  for (const [context, { replica, boot }] of openReads) {
    const dismissed =
      gone.has(replica.id) && replica.reads.some((read) => read.context === context);
    const excused = replica.boots !== boot || dismissed;
    demand(excused, () => `read ${context} at ${replica.id} never completed`);
  }
}
