/** The cluster of one round: machines, their network, a journal, and bounded waits. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '../../../src/node/contract.ts';
import type { Random } from '../../../src/runtime/virtual/random.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { SERVER_RUNTIMES, type ServerRuntime } from '../../support/runtimes.ts';
import { canMount, mountSmallDisk } from '../../support/small-disk.ts';
import { Machine } from './machine.ts';
import { RelayedNetwork } from './network.ts';

/** The timeout of a wait, long enough for a very busy machine. */
const PATIENCE_MS = 120_000;
const POLL_MS = 100;
/** A request to a node is retried after this time. */
const ASK_MS = 5000;
/** Enough for the log, its spare segment and the checkpoints of a round. */
const VOLUME_MEGABYTES = 128;
/** Frequent enough that a node needs a snapshot after a few seconds offline. */
const CHECKPOINTS = 'bytes=256KiB,ms=2000';

/** The runtimes that are installed. */
export const RUNTIMES: readonly ServerRuntime[] = SERVER_RUNTIMES.filter(({ missing }) => !missing);

export class Site {
  readonly machines: Machine[] = [];
  readonly network = new RelayedNetwork();
  /** Names of the runtimes on which a node has served. */
  readonly served = new Set<string>();
  readonly folder: string;
  readonly #random: Random;
  /** Each start takes the next runtime, so that data and connections meet all of them. */
  readonly #runtimes: readonly ServerRuntime[];
  #starts = 0;
  #isClosed = false;

  constructor(folder: string, random: Random) {
    this.folder = folder;
    this.#random = random;
    this.#runtimes = random.shuffle(RUNTIMES);
  }

  /** Makes and starts `size` machines. One of them writes to the real disk, where a sync takes time. */
  async found(size: number): Promise<void> {
    const ports = await freePorts(size);
    const mounts = canMount();
    const unmounted = this.#random.between(1, size);
    for (let id = 1; id <= size; id++) {
      const url = `http://127.0.0.1:${ports[id - 1]}`;
      const nodes: string[] = [];
      for (const [at, port] of ports.entries()) {
        nodes.push(`${at + 1}=${at + 1 === id ? url : await this.network.relay(id, at + 1, port)}`);
      }
      const folder = join(this.folder, `node-${id}`);
      const isMounted = mounts && id !== unmounted;
      const disk = isMounted
        ? await mountSmallDisk(join(folder, 'volume'), VOLUME_MEGABYTES)
        : null;
      const args = ['--id', `${id}`, '--nodes', nodes.join(), '--checkpoint', CHECKPOINTS];
      args.push('--limits', 'minFreeBytes=16MiB');
      this.machines.push(new Machine({ id, url, folder, disk, args }));
    }
    for (const machine of this.machines) this.launch(machine);
    await this.whole();
  }

  /** Writes a line into the journal. */
  note(text: string): void {
    if (this.#isClosed) return;
    appendFileSync(join(this.folder, 'journal.log'), `${new Date().toISOString()} ${text}\n`);
  }

  /** Starts the node of a machine, and waits for nothing. */
  launch(machine: Machine): void {
    if (this.#isClosed) throw new Error('the round is over');
    const isUntried = (one: ServerRuntime): boolean =>
      !this.served.has(one.name) && this.machines.every(({ runtime }) => runtime !== one);
    const next = this.#runtimes[this.#starts++ % this.#runtimes.length]!;
    const runtime = this.#runtimes.find(isUntried) ?? next;
    this.note(`node ${machine.id} starts on ${runtime.name}`);
    machine.launch(runtime);
  }

  /** Waits until `look` gives something; throws when it never does. */
  async until<T>(what: string, look: () => T | Promise<T>): Promise<NonNullable<T>> {
    for (let waited = 0; !this.#isClosed; await sleep(POLL_MS)) {
      const began = performance.now();
      const found = await look();
      if (found) return found;
      waited += performance.now() - began + POLL_MS;
      if (waited > PATIENCE_MS) break;
    }
    throw new Error(`waited in vain until ${what}`);
  }

  /** The node's view of the cluster, or null if it does not respond. */
  async status({ node }: Machine): Promise<ClusterStatus | null> {
    return (await ask(`${node.url}/v1/cluster`)) as ClusterStatus | null;
  }

  async isReady({ node }: Machine): Promise<boolean> {
    return (await ask(`${node.url}/readyz`)) !== null;
  }

  /** Waits until all nodes serve, vote and reach the leader; returns the leader. A node that has ended is a failure. */
  whole(): Promise<Machine> {
    return this.until('all nodes serve and vote', async () => {
      let leader: Machine | null = null;
      for (const machine of this.machines) {
        const { id, node, runtime } = machine;
        if (!node.running) throw new Error(`node ${id} has ended:\n${node.output.slice(-2000)}`);
        const status = (await this.isReady(machine)) ? await this.status(machine) : null;
        const { members = [], replica, role } = status ?? {};
        if (!members.some((member) => member.replica === replica && member.voter)) return null;
        this.served.add(runtime!.name);
        const isSettled = members.length === this.machines.length;
        if (role === 'leader' && isSettled && members.every((one) => one.reachable)) {
          leader = machine;
        }
      }
      return leader;
    });
  }

  /** Ends all processes. With `keepsData` what they stored is copied to `data` in the folder of each. */
  async close(keepsData: boolean): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.machines.map(({ node }) => node.stop('SIGKILL')));
    this.network.close();
    for (const machine of this.machines) {
      try {
        if (keepsData) machine.copyData('data');
      } catch {
        // It has none: the failure came before its first start, or after it was wiped.
      }
      machine.disk?.close();
    }
  }
}

/** The JSON of a successful response, otherwise null. */
async function ask(url: string): Promise<unknown> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(ASK_MS) });
    const body: unknown = await response.json();
    return response.ok ? body : null;
  } catch {
    return null;
  }
}
