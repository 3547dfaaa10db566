/**
 * Simulates whole nodes for one seed: bootstrap, faults under load, and healing. The healed cluster
 * must then elect a leader, converge and serve, and no call may hang.
 */

import type { Engine } from '../../../wasm/engine.ts';
import { MAIN } from '../../wire/databases.ts';
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../../wire/feature-level.ts';
import { Bucket } from './backups/bucket.ts';
import { RestoreDrill } from './backups/drill.ts';
import { OutageDrill } from './backups/outage.ts';
import { PointDrill } from './backups/points.ts';
import { Cluster } from './cluster/cluster.ts';
import { type Release, thisRelease } from './cluster/machine.ts';
import { ObserverMachine } from './cluster/observer.ts';
import { reconcileMembers } from './cluster/operator.ts';
import { Violation, type Workload } from './contract.ts';
import { clockJump } from './faults/clocks.ts';
import type { Fault, FaultContext } from './faults/contract.ts';
import { engineSwitch, twinOf } from './faults/engines.ts';
import { churn, rejoinInitialMachines } from './faults/members.ts';
import { Nemesis } from './faults/nemesis.ts';
import { disturbReadLeases } from './faults/read-leases.ts';
import { FAULTS } from './faults/registry.ts';
import { heldAt, upgrade } from './faults/upgrade.ts';
import { watchAdmission } from './invariants/admission.ts';
import { followsVoters } from './invariants/dates.ts';
import { watchDurability } from './invariants/durability.ts';
import { watchReadLeases } from './invariants/read-leases.ts';
import { compareReplicas, logicalCut } from './invariants/replicas.ts';
import { Invariants } from './invariants/safety.ts';
import { RecoveryDrill } from './recovery.ts';
import { LivenessFailure, type RunResult } from './result.ts';
import { Run } from './run.ts';
import { SlowDiskDrill } from './slow-disks.ts';
import { SlowLinkDrill } from './slow-links.ts';
import { drawSwarm, type Swarm } from './swarm.ts';
import { createRandom } from './virtual/random.ts';
import { WorkloadRunner } from './workload-runner.ts';
import { WORKLOADS } from './workloads/registry.ts';

/**
 * The timeout for each step on a healed cluster, in virtual time. It allows the retry of a join
 * that timed out (`JOIN_MS`).
 */
const STEP_TIMEOUT_MS = 120_000;
const [, NEWEST_LEVEL] = FEATURE_LEVELS;

export interface NodeRunOptions {
  readonly engine: Engine;
  /** The workloads and faults to draw from. Default: all. */
  readonly workloads?: readonly Workload[] | undefined;
  readonly faults?: readonly Fault[] | undefined;
  /** Adds a workload that needs the machines, and not only clients. */
  readonly clusterWorkload?: ((cluster: Cluster) => Workload) | undefined;
  /** Overrides the options drawn from the seed. */
  readonly swarm?: Partial<Swarm> | undefined;
  /**
   * The release that upgrade runs start with. Default: this release, limited to the feature level
   * `upgradeFrom`.
   */
  readonly earlierRelease?: Release | undefined;
  /** Receives the run's log: faults, and the logs of all nodes. Logging does not affect the run. */
  readonly log?: ((line: string) => void) | undefined;
  /**
   * Reports unhandled rejections, which would terminate a real process, to `fail`. Returns a
   * function that unsubscribes.
   */
  readonly watchRejections?: ((fail: (error: unknown) => void) => () => void) | undefined;
}

export function swarmOf(seed: number, options: Omit<NodeRunOptions, 'engine'>): Swarm {
  const { workloads = WORKLOADS, faults = FAULTS } = options;
  const drawn = drawSwarm(createRandom(seed).split('swarm'), workloads, faults);
  const swarm = { ...drawn, ...options.swarm };
  // A jump by days would start the periodic erasure, which changes pages that the checks expect to stay.
  if (swarm.faults.includes(clockJump.name))
    swarm.limits = { eraseMs: Number.MAX_SAFE_INTEGER, ...swarm.limits };
  // The wrong clock must stay a minority.
  if (swarm.voters < 3 || swarm.faults.includes(churn.name)) swarm.clockErrorMs = 0;
  // These runs have checks that a leadership transfer would fail.
  const needsOneLeader =
    swarm.faults.length === 0 || swarm.slowLinks || swarm.slowDisks || swarm.backups;
  return needsOneLeader ? { ...swarm, leaderPriorities: [] } : swarm;
}

export async function simulateNodes(seed: number, options: NodeRunOptions): Promise<RunResult> {
  const { workloads = WORKLOADS, faults = FAULTS } = options;
  const swarm = swarmOf(seed, options);
  const { latencyMs, syncMs, driftPpm } = swarm;
  const run = new Run(seed, { path: { latencyMs }, disk: { syncMs }, driftPpm }, options.log);
  const scenario = new Scenario(run, swarm, {
    ...options,
    workloads: workloads.filter(({ name }) => swarm.workloads.includes(name)),
    faults: faults.filter(({ name }) => swarm.faults.includes(name)),
  });
  const unwatch = options.watchRejections?.((error) => run.fail(error));
  const failure = await run.play(() => scenario.execute());
  unwatch?.();
  const traceHash = run.world.traceHash();
  run.count('cluster virtual seconds', Math.round(run.world.nowMs / 1000));
  return { seed, kind: 'node', options: swarm, traceHash, counts: run.counts, failure };
}

interface ScenarioOptions extends NodeRunOptions {
  readonly workloads: readonly Workload[];
  readonly faults: readonly Fault[];
}

class Scenario {
  readonly #run: Run;
  readonly #options: ScenarioOptions;
  readonly #cluster: Cluster;
  readonly #load: WorkloadRunner;
  readonly #invariants: Invariants;
  readonly #bucket: Bucket | null;

  constructor(run: Run, swarm: Swarm, options: ScenarioOptions) {
    this.#run = run;
    this.#options = options;
    // With little memory, ordinary checkpoints write spool files.
    const spoolBytes = run.world.random.split('spool').pick([4096, 1024 * 1024]);
    this.#bucket = swarm.backups ? new Bucket(run, { spoolBytes }) : null;
    this.#cluster = new Cluster(run, swarm, {
      engines: options.faults.includes(engineSwitch)
        ? [options.engine, twinOf(options.engine)]
        : [options.engine],
      release: swarm.upgrade ? (options.earlierRelease ?? heldAt(swarm.upgradeFrom)) : thisRelease,
      openBackups: this.#bucket?.openBackups,
    });
    this.#invariants = new Invariants(this.#cluster);
    const observer = swarm.database === MAIN ? this.#openObserver() : null;
    watchDurability(this.#cluster);
    watchAdmission(this.#cluster);
    if (swarm.readLeaseMs > 0) watchReadLeases(this.#cluster);
    this.#load = new WorkloadRunner(this.#cluster, this.#invariants, {
      soleVoter: swarm.voters === 1 || options.faults.includes(churn),
      clockJumps: options.faults.includes(clockJump),
      clockErrorMs: swarm.clockErrorMs,
      driftPpm: swarm.driftPpm,
      restarts: swarm.upgrade || options.faults.some(({ restarts }) => restarts),
      engineSwitches: options.faults.includes(engineSwitch),
      faultFree: options.faults.length === 0,
      lacksThreads: swarm.threads !== 'all',
      backups: swarm.backups,
    });
    this.#load.observer = observer;
  }

  get #observer(): ObserverMachine | null {
    return this.#load.observer;
  }

  #openObserver(): ObserverMachine | null {
    const { observer, database } = this.#cluster.swarm;
    return observer ? new ObserverMachine(this.#cluster, this.#invariants, database) : null;
  }

  async execute(): Promise<void> {
    const { swarm } = this.#cluster;
    const load = this.#load;
    await this.#faultPhase('founding', swarm.roughFounding ? 4 * swarm.electionMs : 0);
    if (swarm.upgrade) {
      await this.#beginLoad(0, swarm.upgradeFrom);
      await this.#faultPhase('upgrade', swarm.faultsMs / 2, upgrade);
    }
    await this.#beginLoad(swarm.upgrade ? swarm.upgradeFrom : 0, NEWEST_LEVEL);
    const disturbsLeases = swarm.readLeaseMs > 0 && this.#options.faults.length > 0;
    await this.#faultPhase(
      'faults',
      swarm.faultsMs / (swarm.upgrade ? 2 : 1),
      disturbsLeases ? disturbReadLeases : undefined,
    );
    await this.#run.within(STEP_TIMEOUT_MS, load.stop(), () =>
      this.#describeFailure(`${load.unfinishedActors} hang`),
    );
    await this.#withTimeout('the checks do not finish', load.check());
    await this.#waitFor("the log's date does not follow the voters' clocks", () =>
      followsVoters(this.#cluster),
    );
    if (swarm.backups) await this.#restore();
    if (this.#bucket && this.#options.faults.some(({ restarts }) => restarts))
      await this.#outage(this.#bucket);
    await this.#withTimeout('not every node serves', this.#serve());
    if (swarm.slowDisks && swarm.sync.mode === 'durable')
      await new SlowDiskDrill(this.#cluster, load).execute();
    if (swarm.slowLinks) await new SlowLinkDrill(this.#cluster, load).execute();
    await this.#waitFor('the observer does not catch up', () => this.#observer?.isCaughtUp ?? true);
    await this.#compare();
    if (swarm.recovery && !swarm.slowLinks && !swarm.slowDisks)
      await this.#withTimeout('a recovery hangs', new RecoveryDrill(this.#cluster).execute());
  }

  /** Waits for the feature level `to`, then starts the load that needs a level above `from` and at most `to`. */
  async #beginLoad(from: number, to: number): Promise<void> {
    await this.#waitFor('the feature level does not rise', () => this.#level === to);
    if (from === 0) await this.#prepareLoad();
    const isNew = ({ level = LEVEL_FLOOR }: Workload): boolean => level > from && level <= to;
    const added = this.#options.clusterWorkload?.(this.#cluster) ?? [];
    const workloads = this.#options.workloads.concat(added).filter(isNew);
    await this.#withTimeout('the setup does not finish', this.#load.begin(workloads));
  }

  async #prepareLoad(): Promise<void> {
    const { access, readLeaseMs, database } = this.#cluster.swarm;
    if (access === 'token') await this.#withTimeout('no token is created', this.#load.useToken());
    if (readLeaseMs > 0)
      await this.#withTimeout('read leases are not enabled', this.#load.useReadLeases());
    if (database !== MAIN) {
      await this.#withTimeout('no database is created', this.#load.createDatabase());
      this.#load.observer = this.#openObserver();
    }
  }

  /**
   * Injects faults for `ms`, concurrently with `work`. Then heals the cluster and waits until every
   * member is ready.
   */
  async #faultPhase(
    phase: string,
    ms: number,
    work?: (context: FaultContext) => Promise<void>,
  ): Promise<void> {
    const cluster = this.#cluster;
    const random = this.#run.world.random.split(phase);
    const nemesis = new Nemesis(cluster, random, this.#options.faults);
    if (work) nemesis.addStrand(work);
    for (const target of this.#options.faults.length > 0 ? [this.#bucket, this.#observer] : [])
      if (target) nemesis.addStrand((context) => target.injectFaults(context));
    await this.#run.sleep(ms);
    await this.#withTimeout('the healed cluster does not recover', nemesis.heal());
    rejoinInitialMachines(cluster);
    await this.#withTimeout('nodes do not rejoin', reconcileMembers(cluster, random));
    await this.#waitFor('not every node is ready', () =>
      cluster.members.every(({ node }) => node?.service.readiness().ok),
    );
  }

  /**
   * Verifies the backups uploaded under faults, then restores one, with or without further faults.
   */
  async #restore(): Promise<void> {
    const random = this.#run.world.random.split('backups');
    const client = this.#load.connect(random);
    const drill = new RestoreDrill(this.#cluster, this.#invariants, client, random);
    await this.#waitFor("a workload's restore does not finish", () => drill.isIdle);
    const points = new PointDrill(this.#cluster, this.#invariants, client);
    await this.#withTimeout(
      'random points are not restored',
      points.execute(random.split('points')),
    );
    await this.#withTimeout('the backups are not verified', drill.verify());
    if (random.chance(0.4)) await this.#withTimeout('a restore hangs', drill.restore());
    else
      await this.#faultPhase('restore', 3 * this.#cluster.swarm.electionMs, () =>
        drill.tryRestore(),
      );
    await this.#waitFor('a restore does not finish', () => drill.hasEnded);
    drill.check();
    await client.close();
    await this.#withTimeout('the checks of the restore do not finish', this.#load.checkRestored());
  }

  async #outage(bucket: Bucket): Promise<void> {
    const random = this.#run.world.random.split('outage');
    const client = this.#load.connect(random);
    const drill = new OutageDrill(this.#cluster, this.#invariants, client, random);
    await this.#withTimeout('the backup does not resume after an outage', drill.execute(bucket));
    await client.close();
  }

  get #level(): number {
    const { members } = this.#cluster;
    return Math.min(...members.map(({ node }) => node?.inside.replica.stateMachine.level ?? 1));
  }

  /** Each member must accept a write and return all earlier ones. */
  async #serve(): Promise<void> {
    const random = this.#run.world.random.split('serving');
    for (const [before, { id }] of this.#cluster.members.entries()) {
      const client = this.#load.connect(random, { nodes: [id], followLeader: false });
      if (before === 0) await client.execute('CREATE TABLE served (node)');
      await client.execute('INSERT INTO served VALUES (?)', [id]);
      const { length } = await client.query('SELECT node FROM served');
      if (length !== before + 1)
        throw new Violation(`node ${id} shows ${length} rows after ${before + 1} writes`);
      await client.close();
    }
  }

  async #compare(): Promise<void> {
    const { members } = this.#cluster;
    const replicas = () => members.map(({ node }) => node?.inside.replica);
    await this.#waitFor('the replicas do not converge, or they have pending calls', () => {
      const last = this.#cluster.leader?.node?.inside.replica.raft.lastIndex;
      return replicas().every(
        (replica) =>
          replica?.applying === false &&
          replica.stateMachine.applied.index === last &&
          replica.proposals.pending + replica.reads.pending === 0,
      );
    });
    const { pages, records } = compareReplicas(
      replicas().map((replica, at) => ({
        name: members[at]!.name,
        cut: logicalCut(replica!.stateMachine.main, replica!.raft.membership),
      })),
    );
    this.#run.count('cluster pages compared', pages);
    this.#run.count('cluster records compared', records);
  }

  #withTimeout(problem: string, work: Promise<void>): Promise<void> {
    return this.#run.within(STEP_TIMEOUT_MS, work, () => this.#describeFailure(problem));
  }

  async #waitFor(problem: string, holds: () => boolean): Promise<void> {
    if (await this.#run.until(holds, STEP_TIMEOUT_MS)) return;
    throw new LivenessFailure(
      `timed out after ${STEP_TIMEOUT_MS / 1000} s: ${this.#describeFailure(problem)}`,
    );
  }

  #describeFailure(problem: string): string {
    const observer = this.#observer ? `\n  ${this.#observer.describe()}` : '';
    return `${problem}${this.#cluster.describe()}${observer}`;
  }
}
