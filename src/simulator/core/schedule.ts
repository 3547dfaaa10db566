/** What a cluster of bare cores does in one step: a packet arrives, a clock ticks, a disk syncs, or a client asks. */
import type { Random } from '../../runtime/virtual/random.ts';
import type { CoreCluster } from './cluster.ts';
import type { VirtualReplica } from './replica.ts';

const TICKS_TO_ELECT = 100;
const TICKS_TO_SERVE = 50;
/** Then it is looked so often whether somebody still catches up, at most so many times: a window may hold a single entry. */
const TICKS_TO_LOOK = 10;
const MOST_LOOKS = 50;

/** Takes one step, at a replica drawn for it. */
export function takeStep(cluster: CoreCluster, random: Random): void {
  cluster.step++;
  const { up } = cluster;
  if (up.length === 0) return;
  const replica = random.pick(up);
  // A deposed leader that has not heard of it is asked, too: its log grows apart, and it must answer no read.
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
    replica.propose(payload);
  }
  if (random.chance(0.7)) replica.drain();
}

/** Lets everything run in step for a bounded time; halfway, leaders are asked for a write and all for a read. */
export function runHealed(cluster: CoreCluster): void {
  runTicks(cluster, TICKS_TO_ELECT);
  for (const leader of cluster.leaders) leader.propose(new Uint8Array(3));
  for (const replica of cluster.up) cluster.read(replica);
  runTicks(cluster, TICKS_TO_SERVE);
  const applied = (): number => cluster.up.reduce((sum, replica) => sum + replica.applied, 0);
  for (let looks = 0, before = -1; looks < MOST_LOOKS && applied() > before; looks++) {
    before = applied();
    runTicks(cluster, TICKS_TO_LOOK);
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
