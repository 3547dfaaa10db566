/**
 * One machine of a simulated cluster, with the supervisor of its node. A node that stops or does not start is started again
 * when something was done to it that explains this, and fails the run otherwise.
 */
import { engineOf } from '../../node/members/engine-name.ts';
import { askExpendable } from '../../node/members/expendable.ts';
import { DamagedStorage } from '../../node/recovery/remedy.ts';
import type { VirtualProcess, VirtualRuntime } from '../../runtime/virtual/contract.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import type { Run } from '../run.ts';
import { serveClients, servingWith } from './virtual-clients.ts';
import {
  openVirtualNode,
  openVirtualTransport,
  urlOf,
  type VirtualNode,
  type VirtualNodeOptions,
} from './virtual-node.ts';

/** How long a supervisor waits before it starts a node again. */
const RESTART_MS = 200;
/** A server closes its ports behind its node, so that the last answers leave. */
const LAST_ANSWERS_MS = 1;

/** The code of a release: opens a node that serves peers and clients. */
export type Release = (runtime: VirtualRuntime, options: VirtualNodeOptions) => VirtualNode;

/** This release. */
export const thisRelease: Release = (runtime, options) => {
  const node = openVirtualNode(runtime, options);
  serveClients(runtime, node.service, servingWith(options.secretApi));
  return node;
};

/** What a machine needs of its cluster. */
export interface MachineHost {
  readonly run: Run;
  /** The configuration of its node, as of a start. */
  configure(machine: Machine): VirtualNodeOptions;
  opened(machine: Machine, node: VirtualNode): void;
}

/** See the file's comment. */
export class Machine {
  readonly id: number;
  readonly process: VirtualProcess;
  release: Release;
  /** What the operator wants its node to be. */
  wanted: 'voter' | 'learner' | 'out';
  /** Its disk has refused something to this life. */
  diskFailed = false;
  /** Its disk holds other bytes than were written. */
  damaged = false;
  /** Nobody starts it: somebody works on its disk, or its removal is complete. */
  held = false;
  readonly #host: MachineHost;
  #node: VirtualNode | null = null;
  #life = 0;

  constructor(host: MachineHost, id: number, wanted: Machine['wanted'], release: Release) {
    this.#host = host;
    this.id = id;
    this.wanted = wanted;
    this.release = release;
    this.process = host.run.world.createProcess(`n${id}`, () => this.#open());
  }

  get name(): string {
    return this.process.name;
  }

  /** The node of this life, paused or not; null while there is none. */
  get node(): VirtualNode | null {
    return this.process.alive && this.process.starts === this.#life ? this.#node : null;
  }

  /** Starts it unless it runs, or shall not. */
  start(): void {
    if (!this.process.alive && !this.held) this.process.restart();
  }

  /** Kills it and gives it an empty disk. */
  wipe(): void {
    this.process.kill();
    this.process.wipe();
    this.damaged = false;
  }

  /** Lets its node hand over and flush, as SIGTERM does; false when that has not ended after `maxMs`. */
  async shutDown(maxMs: number): Promise<boolean> {
    const { node } = this;
    if (node !== null && !this.process.paused) {
      const { platform } = this.process;
      node.service.shutdown(() =>
        platform.timers.after(LAST_ANSWERS_MS, () => this.process.exit()),
      );
      if (!(await this.#host.run.until(() => this.node !== node, maxMs))) return false;
    }
    this.process.kill();
    return true;
  }

  /** Called behind every event. */
  supervise(): void {
    const failure = this.node?.inside.failure;
    if (failure) this.#stopped('stops', failure);
  }

  #open(): void {
    const { process } = this;
    this.diskFailed = false;
    const options = this.#host.configure(this);
    try {
      this.#node = this.release(process, options);
    } catch (error) {
      if (!process.alive) return;
      if (this.damaged && error instanceof DamagedStorage) this.#heal(error, options);
      else this.#stopped('does not start', error);
      return;
    }
    this.#life = process.starts;
    if (process.alive) this.#host.opened(this, this.#node);
  }

  #stopped(how: string, cause: unknown): void {
    const { run } = this.#host;
    if (!this.diskFailed && !this.damaged) {
      run.fail(new Error(`node ${this.id} ${how} although no disk fault was injected`, { cause }));
      return;
    }
    run.log?.(`${this.name} ${how}: ${cause}`);
    run.count('cluster nodes stopped by their disks');
    this.#startAgain();
  }

  #startAgain(): void {
    this.process.kill();
    this.#host.run.world.after(RESTART_MS, () => this.start());
  }

  /** What `autoHeal` does: it begins anew when the others can do without its data. */
  #heal({ identity }: DamagedStorage, given: VirtualNodeOptions): void {
    const { id, process } = this;
    const question = {
      node: id,
      url: urlOf(id),
      nodes: new Map(given.configured.map((node) => [node, urlOf(node)])),
      engine: engineOf(given.engine),
      electionMs: given.options.electionMs!,
      identity,
      platform: this.process.platform,
      transport: openVirtualTransport(process, id, silentLogger),
    };
    askExpendable(question, (refusal) => {
      if (!process.alive) return;
      if (refusal === null) {
        this.#host.run.count('cluster damaged data set aside');
        this.wipe();
      }
      this.#startAgain();
    });
  }
}
