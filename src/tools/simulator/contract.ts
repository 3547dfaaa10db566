/**
 * The interface between the simulator and its workloads.
 * A workload is an application: it accesses the cluster only through clients. To stay
 * deterministic, it takes time and randomness from its context, and awaits only `sleep` and client
 * calls (no `import()`, no WebCrypto).
 */
import type { Engine } from '../../../wasm/engine.ts';
import type { Message } from '../../api/modules/webhooks/post.ts';
import type { Client } from '../../client/contract.ts';
import type { TokenOptions } from '../../client/modules/tokens.ts';
import type { OfflineNode } from '../../features/devices/offline/contract.ts';
import type { ConnectOptions } from '../../runtime/connect.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { SqlInput } from '../../wire/value.ts';
import type { Random } from './virtual/random.ts';

/** The database of the workloads in runs that do not use `main`, and those of the `databases` workload. Only they have URLs. */
export const TENANT = 'tenant';
export const MANAGED_DATABASES: readonly string[] = ['db-a', 'db-b', 'db-c'];

/** A load generator with its oracle. */
export interface Workload {
  /**
   * The name for `--workloads`. Workloads share a cluster, so each must use its own tables, keys
   * and topics.
   */
  readonly name: string;
  /**
   * The required feature level, if it is above the floor. In an upgrade run, setup waits until the cluster has reached it.
   */
  readonly level?: number;
  /** The workload needs authentication and `createToken`. */
  readonly needsSecret?: boolean;
  /** The workload needs `addDevice`. */
  readonly needsDevices?: boolean;
  /** Its actors may use embedded clients, which change with each restart of their node. */
  readonly embeds?: boolean;
  /** The workload needs `engine`. */
  readonly needsEngine?: boolean;
  /**
   * The workload creates databases, and its clients connect to `main`. It is drawn separately from the others, which may
   * then run in a named database.
   */
  readonly managesDatabases?: boolean;
  create(context: WorkloadContext): WorkloadRun;
}

/**
 * One workload in one run. A thrown `Violation` is a safety failure, and any other error is a
 * crash.
 */
export interface WorkloadRun {
  /** Runs while no fault is active. */
  setup(): Promise<void>;
  /**
   * Run concurrently under faults. Each loops while `context.running` and must finish soon
   * afterwards. The cluster is healed by then, so an actor that does not finish indicates a hanging
   * call.
   */
  readonly actors: readonly (() => Promise<void>)[];
  /**
   * Runs on the healed cluster after all actors have finished: makes the final reads and checks the
   * history.
   */
  check(): Promise<void>;
  /**
   * In runs with backups, the cluster is restored to a random point after `check`. Nothing may be
   * written from the end of `check` until this is called.
   */
  checkRestored?(): Promise<void>;
}

export interface SimulatedClientOptions extends Omit<ConnectOptions, 'runtime'> {
  /** The seed nodes. Default: all of `context.nodes`, in random order. */
  readonly nodes?: readonly number[] | undefined;
  /** The database in the URLs. Default: that of the workload. */
  readonly database?: string | undefined;
  /** Replaces `connect`, for example with that of an earlier release. */
  readonly connectWith?: (urls: readonly string[], options: ConnectOptions) => Client;
}

/** A statement that is posted to one node. */
export interface PostedWrite {
  readonly sql: string;
  readonly params: SqlInput[];
  /** Idempotency key. */
  readonly key?: string | undefined;
  readonly timeoutMs: number;
}

/** A device in offline mode, with its own disk and clock. It is subject to network faults. */
export interface SimulatedDevice {
  /** Starts it, after a power cut if it is running. Calls on its earlier clients never finish. */
  start(): Promise<OfflineNode>;
  /** Stores the replica. */
  checkpoint(): Promise<void>;
  /** With `deaf`, its requests arrive but no responses. `offline` breaks its connections. */
  setLink(link: 'online' | 'deaf' | 'offline'): void;
  jumpClock(ms: number): void;
  /** Returns a stopped device with a copy of this one's disk. */
  copy(): SimulatedDevice;
}

/** The workload's database on a node or the observer. */
export interface SimulatedReplica {
  readonly machine: StateMachine;
  /** Identifies the page store. A restart or a snapshot replaces it, and makes its pins unreadable. */
  readonly store: object;
}

/** Handles a webhook request. False simulates an error status. */
export type Receiver = (message: Message) => Promise<boolean>;

/**
 * The faults that are possible in this run, for oracles that depend on them. Acknowledged writes
 * must survive in every run.
 */
export interface Conditions {
  /** Wall clocks may jump by hours in either direction. */
  readonly clockJumps: boolean;
  /** How far the wall clock of one node is off for the whole run. */
  readonly clockErrorMs?: number;
  /** Maximum clock drift, in parts per million. */
  readonly driftPpm: number;
  /** Nodes may restart, including all of them simultaneously. */
  readonly restarts: boolean;
  /** The cluster may at times have a single voter. */
  readonly soleVoter: boolean;
  /** No faults are injected, so no request is resent or overtaken on its way to the log. */
  readonly faultFree?: boolean;
  /** The cluster may switch to an engine that generates other random numbers. */
  readonly engineSwitches?: boolean;
  /** Some nodes have no apply thread. */
  readonly lacksThreads?: boolean;
  /** The cluster has continuous backups. */
  readonly backups?: boolean;
}

export interface WorkloadContext {
  /** The workload's own stream. Use `split` to derive one per actor. */
  readonly random: Random;
  readonly conditions: Conditions;
  /** SQLite, for an oracle's own database. Absent when nodes are real processes. */
  readonly engine?: Engine | undefined;
  /**
   * The ids of the nodes that clients know. Some may be learners, down or removed at times; all
   * serve after healing.
   */
  readonly nodes: readonly number[];
  /** The observer's id for the `nodes` option of `connect`, if the run has an observer. */
  readonly observer?: number | undefined;
  /** False once the fault phase is over. */
  readonly running: boolean;
  /** True time, milliseconds since the world began. */
  nowMs(): number;
  /** A strictly increasing counter, which orders events within one millisecond. */
  stamp(): number;
  sleep(ms: number): Promise<void>;
  /** Creates a remote client in its own process, subject to network faults. The run closes it. */
  connect(options?: SimulatedClientOptions): Client;
  /**
   * Places an actor in the process of a node, taking the nodes in rotation. Returns a function that gives its embedded
   * client, or undefined while the node is down. Returns undefined for an actor that stays remote.
   */
  embed?(timeoutMs: number): (() => Client | undefined) | undefined;
  /**
   * Sends a write without a session to `node`, like `POST /v1/execute`. Fails with `NO_QUORUM` (not
   * applied) if the node is down, and with `TIMEOUT` (unknown) if it does not respond.
   */
  post(node: number, write: PostedWrite): Promise<CommandOutcome>;
  /**
   * Creates a token at `node`, like `POST /v1/tokens`, from seeded random bytes. Absent when nodes
   * are real processes.
   */
  createToken?(node: number, name: string, options: TokenOptions): Promise<string>;
  /**
   * Makes a node miss all messages of the other nodes for `deafMs`, and then cuts it off from them for `cutMs`. Its clients
   * stay connected. Absent when nodes are real processes.
   */
  strand?(node: number, deafMs: number, cutMs: number): Promise<void>;
  /** Registers a webhook receiver and returns its URL. Absent when nodes are real processes. */
  serve?(receiver: Receiver): string;
  /** Creates a stopped device with an empty disk. Absent when nodes are real processes. */
  addDevice?(): SimulatedDevice;
  /**
   * Starts an observer of a database, whose states are compared with the cluster's. Returns a function that stops it.
   * Absent when nodes are real processes.
   */
  observe?(database: string): () => void;
  /**
   * For the drop-in drivers, which read the pages of a local replica. Undefined while that is down or has no data. Absent
   * when nodes are real processes.
   */
  replicaAt?(node: number): SimulatedReplica | undefined;
  /** Runs `check` after every event, until the run ends. Absent when nodes are real processes. */
  always?(check: () => void): void;
  /**
   * Increments a summary counter such as `writes` or `unknown`, which is prefixed with the
   * workload's name.
   */
  count(what: string, by?: number): void;
}

/** A guarantee was violated. The message names it, with the calls or values that prove it. */
export class Violation extends Error {
  override readonly name = 'Violation';
}

/** Throws a `Violation` unless `holds`. A failed `assert`, by contrast, counts as a crash. */
export function demand(holds: unknown, message: string | (() => string)): asserts holds {
  if (!holds) throw new Violation(typeof message === 'function' ? message() : message);
}
