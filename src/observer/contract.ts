/**
 * The contract of an observer: a node outside the membership that follows a cluster over the client protocol, holds the
 * database and nothing of other people's, reads locally and sends everything else to the cluster.
 */

import type { Engine } from '../../wasm/engine.ts';
import type { ClientRuntime } from '../client/remote/runtime.ts';
import type { NodeLimits } from '../config/limits.ts';
import type { NodeService } from '../node/contract.ts';
import type { OpenThreads } from '../node/reads/thread-pool.ts';
import type { NodeStorage } from '../node/recovery/recover.ts';
import type { OpenApplyThread } from '../node/replica/apply-thread.ts';
import type { Platform } from '../platform/contract.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { LogIndex } from '../wire/entry.ts';

/** What an observer keeps: who it is, and checkpoints. It has no log: what is behind its checkpoint it asks for again. */
export type ObserverStorage = Pick<NodeStorage, 'identity' | 'snapshots' | 'openPages'>;

/** What an observer is opened with. */
export interface ObserverOptions {
  /** Nodes of the cluster; others are learned from them. */
  readonly urls: readonly string[];
  /** Null where the nodes ask for none. */
  readonly token: string | null;
  readonly platform: Platform;
  /** Connections to the nodes. */
  readonly runtime: ClientRuntime;
  /** The engine of the cluster: another one is refused. */
  readonly engine: Engine;
  readonly storage: ObserverStorage;
  readonly limits: NodeLimits;
  readonly logger: Logger;
  /** Bytes of entries, and milliseconds, after which a checkpoint is due. */
  readonly checkpoint: { readonly bytes: number; readonly ms: number };
  /** Whether each write through this observer is stored in a checkpoint before it is acknowledged. */
  readonly storesWrites: boolean;
  /**
   * An observer that sleeps: entries are gathered for so long before they wake it, it says nothing by itself, and
   * a local read that must not be old catches up first. 0: entries come at once.
   */
  readonly wakeMs: number;
  /** Threads for long reads; absent where the runtime has none. */
  readonly openThreads?: OpenThreads | undefined;
  /** Threads for what takes long to apply; absent where the runtime has none. */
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

/** A running observer: a node as clients and the API see it, and more. */
export interface ObserverService extends NodeService {
  observing(): ObserverState;
  /** The platform woke up, or is online again: what was waited for is tried at once. */
  wake(): void;
}
