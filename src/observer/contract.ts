/**
 * Interface of an observer: a read replica outside the membership. It follows a cluster over the
 * client protocol, stores the database without sessions or secrets, serves reads locally and
 * forwards everything else.
 */

import type { Engine, ReadFunctions } from '../../wasm/engine.ts';
import type { ClientRuntime } from '../client/remote/runtime.ts';
import type { NodeLimits } from '../config/limits.ts';
import type { LinkStatus } from '../flow/contract.ts';
import type { NodeService } from '../node/contract.ts';
import type { Probes } from '../node/metrics/monitor.ts';
import type { OpenThreads, ThreadPool } from '../node/reads/thread-pool.ts';
import type { NodeStorage } from '../node/recovery/recover.ts';
import type { OpenApplyThread } from '../node/replica/apply-thread.ts';
import type { Platform } from '../platform/contract.ts';
import type { Logger } from '../platform/logger.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import type { QuorliteError } from '../util/error.ts';
import type { TokenFunction } from '../wire/access/token-format.ts';
import type { LogIndex } from '../wire/entry.ts';
import type { SchemaCheck } from './schema-check.ts';
import type { PageSeed } from './staged-pages.ts';

/**
 * An observer stores its identity and checkpoints. It has no log, and fetches the entries after its
 * checkpoint again.
 */
export type ObserverStorage = Pick<
  NodeStorage,
  'identity' | 'snapshots' | 'openPages' | 'pageCache' | 'folder' | 'files'
>;

export interface ObserverOptions {
  /** Initial nodes of the cluster, each with `/databases/NAME` unless it follows `main`. Others are discovered through them. */
  readonly urls: readonly string[];
  /** Null if the cluster requires no token. */
  readonly token: string | TokenFunction | null;
  /** The user of the tokens, if it is known in advance. JWTs must have it as their subject. */
  readonly user?: string | undefined;
  /** For a caller that decides itself whether the stored data may be read. See `login.ts`. */
  readonly ignoresLogin?: boolean | undefined;
  readonly platform: Platform;
  /** Opens connections to the nodes. */
  readonly runtime: ClientRuntime;
  /** This or one of `extraEngines` must be the cluster's engine. */
  readonly engine: Engine;
  readonly extraEngines?: readonly Engine[] | undefined;
  /** See `PartOptions`. */
  readonly downloadPrevious?: (() => Promise<void>) | undefined;
  readonly storage: ObserverStorage;
  /** For empty storage. The first snapshot then transfers only the pages that differ. */
  readonly seed?: PageSeed | undefined;
  readonly limits: NodeLimits;
  /** JavaScript functions that reads may call. */
  readonly functions?: ReadFunctions | undefined;
  readonly monitor?: Pick<Probes, 'statements'> | undefined;
  readonly logger: Logger;
  /** Bytes of entries, and milliseconds, after which a checkpoint is due. */
  readonly checkpoint: { readonly bytes: number; readonly ms: number };
  /** Whether each write through this observer is stored in a checkpoint before it is acknowledged. */
  readonly storesWrites: boolean;
  /**
   * If positive, the observer hibernates: the feeder buffers entries for this long, the observer
   * does not poll, and a local read that needs fresh data catches up first. With 0, entries arrive
   * immediately.
   */
  readonly wakeMs: number;
  /** The CPU time after which the platform resets this observer. Unlimited if 0 or absent. */
  readonly cpuMs?: number | undefined;
  /** Threads for long reads; absent where the runtime has none. */
  readonly openThreads?: OpenThreads | undefined;
  /** Threads for slow entries; absent where the runtime has none. */
  readonly openApplyThread?: OpenApplyThread | undefined;
}

/** The replication status of an observer. */
export interface ObserverState {
  /** The cluster id, or `''` before the observer has received any data. */
  readonly history: string;
  /** The last applied log index. */
  readonly index: LogIndex;
  /** The URL of the node that the observer replicates from, or null while it is not connected. */
  readonly feeder: string | null;
  /** What the observer is waiting for, or `''` while it replicates normally. */
  readonly waiting: string;
  /** The completed share of the download by which it catches up, from 0 to 0.99. Null while it keeps up. */
  readonly downloadProgress: number | null;
  /** Whether it is connected over a link with less than 2 Mbit/s, or a round trip of 300 ms or more. */
  readonly slowLink: boolean;
  /** Replication statistics since the observer started. */
  readonly counters: ObserverCounters;
}

/** The replication statistics of an observer. */
export interface ObserverCounters {
  /** Snapshots installed. */
  snapshots: number;
  /** Database pages received in snapshots. */
  snapshotPages: number;
  /** Bytes received from source nodes. */
  feedBytes: number;
  /** Log entries applied. */
  entries: number;
  /** Connections established to a source node. */
  feeders: number;
  /** The number of times that the local database differed from the cluster's and a repair was started. */
  repairs: number;
}

export function newCounters(): ObserverCounters {
  return { snapshots: 0, snapshotPages: 0, feedBytes: 0, entries: 0, feeders: 0, repairs: 0 };
}

/** Who is using an observer. */
export interface ObserverLogin {
  /** False while the stored data may be another user's. */
  readonly mayRead: boolean;
  /** The token function has returned no token yet, and the option `user` is not set. */
  readonly isUnknown: boolean;
  /** Without `mayRead`, the step that makes the stored data readable. */
  readonly hint: string;
  /** With `mayRead`, the user as the cluster has last named it (`StreamWelcome.user`); null if it has not yet. */
  readonly user: string | null;
  /** Whether `cluster` was followed with another API secret than the latest one. */
  hadOtherSecret(cluster: string): boolean;
}

/** Builds on an observer's state, as offline mode does. */
export interface ObserverFollower {
  /** The user of its own stored state (`StreamWelcome.user`), if it knows one. */
  readonly storedUser: string | undefined;
  /** Entries were applied, or the connection has changed. */
  changed(): void;
  /** Called about ten times a second. */
  tick(): void;
  /** The state machine is about to be closed and replaced. */
  replacing(): void;
  /** The observer has failed or is shutting down. Its state machine is still open. */
  stop(error: QuorliteError): void;
  /** The last event of a shutdown. */
  close(done: () => void): void;
}

/** A follower's access to its observer. */
export interface ObserverInside extends Pick<NodeService, 'whenFresh'> {
  readonly machine: StateMachine;
  /** Whether `machine` has caught up with `cluster`, in this run or an earlier one, and the login may read it. */
  readonly hasData: boolean;
  /** Whether a source node has sent the pages or confirmed their hash in this run. */
  readonly isVerified: boolean;
  /** The cluster and database of the data (`originOf`). */
  readonly cluster: string;
  /** The last applied log index that may have changed the data. */
  readonly changedIndex: LogIndex;
  /** The log index of the newest checkpoint. */
  readonly storedIndex: LogIndex;
  /** Differs for each start. */
  readonly boot: string;
  /** The user of the feed's connection (`StreamWelcome.user`); null while there is none. */
  readonly user: string | null;
  /** A shared replica has none, because its rows name their user. */
  readonly login?: ObserverLogin;
  readonly connectionError: QuorliteError | null;
  transfer(): Pick<ObserverState, 'downloadProgress' | 'slowLink'>;
  /** The connection that `send` uses, if there is one. */
  readonly sendLink: LinkStatus | null;
  /** The latest error after which `send` is still retrying an upload. */
  readonly uploadProblem: QuorliteError | null;
  readonly threads: ThreadPool | undefined;
  /** A `Device` needs it. A shared replica gets it from `openCheckedReplica`. */
  readonly checkSchema?: SchemaCheck;
  /** Like `write`, but does not wait until the write is applied locally. */
  send: NodeService['write'];
  /** Calls `done` when a checkpoint has the applied index `index`, or cannot be written. */
  store(index: LogIndex, done: (error: QuorliteError | null) => void): void;
  /** Stops the observer. */
  fail(error: Error): void;
  follow(follower: ObserverFollower): void;
}

/** A running observer. To clients and the API it is a node. */
export interface ObserverService extends NodeService {
  readonly internals: ObserverInside;
  observing(): ObserverState;
  /** Retries pending connections immediately, after the device resumes or comes back online. */
  wake(): void;
}
