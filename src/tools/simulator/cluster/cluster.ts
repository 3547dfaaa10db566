/** The simulated cluster: its machines, their configuration, and its health check. */
import type { Engine } from '../../../../wasm/engine.ts';
import { DEFAULT_LIMITS } from '../../../config/limits.ts';
import type { OpenBackups } from '../../../node/node-options.ts';
import { type Logger, silentLogger } from '../../../platform/logger.ts';
import type { Run } from '../run.ts';
import type { Swarm } from '../swarm.ts';
import { EmbeddedClients } from './embedded-clients.ts';
import { Keys } from './keys.ts';
import { Machine, type MachineDeps, type Release } from './machine.ts';
import type { VirtualNode, VirtualNodeOptions } from './virtual-node.ts';
import { virtualThreads } from './virtual-thread.ts';
import { Receivers } from './webhook-receivers.ts';

/** Heartbeats per election timeout. */
const HEARTBEATS = 5;
const SECRET_API = 'a secret that opens everything';

export interface ClusterParts {
  /** The engine of the bootstrap, and any others that nodes and observers hold. */
  readonly engines: readonly Engine[];
  readonly release: Release;
  readonly openBackups: OpenBackups | undefined;
}

export class Cluster implements MachineDeps {
  readonly run: Run;
  readonly swarm: Swarm;
  readonly machines: Machine[] = [];
  /** The initial machines, which are the ones that clients know. */
  readonly initialMachines: readonly Machine[];
  readonly receivers: Receivers;
  readonly embedded: EmbeddedClients;
  readonly engines: readonly Engine[];
  /** Null in a run without encryption. */
  readonly keys: Keys | null;
  release: Release;
  readonly #parts: ClusterParts;
  readonly #listeners: ((machine: Machine, node: VirtualNode) => void)[] = [];
  #isBootstrapped = false;

  constructor(run: Run, swarm: Swarm, parts: ClusterParts) {
    this.run = run;
    this.swarm = swarm;
    this.release = parts.release;
    this.engines = parts.engines;
    this.#parts = parts;
    this.keys = swarm.encryption ? new Keys(run) : null;
    this.receivers = new Receivers(run);
    this.initialMachines = Array.from({ length: swarm.voters + swarm.learners }, (_, at) =>
      this.add(at < swarm.voters ? 'voter' : 'learner'),
    );
    run.always(() => {
      this.#isBootstrapped ||= this.isHealthy;
      for (const machine of this.machines) machine.supervise();
    });
    this.embedded = new EmbeddedClients(run);
    this.machines[1]?.process.clock.jumpWall(swarm.clockErrorMs);
  }

  /** Starts another machine, whose node asks to join. */
  add(wanted: Machine['wanted']): Machine {
    const machine = new Machine(this, this.machines.length + 1, wanted, this.release);
    this.machines.push(machine);
    return machine;
  }

  /** The API secret, if nodes require one. */
  get secret(): string | undefined {
    return this.swarm.access === 'open' ? undefined : SECRET_API;
  }

  /** The machines that should be members. */
  get members(): Machine[] {
    return this.machines.filter(({ wanted }) => wanted !== 'out');
  }

  get voters(): Machine[] {
    return this.machines.filter(({ wanted }) => wanted === 'voter');
  }

  /** Whether a majority remains when one voter loses its data. */
  get canSpareOne(): boolean {
    return this.voters.length >= 3;
  }

  /** The machine that considers itself leader in the highest term, even if it is paused. */
  get leader(): Machine | null {
    let [leader, term] = [null as Machine | null, 0];
    for (const machine of this.machines) {
      const raft = machine.node?.inside.replica.raft;
      if (raft?.role === 'leader' && raft.term > term) [leader, term] = [machine, raft.term];
    }
    return leader;
  }

  /**
   * All intended members are running and not recovering, and each has the others' current replicas
   * in the intended roles.
   */
  get isHealthy(): boolean {
    if (!this.leader?.node?.inside.replica.raft.ready) return false;
    const { members } = this;
    return members.every(({ node }) => {
      if (node === null || node.inside.recovering) return false;
      const { membership } = node.inside.replica.raft;
      if (membership.outgoing.length > 0 || membership.members.length !== members.length)
        return false;
      return members.every(({ node: other, wanted }) =>
        membership[wanted === 'voter' ? 'voters' : 'learners'].includes(other?.inside.self ?? 0),
      );
    });
  }

  /** One line per machine, for failure messages. */
  describe(): string {
    return this.machines.map((machine) => `\n  ${describe(machine)}`).join('');
  }

  onOpened(listener: (machine: Machine, node: VirtualNode) => void): void {
    this.#listeners.push(listener);
  }

  opened(machine: Machine, node: VirtualNode): void {
    for (const listener of this.#listeners) listener(machine, node);
  }

  configure({ id, name, wanted, process }: Machine): VirtualNodeOptions {
    const { electionMs, checkpoint, limits, sync, segmentBytes, threads } = this.swarm;
    const open = this.swarm.maxOpenDatabases;
    const hasThread = threads === 'all' || (threads === 'some' && id % 2 === 1);
    const delays = this.run.world.random.split(`thread ${process.starts} of ${name}`);
    // Bootstrap waits for every configured node as a voter, so learners are left out until then.
    const known = this.machines.filter(
      (machine) => this.#isBootstrapped || machine.wanted === 'voter' || machine.id === id,
    );
    return {
      node: id,
      configured: known.map((machine) => machine.id),
      engine: this.engines[0]!,
      sync,
      segmentBytes,
      postWebhook: this.receivers.post,
      secretApi: this.secret,
      options: {
        role: wanted === 'learner' ? 'learner' : 'voter',
        heartbeatMs: electionMs / HEARTBEATS,
        electionMs,
        leaderPriority: this.swarm.leaderPriorities[id - 1],
        readLeases: id !== this.swarm.leaseless,
        checkpoint,
        extraEngines: this.engines.slice(1),
        sendWebhooks: this.receivers.sendWebhooks,
        limits: { ...DEFAULT_LIMITS, ...limits, maxOpenDatabases: open[(id - 1) % open.length]! },
        logger: loggerOf(name, this.run.log),
        openBackups: this.#parts.openBackups,
        openApplyThread: hasThread ? virtualThreads(this.engines, delays) : undefined,
      },
    };
  }
}

function describe({ name, wanted, node, process }: Machine): string {
  if (node === null) return `${name} (${wanted}) is ${process.alive ? 'not open' : 'down'}`;
  const { raft, stateMachine } = node.inside.replica;
  const { replica, members, waiting } = node.service.status();
  const known = members.map((one) => `${one.id}:${one.replica}${one.voter ? '' : ' learner'}`);
  const joint = raft.membership.outgoing.length > 0 ? ', joint' : '';
  const log = `last ${raft.lastIndex}, commit ${raft.commit}, applied ${stateMachine.applied.index}`;
  return `${name} (${wanted}) ${replica}: ${raft.role} in term ${raft.term}, ${log}; members ${known.join(', ')}${joint}; ${waiting}`;
}

export function loggerOf(name: string, log: Run['log']): Logger {
  if (log === undefined) return silentLogger;
  const write: Logger['info'] = (event, fields) =>
    log(`${name} ${event} ${JSON.stringify(fields ?? {})}`);
  return { debug: write, info: write, warn: write, error: write };
}
