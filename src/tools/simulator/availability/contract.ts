/** The interfaces of an availability run: its outages, and the probes that stand for the kinds of client. */
import type { Client } from '../../../client/contract.ts';
import type { ObserverService } from '../../../observer/contract.ts';
import type { Dialer } from '../../../platform/links.ts';
import type { ConnectOptions } from '../../../runtime/connect.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Machine } from '../cluster/machine.ts';
import type { VirtualProcess } from '../virtual/process.ts';
import type { Random } from '../virtual/random.ts';

/** The longest wait of any call while a majority is healthy and reachable. */
export const MAX_WAIT_MS = 4000;

/** A fault that leaves a healthy majority, and every client a way to it. */
export interface Outage {
  readonly name: string;
  /** The node that clients use first. */
  readonly target: 'leader' | 'follower';
  /** Runs before the clients start. */
  prepare?(context: OutageContext): Promise<void>;
  /** Resolves when the outage is over. The run then heals the network. */
  inject(context: OutageContext): Promise<void>;
}

export interface OutageContext {
  readonly cluster: Cluster;
  readonly random: Random;
  readonly target: Machine;
  /** The other nodes. The leader is first, unless it is the target. */
  readonly peers: readonly Machine[];
  /** A client that is no probe, and that network faults spare. */
  readonly admin: Client;
  /** Creates another such client, which starts at the target. The run closes it. */
  connect(options?: ConnectOptions): Client;
  /** The process names of the probes. */
  readonly clients: readonly string[];
  /** Silences the probes' open connections, as when a NAT drops them. New connections work. */
  forgetConnections(): void;
  /** Waits so long that a call which lasts until the outage ends exceeds `MAX_WAIT_MS`. */
  hold(): Promise<void>;
}

/** One kind of client. A new one is created for each outage. */
export interface Probe {
  readonly name: string;
  /** Its steps wait for the next event, so they follow each other without a pause. */
  readonly subscribes?: boolean;
  /** Returns the step that is repeated during the outage. It must succeed within `MAX_WAIT_MS`. */
  open(context: ProbeContext): Promise<Step> | Step;
}

export type Step = () => Promise<unknown>;

/** The statement of `ProbeContext.write`. */
export type Insert = (sql: string, params: [string, number]) => Promise<{ readonly index: number }>;

export interface ProbeContext {
  readonly name: string;
  readonly cluster: Cluster;
  readonly process: VirtualProcess;
  /** The process's dialer, subject to `forgetConnections`. */
  readonly dialer: Dialer;
  /** The URLs of all nodes. The outage's target is first. */
  readonly urls: readonly string[];
  /** The nodes other than the outage's target. */
  readonly peers: readonly Machine[];
  /** The counter in the table `tick` and the topic `tick`, which another client increments continuously. */
  readonly tick: { readonly started: number; readonly acknowledged: number };
  connect(options?: ConnectOptions): Client;
  /** Starts an observer that replicates from the outage's target, and resolves when it is ready. */
  observe(): Promise<ObserverService>;
  /** `release` is called after the outage, before the process is killed. */
  onStop(release: () => void): void;
  /** Inserts the probe's next row. After the outage, each must exist once, in the order of these calls. */
  write(insert: Insert): ReturnType<Insert>;
  /** Checks that a read returns all of the probe's rows. */
  readOwnWrites(read: (sql: string, params: [string]) => Promise<unknown>): Promise<void>;
}
