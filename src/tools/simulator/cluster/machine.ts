/**
 * One machine of a simulated cluster, with the supervisor of its node. A node that stops or fails
 * to start is restarted if an injected fault explains it. Otherwise the run fails.
 */

import { engineChangeCode } from '../../../node/engine-change/code.ts';
import { checkQuorumWithout } from '../../../node/members/auto-heal-check.ts';
import { DamagedStorage } from '../../../node/recovery/damaged-storage.ts';
import { silentLogger } from '../../../platform/logger.ts';
import type { Run } from '../run.ts';
import type { VirtualRuntime } from '../virtual/contract.ts';
import type { VirtualProcess } from '../virtual/process.ts';
import type { Keys } from './keys.ts';
import { serveClients, servingWith } from './virtual-clients.ts';
import {
  openVirtualNode,
  openVirtualTransport,
  urlOf,
  type VirtualNode,
  type VirtualNodeOptions,
} from './virtual-node.ts';

const RESTART_MS = 200;
/** A server closes its ports after its node has stopped, so that the last responses are sent. */
const LAST_RESPONSES_MS = 1;

/** The code of one release. It opens a node that serves peers and clients. */
export type Release = (runtime: VirtualRuntime, options: VirtualNodeOptions) => VirtualNode;

export const thisRelease: Release = (runtime, options) => {
  const node = openVirtualNode(runtime, {
    ...options,
    options: { engineChangeCode, ...options.options },
  });
  serveClients(runtime, node.service, servingWith(options.secretApi));
  return node;
};

/** The part of the cluster that a machine uses. An interface avoids an import cycle. */
export interface MachineDeps {
  readonly run: Run;
  readonly keys: Keys | null;
  /** Returns the node's configuration for one start. */
  configure(machine: Machine): VirtualNodeOptions;
  opened(machine: Machine, node: VirtualNode): void;
}

export class Machine {
  readonly id: number;
  readonly process: VirtualProcess;
  release: Release;
  /** The role that the operator intends for the node. */
  wanted: 'voter' | 'learner' | 'out';
  /** A disk operation has failed in this incarnation. */
  diskFailed = false;
  damaged = false;
  /** The node must stay down, because a fault is modifying its disk or it has been removed. */
  staysDown = false;
  readonly #cluster: MachineDeps;
  #node: VirtualNode | null = null;
  #openedAtStart = 0;

  constructor(cluster: MachineDeps, id: number, wanted: Machine['wanted'], release: Release) {
    this.#cluster = cluster;
    this.id = id;
    this.wanted = wanted;
    this.release = release;
    this.process = cluster.run.world.createProcess(`n${id}`, () => this.#open());
  }

  get name(): string {
    return this.process.name;
  }

  /** The node of the current incarnation, even if paused; null if none is open. */
  get node(): VirtualNode | null {
    return this.process.alive && this.process.starts === this.#openedAtStart ? this.#node : null;
  }

  /** Starts the process unless it is running or held. */
  start(): void {
    if (!this.process.alive && !this.staysDown) this.process.restart();
  }

  wipe(): void {
    this.process.kill();
    this.process.wipe();
    this.damaged = false;
  }

  /** Shuts down gracefully, as on SIGTERM. Returns false if that takes longer than `maxMs`. */
  async shutDown(maxMs: number): Promise<boolean> {
    const { node } = this;
    if (node !== null && !this.process.paused) {
      const { platform } = this.process;
      const exit = (): unknown =>
        platform.timers.after(LAST_RESPONSES_MS, () => this.process.exit());
      node.service.handOver!(() => node.service.shutdown(exit));
      if (!(await this.#cluster.run.until(() => this.node !== node, maxMs))) return false;
    }
    this.process.kill();
    return true;
  }

  /** Called after every event. */
  supervise(): void {
    const failure = this.node?.inside.failure;
    if (failure) this.#stopped('stops', failure);
  }

  #open(): void {
    const { process } = this;
    this.diskFailed = false;
    const options = this.#cluster.configure(this);
    if (this.release === thisRelease) this.#cluster.keys?.apply(process);
    try {
      this.#node = this.release(process, options);
    } catch (error) {
      if (!process.alive) return;
      if (this.damaged && error instanceof DamagedStorage) this.#heal(error, options);
      else this.#stopped('does not start', error);
      return;
    }
    this.#openedAtStart = process.starts;
    if (process.alive) this.#cluster.opened(this, this.#node);
  }

  #stopped(how: string, cause: unknown): void {
    const { run } = this.#cluster;
    if (!this.diskFailed && !this.damaged) {
      run.fail(new Error(`node ${this.id} ${how} although no disk fault was injected`, { cause }));
      return;
    }
    run.log?.(`${this.name} ${how}: ${cause}`);
    run.count('cluster nodes stopped by their disks');
    this.#restart();
  }

  #restart(): void {
    this.process.kill();
    this.#cluster.run.world.after(RESTART_MS, () => this.start());
  }

  /**
   * Simulates `autoHeal`: wipes the disk if the other nodes confirm that they do not need its data.
   */
  #heal({ identity }: DamagedStorage, given: VirtualNodeOptions): void {
    const { id, process } = this;
    const question = {
      node: id,
      url: urlOf(id),
      nodes: new Map(given.configured.map((node) => [node, urlOf(node)])),
      engine: given.engine,
      extraEngines: given.options.extraEngines,
      electionMs: given.options.electionMs!,
      identity,
      platform: this.process.platform,
      transport: openVirtualTransport(process, id, silentLogger),
    };
    checkQuorumWithout(question, (refusal) => {
      if (!process.alive) return;
      if (refusal === null) {
        this.#cluster.run.count('cluster damaged data set aside');
        this.wipe();
      }
      this.#restart();
    });
  }
}
