/**
 * Simulates outages for one seed, one after the other, on a cluster with default timeouts. During each, a majority is healthy
 * and reachable, so no call of any kind of client may fail or wait longer than `MAX_WAIT_MS`.
 */
import type { Client } from '../../../client/contract.ts';
import { connect } from '../../../runtime/connect.ts';
import { MAIN } from '../../../wire/databases.ts';
import { FEATURE_LEVELS } from '../../../wire/feature-level.ts';
import { Cluster } from '../cluster/cluster.ts';
import { type Release, thisRelease } from '../cluster/machine.ts';
import { clientRuntime } from '../cluster/virtual-clients.ts';
import { urlOf } from '../cluster/virtual-node.ts';
import { TENANT } from '../contract.ts';
import { LivenessFailure, type RunResult } from '../result.ts';
import { Run } from '../run.ts';
import { type NodeRunOptions, swarmOf } from '../simulate-nodes.ts';
import type { Swarm } from '../swarm.ts';
import type { VirtualProcess } from '../virtual/process.ts';
import { createRandom, type Random } from '../virtual/random.ts';
import { MAX_WAIT_MS, type Outage, type OutageContext, type Probe } from './contract.ts';
import { OUTAGES } from './outages.ts';
import { PROBES } from './probes.ts';
import { CREATE_ROWS, RunningProbe } from './running-probe.ts';
import { CREATE_TALLIES } from './transaction-outages.ts';

const TICK_MS = 200;
const HOLD_MS = MAX_WAIT_MS + 1000;
/** Probes continue for this long after an outage, while its node returns. */
const AFTER_MS = 1000;
const SETTLE_MS = 120_000;

export interface AvailabilityOptions
  extends Pick<NodeRunOptions, 'engine' | 'swarm' | 'log' | 'watchRejections'> {
  /** Default: all, in an order that the seed draws. */
  readonly outages?: readonly Outage[] | undefined;
  /** Default: those of the client protocol. */
  readonly probes?: readonly Probe[] | undefined;
  /** Called before the cluster starts. The release that it returns may serve further protocols. */
  readonly releaseFor?: ((run: Run) => Release) | undefined;
}

/** The bound holds for default options in one data centre. Frequent checkpoints let a short absence require a snapshot. */
function availabilitySwarm(seed: number, given: Partial<Swarm> | undefined): Swarm {
  const random = createRandom(seed).split('availability');
  const swarm: Partial<Swarm> = {
    voters: random.pick([3, 3, 3, 5]),
    learners: 0,
    upgrade: false,
    access: 'open',
    database: MAIN,
    maxOpenDatabases: [128],
    encryption: false,
    leaseless: 0,
    clockErrorMs: 0,
    electionMs: 1000,
    latencyMs: [0.1, random.pick([0.5, 2, 5])],
    syncMs: [0.05, random.pick([0.2, 2, 10])],
    driftPpm: 200,
    sync: { mode: 'durable' },
    segmentBytes: 16_384,
    checkpoint: { bytes: 20_000, ms: 2000, backlogBytes: 8192 },
    limits: {},
  };
  return swarmOf(seed, { workloads: [], faults: [], swarm: { ...swarm, ...given } });
}

export async function simulateAvailability(
  seed: number,
  options: AvailabilityOptions,
): Promise<RunResult> {
  const swarm = availabilitySwarm(seed, options.swarm);
  const { voters, threads, latencyMs, syncMs, driftPpm } = swarm;
  const run = new Run(seed, { path: { latencyMs }, disk: { syncMs }, driftPpm }, options.log);
  const release = options.releaseFor?.(run) ?? thisRelease;
  const cluster = new Cluster(run, swarm, {
    engines: [options.engine],
    release,
    openBackups: undefined,
  });
  const scenario = new Scenario(cluster, options.probes ?? PROBES);
  const unwatch = options.watchRejections?.((error) => run.fail(error));
  const failure = await run.play(() => scenario.execute(options.outages ?? OUTAGES));
  unwatch?.();
  run.count('cluster virtual seconds', Math.round(run.world.nowMs / 1000));
  return {
    seed,
    kind: 'availability',
    options: { voters, threads, latencyMs, syncMs },
    traceHash: run.world.traceHash(),
    counts: run.counts,
    failure,
  };
}

class Scenario {
  readonly #cluster: Cluster;
  readonly #run: Run;
  readonly #probes: readonly Probe[];
  readonly #random: Random;
  readonly #admin: Client;
  readonly #tick = { started: 0, acknowledged: 0 };

  constructor(cluster: Cluster, probes: readonly Probe[]) {
    const { world } = cluster.run;
    this.#cluster = cluster;
    this.#run = cluster.run;
    this.#probes = probes;
    this.#random = world.random.split('outages');
    const urls = cluster.machines.map(({ id }) => urlOf(id));
    this.#admin = connect(urls, { runtime: clientRuntime(world.createProcess('admin')) });
  }

  async execute(outages: readonly Outage[]): Promise<void> {
    await this.#settle();
    await this.#admin.batch(`${CREATE_ROWS}; CREATE TABLE tick AS SELECT 0 AS n`);
    await this.#admin.databases.create(TENANT);
    await this.#admin
      .database(TENANT)
      .batch(`CREATE TABLE counter AS SELECT 0 AS n; ${CREATE_TALLIES}`);
    this.#keepTicking().catch((error) => this.#run.fail(error));
    for (const outage of this.#random.shuffle(outages)) {
      await this.#settle();
      await this.#run.within(SETTLE_MS, this.#endure(outage), () => `${outage.name} does not end`);
    }
  }

  async #keepTicking(): Promise<void> {
    for (;;) {
      const n = ++this.#tick.started;
      await this.#admin.txn([
        { sql: 'UPDATE tick SET n = ?', params: [n] },
        { topic: 'tick', notify: n },
      ]);
      this.#tick.acknowledged = n;
      await this.#run.sleep(TICK_MS);
    }
  }

  async #settle(): Promise<void> {
    const cluster = this.#cluster;
    const isSettled = (): boolean =>
      cluster.isHealthy &&
      cluster.machines.every(
        ({ node }) =>
          node!.service.readiness().ok &&
          node!.inside.replica.stateMachine.level === FEATURE_LEVELS[1],
      );
    if (!(await this.#run.until(isSettled, SETTLE_MS)))
      throw new LivenessFailure(`the healed cluster does not recover${cluster.describe()}`);
  }

  async #endure(outage: Outage): Promise<void> {
    const [cluster, run, random] = [this.#cluster, this.#run, this.#random];
    const leader = cluster.leader!;
    const followers = random.shuffle(cluster.machines.filter((one) => one !== leader));
    const target = outage.target === 'leader' ? leader : followers[0]!;
    const peers = [leader, ...followers].filter((one) => one !== target);
    const urls = [target, ...random.shuffle(peers)].map(({ id }) => urlOf(id));
    const probes = this.#probes.map(
      (probe) => new RunningProbe(probe, { cluster, urls, peers, tick: this.#tick }),
    );
    const connected: VirtualProcess[] = [];
    const context: OutageContext = {
      cluster,
      random,
      target,
      peers,
      admin: this.#admin,
      connect(options) {
        const process = run.world.createProcess(`c${run.world.processes.length}`);
        connected.push(process);
        return connect(urls, { runtime: clientRuntime(process), ...options });
      },
      clients: probes.map(({ process }) => process.name),
      forgetConnections: () => {
        for (const probe of probes) probe.forgetConnections();
      },
      hold: () => run.sleep(HOLD_MS),
    };
    await outage.prepare?.(context);
    await Promise.all(probes.map((probe) => probe.start(outage.name)));
    await run.sleep(random.between(0, 1000));
    run.log?.(`${outage.name} begins at ${target.name}`);
    await outage.inject(context);
    for (const host of connected) host.kill();
    run.world.network.healAll();
    await run.sleep(AFTER_MS);
    await Promise.all(probes.map((probe) => probe.stop(this.#admin)));
    await this.#admin.execute('DELETE FROM rows');
    const waits = probes.map(({ longestWaitMs }) => Math.round(longestWaitMs));
    run.log?.(`${outage.name} is over, longest waits: ${waits.join(' ')}`);
    run.count('availability outages');
  }
}
