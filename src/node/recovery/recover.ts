/**
 * Startup recovery: builds a replica's initial state from storage. It rejects storage that is
 * damaged, needs another engine, or belongs to an observer.
 */
import type { PageBacking } from '../../../wasm/page-store.ts';
import type { NodeLimits } from '../../config/limits.ts';
import type { Platform } from '../../platform/contract.ts';
import { randomId } from '../../platform/contract.ts';
import type { FileFolder } from '../../platform/files.ts';
import type { Logger } from '../../platform/logger.ts';
import type { RaftStart } from '../../raft/contract.ts';
import type {
  AvailableEngines,
  ClusterMachine,
  PageStorage,
} from '../../state-machine/contract.ts';
import {
  engineOf,
  findEngine,
  isUpgrade,
  missingEngine,
  needsEngine,
  requireSameDefaults,
} from '../../state-machine/database/engines.ts';
import type {
  Identity,
  IdentityStore,
  LogStore,
  SnapshotStore,
  SyncMode,
} from '../../storage/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { decodeEngineChange } from '../../wire/engine-change.ts';
import {
  type Entry,
  EntryKind,
  entryPayload,
  type LogIndex,
  type ReplicaId,
} from '../../wire/entry.ts';
import { EMPTY_MEMBERSHIP } from '../../wire/membership.ts';
import { decodeMembershipEntry } from '../../wire/membership-encoding.ts';
import { openMachine } from '../open-machine.ts';
import type { OpenApplyThread } from '../replica/apply-thread.ts';
import type { StorageGuard } from '../replica/storage-guard.ts';
import type { Timing } from '../replica/timing.ts';
import { checkNodeId } from './check-node-id.ts';
import { asDamage } from './damaged-storage.ts';
import { observedDatabase } from './observer-marker.ts';
import { type ReconciledStorage, reconcileStorage } from './reconcile.ts';

export interface NodeStorage {
  readonly identity: IdentityStore;
  readonly log: LogStore;
  readonly snapshots: SnapshotStore;
  readonly sync: SyncMode;
  /** Only a Durable Object has one. */
  readonly guard?: StorageGuard | undefined;
  /**
   * The checkpoint directory, where a restore also puts its files. Absent if the runtime has no
   * backups.
   */
  readonly folder?: FileFolder | undefined;
  /** The checkpoint directory of a runtime without `folder`. */
  readonly files?: FileFolder | undefined;
  /** Lists the subdirectories to which earlier data was moved aside. */
  readonly asides?: (() => string[]) | undefined;
  /** The data directory, if `quorlite cluster recover` can read it. */
  readonly dataDir?: string | undefined;
  /**
   * Why auto-heal moved earlier data aside, and where; '' if it did not. Absent without auto-heal.
   */
  readonly damage?: (() => string) | undefined;
  /**
   * Opens an empty scratch file for pages that exceed the page cache. Absent if the runtime has
   * none.
   */
  readonly openPages?: (() => PageBacking) | undefined;
  /** A page cache that other nodes in this process use too. */
  readonly pageCache?: PageStorage['shared'];
  /**
   * If other nodes in this process share the memory for log entries: reports the size of this
   * node's log, and returns whether it should compact the log now.
   */
  readonly isLogOverShare?: ((bytes: number) => boolean) | undefined;
}

export interface Recovered {
  readonly identity: Identity;
  readonly stateMachine: ClusterMachine;
  readonly start: RaftStart;
  /** True while the storage holds no membership entry. */
  readonly pristine: boolean;
}

/** Number of boot ids in `Identity.lineage`. */
const LINEAGE_BOOTS = 32;

interface OpenedIdentity {
  readonly identity: Identity;
  readonly recovering: boolean;
}

/**
 * Increments the boot counter, or creates an identity, and saves it before anything else happens.
 */
function openIdentity(
  loaded: Identity | null,
  { storage, platform }: RecoverOptions,
): OpenedIdentity {
  const known = loaded ?? pristineIdentity(platform);
  if (observedDatabase(known.promise) !== null) {
    throw new QuorliteError('CONFIG_INVALID', 'this storage belongs to an observer', {
      hint: 'use separate storage for each node',
    });
  }
  const recovering = lostBoot(known, platform);
  const identity: Identity = {
    ...known,
    boot: known.boot + 1,
    lineage: [randomId(platform.entropy), ...known.lineage].slice(0, LINEAGE_BOOTS),
    // The old boot id stays until this replica has recovered, across any number of restarts.
    osBootId: recovering ? known.osBootId : platform.osBootId,
    relaxed: known.relaxed || storage.sync.mode !== 'durable',
  };
  storage.identity.save(identity);
  return { identity, recovering };
}

function pristineIdentity(platform: Platform): Identity {
  return {
    replica: randomId(platform.entropy),
    cluster: 0,
    boot: 0,
    lineage: [],
    osBootId: platform.osBootId,
    relaxed: false,
    promise: '',
    peers: [],
  };
}

/**
 * Whether the storage may have lost its last writes: it used a relaxed sync mode, and the OS boot
 * id differs or is unknown. The current sync mode is irrelevant. An empty log may have lost
 * everything, so only a replica that never had a cluster is exempt.
 */
function lostBoot({ relaxed, cluster, osBootId }: Identity, platform: Platform): boolean {
  if (!relaxed || cluster === 0) return false;
  return platform.osBootId === '' || osBootId !== platform.osBootId;
}

/**
 * The boot fields of the identity for a replica that has lost nothing and whose log is opened, and
 * therefore synced.
 */
export function intactBoot(
  { sync }: NodeStorage,
  { osBootId }: Platform,
): Pick<Identity, 'osBootId' | 'relaxed'> {
  return { osBootId, relaxed: sync.mode !== 'durable' };
}

export interface RecoverOptions extends AvailableEngines {
  /** This node's id in `nodes`. */
  readonly node: number;
  /** Every configured member, this node included. */
  readonly nodes?: ReadonlyMap<number, string> | undefined;
  readonly platform: Platform;
  readonly storage: NodeStorage;
  readonly limits: NodeLimits;
  readonly timing: Timing;
  readonly logger: Logger;
  readonly openApplyThread?: OpenApplyThread | undefined;
}

/**
 * Reads and reconciles the checkpoint and the log. On failure, closes the log and throws
 * `DamagedStorage`.
 */
export function recover(options: RecoverOptions, checksEngines: boolean = true): Recovered {
  const read = readStorage(options);
  try {
    const recovered = recoverFrom(read, options);
    if (checksEngines && !recovered.pristine) checkEngines(recovered, options);
    return recovered;
  } catch (error) {
    options.storage.log.close(() => {});
    throw error;
  }
}

interface ReadStorage extends ReconciledStorage {
  readonly opened: OpenedIdentity;
}

function readStorage(options: RecoverOptions): ReadStorage {
  const { storage, logger } = options;
  let known: Identity | null = null;
  try {
    known = storage.identity.load();
    const opened = openIdentity(known, options);
    // A cluster member must already have a log.
    const found = storage.log.open(opened.identity.cluster !== 0);
    try {
      return { opened, ...reconcileStorage(opened.identity, found, storage, logger) };
    } catch (error) {
      storage.log.close(() => {});
      throw error;
    }
  } catch (error) {
    throw asDamage(error, known, options);
  }
}

function recoverFrom({ opened, log, checkpoint }: ReadStorage, options: RecoverOptions): Recovered {
  const { platform, limits, timing, logger } = options;
  const meta = checkpoint?.meta ?? null;
  const identity = settleIdentity(opened, options, meta?.engine);
  const membership = meta?.membership ?? EMPTY_MEMBERSHIP;
  checkNodeId(options.node, identity.replica, membership, log.entries);
  if (log.torn) logger.warn('discarded an incomplete write at the end of the log');
  const stateMachine = openMachine(options, checkpoint, true);
  checkpoint?.close();
  if (meta === null) stateMachine.setEngine(identity.engine!);
  const pristine = meta === null && log.entries.length === 0;
  const seed = new Uint8Array(4);
  platform.entropy.fill(seed);
  const start: RaftStart = {
    id: identity.replica,
    hardState: log.hardState,
    applied: { index: meta?.index ?? 0, term: meta?.term ?? 0 },
    compacted: log.compacted,
    membership,
    entries: log.entries,
    limits: {
      electionTicks: timing.electionTicks,
      heartbeatTicks: timing.heartbeatTicks,
      maxAppendBytes: limits.maxAppendBytes,
      maxInflightMessages: limits.maxInflightMessages,
      maxInflightBytes: limits.maxInflightBytes,
      maxUncommittedBytes: limits.maxUncommittedBytes,
      maxApplyBytes: limits.maxApplyBytes,
      maxPendingReads: limits.maxPendingReads,
    },
    seed: new DataView(seed.buffer).getUint32(0),
    recovering: opened.recovering,
  };
  return { identity, stateMachine, start, pristine };
}

/**
 * Rejects storage that needs an engine which this node lacks, because a replayed command could give a different result
 * than was acknowledged. A sole member with nothing to replay needs no outdated build: it upgrades before its first write.
 */
function checkEngines({ stateMachine, start }: Recovered, options: RecoverOptions): void {
  let name = stateMachine.engineName;
  let hasEngine = !stateMachine.lacksEngine;
  let isAlone = start.membership.members.length === 1;
  let isReplayable = true;
  for (const entry of start.entries.filter(({ index }) => index > start.applied.index)) {
    isReplayable = hasEngine || !needsEngine(entry);
    if (!isReplayable) break;
    isAlone &&= entry.kind !== EntryKind.membership;
    if (entry.kind !== EntryKind.engine) continue;
    name = decodeEngineChange(entryPayload(entry)).to;
    hasEngine = findEngine(options, name) !== undefined;
  }
  const canUpgrade =
    isAlone && name === stateMachine.engineName && isUpgrade(name, engineOf(options.engine));
  if (isReplayable && hasEngine) return;
  try {
    if (!isReplayable || !canUpgrade) throw missingEngine('this data directory', name, options);
    for (const one of stateMachine.databases.all()) requireSameDefaults(one, options.engine);
  } catch (error) {
    stateMachine.close();
    throw error;
  }
}

/**
 * Opening the log synced it, so unsynced writes from the current OS boot are now safe. Records
 * that, and the engine with which the log starts.
 */
function settleIdentity(
  { identity, recovering }: OpenedIdentity,
  { storage, platform, engine }: RecoverOptions,
  ofCheckpoint: string | undefined,
): Identity {
  const whole = intactBoot(storage, platform);
  const recorded = identity.cluster === 0 ? undefined : (identity.engine ?? ofCheckpoint);
  const noted = recorded ?? engineOf(engine);
  const settles = !recovering && whole.relaxed !== identity.relaxed;
  if (!settles && identity.engine === noted) return identity;
  const settled = { ...identity, ...(settles ? whole : {}), engine: noted };
  storage.identity.save(settled);
  return settled;
}

/**
 * The index of a checkpoint that shows this replica as removed, or null. A new member may have
 * started from a checkpoint that predates its membership, so the later entries are checked too.
 */
export function removedBefore({ id, membership, applied, entries }: RaftStart): LogIndex | null {
  const { members } = membership;
  if (members.length === 0 || members.some(({ replica }) => replica === id)) return null;
  const joined = entries.some((entry) => entry.index > applied.index && takesIn(entry, id));
  return joined ? null : applied.index;
}

function takesIn(entry: Entry, id: ReplicaId): boolean {
  if (entry.kind !== EntryKind.membership) return false;
  const change = decodeMembershipEntry(entryPayload(entry));
  if (change.type !== 'change') return false;
  return change.changes.some((each) => each.type !== 'remove' && each.member.replica === id);
}
