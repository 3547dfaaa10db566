/**
 * Opens the state machine on a node's storage, with all pages in memory or with a page cache over
 * disk.
 */

import type { Engine, ReadFunctions } from '../../wasm/engine.ts';
import type { NodeLimits } from '../config/limits.ts';
import { FEATURES } from '../features/apply.ts';
import type { Platform } from '../platform/contract.ts';
import type { FileFolder } from '../platform/files.ts';
import type { Logger } from '../platform/logger.ts';
import type { AvailableEngines, ClusterMachine, PageStorage } from '../state-machine/contract.ts';
import { runsInThreads } from '../state-machine/database/engines.ts';
import type { EntryThread } from '../state-machine/database/offload.ts';
import { loadStateMachine } from '../state-machine/state-machine.ts';
import { runToCompletion, type Sliced } from '../state-machine/time-slicing.ts';
import type { CheckpointContent, SnapshotStore } from '../storage/contract.ts';
import type { Probes } from './metrics/monitor.ts';
import type { OpenApplyThread } from './replica/apply-thread.ts';

export interface OpenMachineOptions extends AvailableEngines {
  readonly functions?: ReadFunctions | undefined;
  readonly platform: Platform;
  readonly limits: NodeLimits;
  readonly logger: Logger;
  readonly monitor?: Pick<Probes, 'statements'> | undefined;
  /** Threads for applying long entries, if the runtime has any. */
  readonly openApplyThread?: OpenApplyThread | undefined;
  readonly storage: {
    readonly snapshots: SnapshotStore;
    readonly folder?: FileFolder | undefined;
    /** If absent, all pages stay in memory. */
    readonly openPages?: PageStorage['openBacking'] | undefined;
    readonly pageCache?: PageStorage['shared'];
  };
}

/**
 * Opens the state machine on a checkpoint, or empty. With `sliced`, long entries are applied in
 * time slices or in a thread.
 */
export function openMachine(
  options: OpenMachineOptions,
  checkpoint: CheckpointContent | null,
  sliced: boolean,
): ClusterMachine {
  return runToCompletion(loadMachine(options, checkpoint, sliced));
}

/** `openMachine` in short steps. To abandon it, throw an error into it. */
export function* loadMachine(
  options: OpenMachineOptions,
  checkpoint: CheckpointContent | null,
  sliced: boolean,
): Sliced<ClusterMachine> {
  const { engine, extraEngines, platform, limits, storage } = options;
  const machine: ClusterMachine = yield* loadStateMachine({
    engine,
    extraEngines,
    features: FEATURES,
    checkpoint,
    readHost: {
      wallMs: () => platform.clock.wallMs(),
      monotonicMs: () => platform.clock.monotonicMs(),
      random: (out) => platform.entropy.fill(out),
    },
    functions: options.functions,
    monitor: options.monitor,
    readMemoryBytes: limits.maxReadMemoryBytes,
    maxPageBytes: limits.maxPageBytes,
    maxOpenDatabases: limits.maxOpenDatabases,
    pages: pagePlaces(storage, limits),
    scheduler: sliced
      ? {
          now: platform.clock.monotonicMs.bind(platform.clock),
          soon: (run) => platform.timers.soon(run),
        }
      : undefined,
    thread: sliced ? threadOf(options, () => machine.engine) : undefined,
    trialThreads: { platform, open: () => threadOf(options, () => machine.engine)! },
  });
  return machine;
}

/** The thread starts on first use. Undefined if threads are unavailable. */
export function threadOf(
  options: OpenMachineOptions,
  inForce: () => Engine,
): EntryThread | undefined {
  const { platform, limits, logger, openApplyThread, storage } = options;
  if (!runsInThreads(options) || limits.readerThreads === 0) return undefined;
  // At a quarter of the reserve, `DiskGuard` has already paused replication and reported the cause.
  const hasSpace = (): boolean =>
    limits.pageCacheBytes === 0 ||
    (storage.folder?.freeBytes?.() ?? Number.POSITIVE_INFINITY) >= limits.minFreeBytes / 4;
  return openApplyThread?.({
    get engine() {
      return inForce().parts!;
    },
    clock: platform.clock,
    timers: platform.timers,
    logger,
    hasSpace,
  });
}

/** The backing for pages that exceed the cache; undefined if all pages stay in memory. */
function pagePlaces(
  storage: OpenMachineOptions['storage'],
  limits: NodeLimits,
): PageStorage | undefined {
  const { openPages, snapshots } = storage;
  const { pageCacheBytes } = limits;
  if (pageCacheBytes === 0 || openPages === undefined) return undefined;
  return {
    cacheBytes: pageCacheBytes,
    shared: storage.pageCache,
    openBacking: openPages,
    images: () => snapshots.images?.() ?? null,
  };
}
