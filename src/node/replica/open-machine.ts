/** Opens the state machine over what a storage holds, with all pages in memory or a cache over disk. */
import type { Engine } from '../../../wasm/engine.ts';
import type { NodeLimits } from '../../config/limits.ts';
import type { Platform } from '../../platform/contract.ts';
import type { PagePlaces, StateMachine } from '../../state-machine/contract.ts';
import type { EntryThread } from '../../state-machine/database/entry-work.ts';
import { openStateMachine } from '../../state-machine/state-machine.ts';
import type { CheckpointContent, SnapshotStore } from '../../storage/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { OpenApplyThread } from './apply-thread.ts';

/** What a state machine is opened over. */
export interface MachinePlace {
  readonly engine: Engine;
  readonly platform: Platform;
  readonly limits: NodeLimits;
  readonly logger: Logger;
  /** Threads for what takes long to apply; absent where the runtime has none. */
  readonly openApplyThread?: OpenApplyThread | undefined;
  readonly storage: {
    readonly snapshots: SnapshotStore;
    /** Absent: all pages are kept in memory. */
    readonly openPages?: PagePlaces['openBacking'] | undefined;
  };
}

/** Opens the state machine over a checkpoint, or empty. `sliced`: long entries are applied in many turns of the loop. */
export function openMachine(
  place: MachinePlace,
  checkpoint: CheckpointContent | null,
  sliced: boolean,
): StateMachine {
  const { engine, platform, limits, storage } = place;
  return openStateMachine({
    engine,
    checkpoint,
    readHost: {
      wallMs: () => platform.clock.wallMs(),
      monotonicMs: () => platform.clock.monotonicMs(),
      random: (out) => platform.entropy.fill(out),
    },
    readMemoryBytes: limits.maxReadMemoryBytes,
    maxPageBytes: limits.maxPageBytes,
    pages: pagePlaces(storage, limits),
    turns: sliced
      ? {
          now: platform.clock.monotonicMs.bind(platform.clock),
          soon: (run) => platform.timers.soon(run),
        }
      : undefined,
    thread: sliced ? threadOf(place) : undefined,
  });
}

/** Started with its first work; undefined where there are none. */
export function threadOf({
  engine: { parts },
  platform: { clock, timers },
  limits,
  logger,
  openApplyThread,
}: MachinePlace): EntryThread | undefined {
  if (parts === undefined || limits.readerThreads === 0) return undefined;
  return openApplyThread?.({ engine: parts, clock, timers, logger });
}

/** Where pages go that the cache has no room for; undefined when all are kept in memory. */
function pagePlaces(storage: MachinePlace['storage'], limits: NodeLimits): PagePlaces | undefined {
  const { openPages, snapshots } = storage;
  const { pageCacheBytes } = limits;
  if (pageCacheBytes === 0 || openPages === undefined) return undefined;
  return {
    cacheBytes: pageCacheBytes,
    openBacking: openPages,
    images: () => snapshots.images?.() ?? null,
  };
}
