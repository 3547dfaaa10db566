/** What the parts of a node are made with: its place in the cluster, its runtime, engine, storage and transport. */

import type { Engine } from '../../wasm/engine.ts';
import type { NodeLimits } from '../config/limits.ts';
import type { Platform } from '../platform/contract.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Probes } from '../telemetry/monitor.ts';
import type { Transport } from '../transport/contract.ts';
import type { OpenThreads } from './reads/thread-pool.ts';
import type { NodeStorage } from './recovery/recover.ts';
import type { OpenApplyThread } from './replica/apply-thread.ts';

/** What a node is opened with. */
export interface PartOptions {
  readonly node: number;
  /** The URL under which others reach this node. */
  readonly url: string;
  /** Configured members: number → URL, this node included. */
  readonly nodes: ReadonlyMap<number, string>;
  readonly role: 'voter' | 'learner';
  readonly expectExisting: boolean;
  readonly foundWith: readonly number[] | null;
  /** The feature level that this node's cluster shall not go beyond; absent: the newest that it can apply. */
  readonly featureLevel?: number | undefined;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly checkpoint: { readonly bytes: number; readonly ms: number };
  readonly limits: NodeLimits;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly monitor?: Probes | undefined;
  readonly engine: Engine;
  /** Bytes of memory that this runtime can give to the engine for one transaction; absent: any number. */
  readonly engineBytes?: number | undefined;
  /** Pages that its memory has no room for go to a disk: the database may be large. Absent: it fits into memory. */
  readonly large?: boolean | undefined;
  /** A learner that sleeps when it is shut down: it is left alone for so long, milliseconds (`sleepers.ts`). */
  readonly wakeMs?: number | undefined;
  /** Starts are many and most of them only read: what the first write needs is made with that, not ahead of it. */
  readonly mostlyReads?: boolean | undefined;
  readonly storage: NodeStorage;
  readonly transport: Transport;
  /** Threads for long reads; absent where the runtime has none. */
  readonly openThreads?: OpenThreads | undefined;
  /** Threads for what takes long to apply; absent where the runtime has none. */
  readonly openApplyThread?: OpenApplyThread | undefined;
}
