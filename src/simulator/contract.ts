/**
 * What a workload of the simulator is given and what it gives. A workload is an application: it knows the cluster through
 * clients alone. It takes time and chance from its context and awaits nothing but `sleep` and clients (no `import()`, no
 * WebCrypto), so that a seed repeats its run.
 */
import type { Client } from '../client/contract.ts';
import type { ConnectOptions } from '../client/remote/connect.ts';
import type { TokenOptions } from '../modules/tokens/client.ts';
import type { Message } from '../modules/webhooks/post.ts';
import type { Random } from '../runtime/virtual/random.ts';
import type { CommandOutcome } from '../wire/result.ts';
import type { SqlInput } from '../wire/value.ts';

/** A kind of load, with the oracle that judges it. */
export interface Workload {
  /** As `--workloads` names it. Its tables, keys and topics are its own: several workloads share a cluster. */
  readonly name: string;
  /** The feature level that it needs. In a run that upgrades, it is set up when the cluster has got there. */
  readonly level: number;
  /** It needs nodes that ask for tokens, and `createToken`. */
  readonly needsSecret?: boolean;
  create(context: WorkloadContext): WorkloadRun;
}

/** One workload in one run. A `Violation` that it throws is a failure of safety, any other error a crash. */
export interface WorkloadRun {
  /** Runs while no fault is under way. */
  setup(): Promise<void>;
  /**
   * Run side by side under faults. Each goes on while `context.running`, and ends soon afterwards: the cluster is healed by
   * then, and an actor that does not end is a call that hangs.
   */
  readonly actors: readonly (() => Promise<void>)[];
  /** Runs on the healed cluster when all actors have ended: final reads, and the verdict on the history. */
  check(): Promise<void>;
}

/** How a workload's client is made. */
export interface SimulatedClientOptions extends Omit<ConnectOptions, 'runtime'> {
  /** The nodes whose URLs it is given; default all of `context.nodes`, in an order of its own. */
  readonly nodes?: readonly number[] | undefined;
}

/** A statement that is posted to one node. */
export interface PostedWrite {
  readonly sql: string;
  readonly params: SqlInput[];
  /** Its idempotency key. */
  readonly key?: string | undefined;
  readonly timeoutMs: number;
}

/** Takes a request of a webhook; false for a status that is no success. */
export type Receiver = (message: Message) => Promise<boolean>;

/** What may befall this run, for oracles whose promise depends on it. What was acknowledged is never lost in any run. */
export interface Conditions {
  /** Wall clocks of nodes may jump, by hours and both ways. */
  readonly clockJumps: boolean;
  /** No clock runs faster or slower than true time by more than this, parts per million. */
  readonly driftPpm: number;
  /** Nodes may lose their memory, all of them at once too. */
  readonly restarts: boolean;
  /** The cluster may have one voter only, at times. */
  readonly soleVoter: boolean;
  /** The feature level at which the cluster is founded. */
  readonly firstLevel: number;
}

/** What a workload is given. */
export interface WorkloadContext {
  /** A stream of its own; `split` gives each actor one. */
  readonly random: Random;
  readonly conditions: Conditions;
  /** Numbers of the nodes that clients know. Some may be learners, down or removed at times; all serve in the end. */
  readonly nodes: readonly number[];
  /** What stands among `nodes` of `connect` for an observer; absent where there is none. */
  readonly observer?: number | undefined;
  /** False from the end of the faults on. */
  readonly running: boolean;
  /** True time, milliseconds since the world began. */
  nowMs(): number;
  /** A number greater than all that were given before: it orders what happens within one moment. */
  stamp(): number;
  sleep(ms: number): Promise<void>;
  /** A remote client in a process of its own, whose connections suffer as those of nodes do. It is closed with the run. */
  connect(options?: SimulatedClientOptions): Client;
  /**
   * A write without a session, as `POST /v1/execute` makes it at node `node`. When that is down the answer is `NO_QUORUM`, not
   * applied; when it does not answer, `TIMEOUT`, unknown.
   */
  post(node: number, write: PostedWrite): Promise<CommandOutcome>;
  /** Makes a token as `POST /v1/tokens` does at node `node`, of bytes that follow from the seed. Absent where nodes are processes. */
  createToken?(node: number, name: string, options: TokenOptions): Promise<string>;
  /** The URL at which leaders reach `receiver`. Absent where nodes are processes. */
  serve?(receiver: Receiver): string;
  /** Adds to a figure of the summary, such as `writes` or `unknown`; it is shown behind the workload's name. */
  count(what: string, by?: number): void;
}

/** A promise of the product was broken. The message says which, with the calls or values that show it. */
export class Violation extends Error {
  override readonly name = 'Violation';
}
