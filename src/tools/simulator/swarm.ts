/**
 * Swarm testing options for whole nodes, drawn per seed: cluster size, timings, limits, workloads
 * and faults. Each run uses only a subset, so that a fault that would be rare among all of them
 * becomes frequent.
 */
import type { NodeLimits } from '../../config/limits.ts';
import type { PartOptions } from '../../node/part-options.ts';
import type { SyncMode } from '../../storage/contract.ts';
import { MAIN } from '../../wire/databases.ts';
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../../wire/feature-level.ts';
import { TENANT } from './contract.ts';
import type { Range } from './virtual/contract.ts';
import type { Random } from './virtual/random.ts';

/** The options of one run; plain JSON. */
export interface Swarm {
  /** At bootstrap. */
  readonly voters: number;
  readonly learners: number;
  readonly workloads: readonly string[];
  readonly faults: readonly string[];
  /**
   * The number of concurrent fault strands, and the longest pause between two faults of a strand.
   */
  readonly strands: number;
  readonly restMs: number;
  /** Duration of the fault phase. */
  readonly faultsMs: number;
  /** Faults are also injected during bootstrap. */
  readonly roughFounding: boolean;
  /** The cluster begins with an earlier release, and its nodes are upgraded one by one. */
  readonly upgrade: boolean;
  /** The feature level of that earlier release. */
  readonly upgradeFrom: number;
  /** The leader uploads backups. At the end, one is verified and restored into the cluster. */
  readonly backups: boolean;
  /** The clients' credential: none, the API secret, or a token. */
  readonly access: 'open' | 'secret' | 'token';
  /** The share of actors that use an embedded client, in the workloads that allow it. */
  readonly embedded: number;
  /** How far the wall clock of node 2 is off for the whole run. */
  readonly clockErrorMs: number;
  /** An observer follows the cluster and serves some clients. */
  readonly observer: boolean;
  /** The database of the observer, the restore, and all workloads except `databases`. */
  readonly database: string;
  /** The `maxOpenDatabases` of nodes 1, 2 and so on. Further nodes repeat the list. */
  readonly maxOpenDatabases: readonly number[];
  /** At the end, large values must cross links that stay slow. */
  readonly slowLinks: boolean;
  /** At the end, writes must continue on slow disks, and beside a hung one. Only in the sync mode `durable`. */
  readonly slowDisks: boolean;
  /** At the very end, all nodes are lost, and the cluster is recovered from a disk that lags. */
  readonly recovery: boolean;
  /** Nodes, observers and devices encrypt their disks, and change their keys at restarts. */
  readonly encryption: boolean;
  /** The nodes that have an apply thread. With `some`, those with odd ids. */
  readonly threads: 'all' | 'some' | 'none';
  /** The `leaderPriority` of nodes 1, 2 and so on. Further nodes have 0. */
  readonly leaderPriorities: readonly number[];
  /** The cluster setting of that name, and the id of a node that holds no lease, or 0. */
  readonly readLeaseMs: number;
  readonly leaseless: number;
  readonly electionMs: number;
  readonly latencyMs: Range;
  readonly syncMs: Range;
  readonly driftPpm: number;
  readonly sync: SyncMode;
  readonly segmentBytes: number;
  readonly checkpoint: PartOptions['checkpoint'];
  readonly limits: Partial<NodeLimits>;
}

interface Named {
  readonly name: string;
  readonly needsSecret?: boolean;
  readonly managesDatabases?: boolean;
}

/** The drift that read leases tolerate. */
const MAX_LEASE_DRIFT_PPM = 50_000;

/** Tight values for limits. Each limit is tightened in a third of the runs. */
const TIGHT: { readonly [N in keyof NodeLimits]?: readonly number[] } = {
  maxPendingWrites: [16, 64],
  maxPendingReads: [16, 64],
  maxBatchCommands: [1, 3],
  applyGatherMs: [0, 100],
  sendGatherMs: [0, 30],
  maxAppendBytes: [1024, 4096],
  maxInflightMessages: [1, 2, 8],
  maxApplyBytes: [1024],
  snapshotChunkBytes: [4096, 16_384],
  pageCacheBytes: [64 * 1024],
};

export function drawSwarm(
  random: Random,
  workloads: readonly Named[],
  faults: readonly Named[],
): Swarm {
  const some = (name: string, all: readonly Named[], counts: number[]): string[] => {
    const own = random.split(name);
    const drawn = own.shuffle(all).slice(0, own.pick(counts));
    return drawn.map((one) => one.name).sort();
  };
  const limits = Object.entries(TIGHT).flatMap(([name, values]) =>
    random.chance(1 / 3) ? [[name, random.pick(values)]] : [],
  );
  const electionMs = random.pick([300, 300, 300, 600, 1000]);
  const databases = random.split('databases');
  const others = workloads.filter((one) => !one.managesDatabases);
  // A quarter of the runs have many databases, or more if there are few workloads to draw from.
  const managers = workloads.filter(
    (one) => one.managesDatabases && databases.chance(Math.max(0.25, 2 / workloads.length)),
  );
  const names = [...some('workloads', others, [1, 2, 2, 3]), ...managers.map(({ name }) => name)];
  const needsSecret = workloads.some((one) => one.needsSecret && names.includes(one.name));
  const leases = random.split('read leases');
  const readLeaseMs = leases.chance(0.3) ? electionMs * leases.pick([0.5, 1, 2, 5]) : 0;
  const access = random.split('access').pick<Swarm['access']>(['open', 'open', 'open', 'token']);
  return {
    voters: random.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 5]),
    learners: random.pick([0, 0, 0, 1]),
    workloads: names,
    faults: some('faults', faults, [1, 2, 3, 4, 6, 8, 12, faults.length]),
    strands: random.between(1, 3),
    restMs: electionMs * random.pick([1, 2, 4]),
    faultsMs: 2000 + random.between(12, 20) * electionMs,
    roughFounding: random.chance(0.2),
    upgrade: random.chance(0.15),
    upgradeFrom: random.split('upgrade').between(LEVEL_FLOOR, FEATURE_LEVELS[1] - 1),
    backups: random.chance(0.15),
    access: needsSecret && access === 'open' ? 'secret' : access,
    embedded: random.split('embedded').pick([0, 0.5, 0.5, 1]),
    clockErrorMs: names.includes('serial') ? drawClockError(random.split('clock error')) : 0,
    observer: random.split('observer').chance(0.25),
    database: managers.length > 0 ? databases.pick([MAIN, TENANT]) : MAIN,
    maxOpenDatabases: databases.shuffle([1, 3, 128]),
    slowLinks: random.split('slow links').chance(0.1),
    slowDisks: random.split('slow disks').chance(0.05),
    recovery: random.split('recovery').chance(0.1),
    encryption: random.split('encryption').chance(0.15),
    threads: random.split('threads').pick(['all', 'all', 'some', 'none']),
    leaderPriorities: drawPriorities(random.split('priorities')),
    readLeaseMs,
    leaseless: leases.pick([0, 0, 0, 2]),
    electionMs,
    latencyMs: [0.1, random.pick([0.5, 2, 10, electionMs / 20])],
    syncMs: [0.05, random.pick([0.2, 2, 10, 30])],
    driftPpm: random.pick([0, 200, 200, readLeaseMs > 0 ? MAX_LEASE_DRIFT_PPM : 20_000]),
    sync: random.chance(0.8)
      ? { mode: 'durable' }
      : random.pick<SyncMode>([{ mode: 'interval', ms: 200 }, { mode: 'os' }]),
    segmentBytes: random.pick([4096, 16_384, 65_536]),
    checkpoint: {
      ...random.pick([
        { bytes: 1000, ms: 300 },
        { bytes: 4000, ms: 2000 },
        { bytes: 20_000, ms: 5000 },
        { bytes: 8 * 1024 * 1024, ms: 60_000 },
      ]),
      // Leaders then move the log of lagging followers to scratch files.
      ...(random.split('backlog').chance(0.3) && { backlogBytes: 4096 }),
    },
    limits: Object.fromEntries(limits),
  };
}

/** Nodes trust a clock within a second of their own, and correct a date that is a minute ahead. */
function drawClockError(random: Random): number {
  return random.chance(0.6) ? random.pick([-1, 1]) * random.pick([300, 800, 20_000, 3_600_000]) : 0;
}

/** A quarter of the runs have priorities, often with ties. */
function drawPriorities(random: Random): number[] {
  return random.chance(0.25) ? Array.from({ length: 7 }, () => random.between(0, 3)) : [];
}
