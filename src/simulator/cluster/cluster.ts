/** The machines of a run, how their nodes are configured, and when the cluster is whole. */
import type { Engine } from '../../../wasm/engine.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import type { OpenBackups } from '../../node/node-options.ts';
import { type Logger, silentLogger } from '../../telemetry/logger.ts';
import type { Run } from '../run.ts';
import type { Swarm } from '../swarm.ts';
import { Machine, type MachineHost, type Release } from './machine.ts';
import { Receivers } from './receivers.ts';
import type { VirtualNode, VirtualNodeOptions } from './virtual-node.ts';

/** Heartbeats within an election timeout. */
const HEARTBEATS = 5;
const SECRET_API = 'a secret that opens everything';

/** What the nodes of a run are made of. */
export interface ClusterParts {
  readonly engine: Engine;
  /** What machines run when they are made. */
  readonly release: Release;
  readonly openBackups: OpenBackups | undefined;
}

/** See the file's comment. */
export class Cluster implements MachineHost {
  readonly run: Run;
  readonly swarm: Swarm;
  readonly machines: Machine[] = [];
  /** The machines that it was founded with: clients know these. */
  readonly founders: readonly Machine[];
  readonly receivers: Receivers;
  /** What new machines run. */
  release: Release;
  readonly #parts: ClusterParts;
  readonly #listeners: ((machine: Machine, node: VirtualNode) => void)[] = [];
  #isFounded = false;

  constructor(run: Run, swarm: Swarm, parts: ClusterParts) {
    this.run = run;
    this.swarm = swarm;
    this.release = parts.release;
    this.#parts = parts;
    this.receivers = new Receivers(run);
    this.founders = Array.from({ length: swarm.voters + swarm.learners }, (_, at) =>
      this.add(at < swarm.voters ? 'voter' : 'learner'),
    );
    run.always(() => {
      this.#isFounded ||= this.isWhole;
      for (const machine of this.machines) machine.supervise();
    });
  }

  /** Starts another machine, whose node asks to join. */
  add(wanted: Machine['wanted']): Machine {
    const machine = new Machine(this, this.machines.length + 1, wanted, this.release);
    this.machines.push(machine);
    return machine;
  }

  /** The API secret, if nodes ask for one. */
  get secret(): string | undefined {
    return this.swarm.access === 'open' ? undefined : SECRET_API;
  }

  /** The machines that shall be members. */
  get members(): Machine[] {
    return this.machines.filter(({ wanted }) => wanted !== 'out');
  }

  get voters(): Machine[] {
    return this.machines.filter(({ wanted }) => wanted === 'voter');
  }

  /** Whether a majority is left when a voter loses its data. */
  get canSpareOne(): boolean {
    return this.voters.length >= 3;
  }

  /** Who believes to lead, in the highest term; paused or not. */
  get leader(): Machine | null {
    let [leader, term] = [null as Machine | null, 0];
    for (const machine of this.machines) {
      const raft = machine.node?.inside.replica.raft;
      if (raft?.role === 'leader' && raft.term > term) [leader, term] = [machine, raft.term];
    }
    return leader;
  }

  /** All that shall be members run, have lost nothing, and know each other's present replicas in the roles that are wanted. */
  get isWhole(): boolean {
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

  /** A line for each machine, for the message of a failure. */
  describe(): string {
    return this.machines.map((machine) => `\n  ${describe(machine)}`).join('');
  }

  /** `listener` gets each life of each node. */
  onOpened(listener: (machine: Machine, node: VirtualNode) => void): void {
    this.#listeners.push(listener);
  }

  opened(machine: Machine, node: VirtualNode): void {
    for (const listener of this.#listeners) listener(machine, node);
  }

  configure({ id, name, wanted }: Machine): VirtualNodeOptions {
    const { electionMs, checkpoint, limits, sync, segmentBytes } = this.swarm;
    // Whoever is configured is waited for at the founding, as a voter.
    const known = this.machines.filter(
      (machine) => this.#isFounded || machine.wanted === 'voter' || machine.id === id,
    );
    return {
      node: id,
      configured: known.map((machine) => machine.id),
      engine: this.#parts.engine,
      sync,
      segmentBytes,
      secretApi: this.secret,
      options: {
        role: wanted === 'learner' ? 'learner' : 'voter',
        heartbeatMs: electionMs / HEARTBEATS,
        electionMs,
        checkpoint,
        sendWebhooks: this.receivers.sendWebhooks,
        limits: { ...DEFAULT_LIMITS, ...limits },
        logger: loggerOf(name, this.run.log),
        openBackups: this.#parts.openBackups,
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

/** Writes into the story of a run, behind `name`. */
export function loggerOf(name: string, log: Run['log']): Logger {
  if (log === undefined) return silentLogger;
  const write: Logger['info'] = (event, fields) =>
    log(`${name} ${event} ${JSON.stringify(fields ?? {})}`);
  return { debug: write, info: write, warn: write, error: write };
}
