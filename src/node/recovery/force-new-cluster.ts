/**
 * Implements `quorlite cluster recover`, for when a majority of voters is permanently lost. It runs
 * offline on the data directory of a stopped node, and makes that node the only voter of a new
 * cluster.
 * One log cannot show whether its last entries were committed, so all are kept. They include every
 * acknowledged write that reached this node, and possibly unacknowledged ones. Writes that a quorum
 * acknowledged without this node are lost. The new cluster has a new id, so returning members of
 * the old one are rejected and cannot vote (rules M6, M9).
 */

import { isHidden } from '../../state-machine/catalog/availability.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { replaceMissingEngine } from '../../state-machine/database/engines.ts';
import type { LogStore, SalvagedLog } from '../../storage/contract.ts';
import { guardFiles } from '../../storage/file-io.ts';
import { SPOOL_FILE } from '../../storage/limits.ts';
import { must } from '../../util/assert.ts';
import { QuorliteError } from '../../util/error.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import { corrupt, type Entry, type LogIndex, type Term } from '../../wire/entry.ts';
import { formatId } from '../reports/format-id.ts';
import { clockWarnings, createSuccessor } from './create-successor.ts';
import { asDamage, DamagedStorage } from './damaged-storage.ts';
import { type RecoverOptions, recover } from './recover.ts';
import { markRecovery } from './recovery-marker.ts';
import { type LostEntries, type Salvaged, salvage } from './salvage.ts';
import { settled } from './successor-cluster.ts';

export interface ClusterRecoveryOptions extends RecoverOptions {
  /** This node's URL in the new cluster. */
  readonly url: string;
  /** Discards this entry and all later ones. Null keeps all entries. */
  readonly before: LogIndex | null;
  /** Without it, damaged storage is rejected. */
  readonly damaged?: DamagedFiles | undefined;
  readonly hasContinuousBackup?: boolean | undefined;
}

/** File operations on damaged storage. */
export interface DamagedFiles {
  /** Reads the intact parts of the log without modifying it. */
  salvageLog(): SalvagedLog;
  /** Moves all files aside, and returns their new location. */
  keep(reason: string): string;
  /** Creates a log to replace the damaged one. */
  freshLog(): LogStore;
}

/** A summary of the storage for the operator. */
export interface ClusterRecoveryReport {
  readonly node: number;
  /** Id of the old cluster; '' when that is lost. */
  readonly clusterId: string;
  readonly checkpointIndex: LogIndex;
  /**
   * The last entry of the log. `keptIndex` is the last one that the new cluster keeps, which
   * `before` lowers.
   */
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly keptIndex: LogIndex;
  /**
   * The log may have lost its tail: it used a relaxed sync mode, and the OS has restarted since.
   */
  readonly lostBoot: boolean;
  /** A description of the damage, or null. */
  readonly damage: string | null;
  /** The entries lost to the damage, or null. */
  readonly lost: LostEntries | null;
  /** What the operator should check before the new cluster serves applications. */
  readonly warnings: readonly string[];
}

/** Opened storage from which a new cluster can be created. */
export interface ClusterRecovery {
  readonly report: ClusterRecoveryReport;
  /** Creates the new cluster. It may be repeated after a crash. */
  restart(): Promise<Restarted>;
  /** Must be called in every case. */
  close(): Promise<void>;
}

export interface Restarted {
  /** Id of the new cluster. */
  readonly clusterId: string;
  /** Where the damaged files were moved; null if nothing was damaged. */
  readonly kept: string | null;
}

interface Remains extends Omit<Salvaged, 'checkpoint'> {
  readonly checkpointIndex: LogIndex;
  readonly last: { readonly index: LogIndex; readonly term: Term };
  readonly lostBoot: boolean;
  readonly damage: string | null;
}

/**
 * Reads the storage and applies its log. Rejects with `CONFIG_INVALID` if it holds no cluster data,
 * and with `CORRUPT` or `STORAGE_FAILED` if it cannot be read or applied.
 */
export async function openClusterRecovery(
  options: ClusterRecoveryOptions,
): Promise<ClusterRecovery> {
  const remains = readRemains(options);
  const { stateMachine, identity, checkpointIndex, last, lostBoot, damage, lost } = remains;
  const close = async (): Promise<void> => {
    stateMachine.close();
    if (damage === null) await settled((done) => options.storage.log.close(done));
  };
  try {
    for (const entry of keptEntries(remains, options.before)) await applied(stateMachine, entry);
    replaceMissingEngine(stateMachine);
    const report: ClusterRecoveryReport = {
      node: options.node,
      clusterId: formatId(identity?.cluster ?? 0),
      checkpointIndex,
      lastIndex: last.index,
      lastTerm: last.term,
      keptIndex: stateMachine.applied.index,
      lostBoot,
      damage,
      lost,
      warnings: [
        ...clockWarnings(stateMachine, options.platform),
        ...moveWarnings(stateMachine),
        ...backupWarnings(options, stateMachine.applied.index),
      ],
    };
    return { report, restart: () => restart(options, remains), close };
  } catch (error) {
    await close();
    throw error;
  }
}

function readRemains(options: ClusterRecoveryOptions): Remains {
  try {
    // A missing identity, or one without a cluster, may mean that the real one was lost.
    if ((options.storage.identity.load()?.cluster ?? 0) === 0)
      throw corrupt('the identity file of this storage is missing');
    const { identity, stateMachine, start } = recover(options, false);
    return {
      identity,
      stateMachine: stateMachine.main,
      hardState: start.hardState,
      checkpointIndex: start.applied.index,
      entries: start.entries.filter(({ index }) => index > start.applied.index),
      last: start.entries.at(-1) ?? start.compacted,
      highestIndex: start.compacted.index + start.entries.length,
      lostBoot: start.recovering,
      damage: null,
      lost: null,
    };
  } catch (error) {
    const damage = asDamage(error, null, options);
    if (!(damage instanceof DamagedStorage) || options.damaged === undefined) throw error;
    const { checkpoint, ...salvaged } = salvage(options, damage, options.damaged.salvageLog());
    return {
      ...salvaged,
      checkpointIndex: checkpoint.index,
      last: salvaged.entries.at(-1) ?? checkpoint,
      lostBoot: false,
      damage: damage.message,
    };
  }
}

/** The entries after the checkpoint and before `before`. */
function keptEntries(
  { checkpointIndex, entries }: Remains,
  before: LogIndex | null,
): readonly Entry[] {
  if (before !== null && before <= checkpointIndex) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      `the checkpoint already includes index ${checkpointIndex}: entries up to that index cannot be discarded`,
      { hint: `--before must be greater than ${checkpointIndex}, or omitted` },
    );
  }
  return entries.filter(({ index }) => before === null || index < before);
}

async function applied(stateMachine: StateMachine, entry: Entry): Promise<void> {
  try {
    await settled((done) => stateMachine.apply(entry, null, done));
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    const code = stateMachine.lacksEngine ? 'ENGINE_MISMATCH' : 'CORRUPT';
    throw new QuorliteError(code, `index ${entry.index} cannot be applied: ${message}`, {
      outcome: 'unknown',
      cause: error,
      hint: `--before ${entry.index} discards this entry and all later entries`,
    });
  }
}

/** Only the lost entries can show a move. */
function moveWarnings({ databases }: StateMachine): string[] {
  const open = databases
    .all()
    .map(({ database }) => database)
    .filter((record) => record.id !== MAIN_ID && !isHidden(record));
  if (open.length === 0) return [];
  const moving = open.filter(({ outgoing }) => outgoing !== undefined);
  return [
    'if a database was moved to another cluster after the end of this log, both clusters will accept its writes: repeat the command of each recent move before applications write',
    ...moving.map(
      ({ name, outgoing }) =>
        `the database "${name}" was being moved to ${outgoing!.url}, and may have arrived there`,
    ),
  ];
}

/** The new cluster uploads none of the old log. Only the store, which may be unreachable, knows where its backup ends. */
function backupWarnings(options: ClusterRecoveryOptions, keptIndex: LogIndex): string[] {
  const names = options.storage.folder?.list() ?? [];
  const starts = names.flatMap((name) => SPOOL_FILE.exec(name)?.[1] ?? []).map(Number);
  if (starts.length === 0 && !options.hasContinuousBackup) return [];
  const waiting =
    starts.length > 0
      ? `the log from index ${Math.min(...starts)} to index ${keptIndex} was waiting for upload to the backup store`
      : `the backup store may not have the log up to index ${keptIndex}`;
  return [
    `${waiting}. The new cluster keeps the data but discards that log, so the points that were not uploaded cannot be restored: quorlite backup list shows where the old backup ends`,
  ];
}

async function restart(options: ClusterRecoveryOptions, remains: Remains): Promise<Restarted> {
  const { storage, platform, node, url, damaged } = options;
  const { stateMachine: machine, identity, hardState, highestIndex, damage } = remains;
  const kept = damage === null ? null : must(damaged).keep(damage);
  const { folder } = storage;
  if (folder && identity?.cluster) {
    const cluster = formatId(identity.cluster);
    guardFiles(folder.label, () => markRecovery(folder, cluster, machine.applied.index));
  }
  const log = damage === null ? storage.log : () => must(damaged).freshLog();
  const clusterId = await createSuccessor(
    { machine, identity, hardState, lastIndex: highestIndex },
    { node, url, platform, identity: storage.identity, snapshots: storage.snapshots, log },
  );
  return { clusterId, kept };
}
