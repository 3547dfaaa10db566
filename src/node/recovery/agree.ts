/** Whether log, checkpoint and identity belong together at a start, and what is missing when they do not. */
import type {
  CheckpointContent,
  Identity,
  LogStore,
  RecoveredLog,
  SnapshotStore,
} from '../../storage/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { QuorliteError } from '../../wire/error.ts';

/** What a storage holds, read and in agreement. */
export interface AgreedStorage {
  readonly log: RecoveredLog;
  /** To be closed by the caller; null: the empty database. */
  readonly checkpoint: CheckpointContent | null;
}

/**
 * Reads the newest checkpoint that is good and makes the log, which is open, agree with it. Throws `CORRUPT` when what
 * is there does not lead from one to the other.
 */
export function agreeingStorage(
  identity: Identity,
  found: RecoveredLog,
  storage: { readonly log: LogStore; readonly snapshots: SnapshotStore },
  logger: Logger,
): AgreedStorage {
  const { content: checkpoint, damage } = openCheckpoint(storage.snapshots, found, logger);
  try {
    checkIdentity(identity, found, checkpoint);
    return { log: agree(found, checkpoint, damage, storage.log), checkpoint };
  } catch (error) {
    checkpoint?.close();
    throw error;
  }
}

/**
 * The newest checkpoint that can be read. Before the first one is the empty database: while the log reaches back to
 * index 1 there is something to fall back to even when no checkpoint can be read (rule S6).
 */
function openCheckpoint(
  snapshots: SnapshotStore,
  log: RecoveredLog,
  logger: Logger,
): { readonly content: CheckpointContent | null; readonly damage: string } {
  try {
    const newest = snapshots.open();
    const { fellBack = false, damage = '' } = newest ?? {};
    if (fellBack) {
      logger.warn('newest checkpoint is damaged, using the previous one', { error: damage });
    }
    return { content: newest?.content ?? null, damage };
  } catch (error) {
    const whole = log.compacted.index === 0 && log.entries.length > 0;
    if (!whole || !(error instanceof QuorliteError) || error.code !== 'CORRUPT') throw error;
    logger.warn('no checkpoint can be read, replaying the whole log', { error: error.message });
    return { content: null, damage: error.message };
  }
}

/** Who holds a log or a checkpoint knows its cluster: else its identity is a new one, and might vote a second time. */
function checkIdentity(
  { cluster }: Identity,
  { entries, compacted }: RecoveredLog,
  checkpoint: CheckpointContent | null,
): void {
  if (cluster !== 0) return;
  if (checkpoint === null && entries.length === 0 && compacted.index === 0) return;
  throw lost('the identity file of this log and its checkpoints is missing');
}

/**
 * A crash between installing a snapshot and resetting the log leaves a log that does not reach the checkpoint, or
 * contradicts it: the checkpoint wins (rule S3). A log that begins behind the checkpoint has a hole. A log whose term is
 * below the checkpoint's is not the one that led to it: term and vote are lost, and this replica might vote twice.
 */
function agree(
  log: RecoveredLog,
  checkpoint: CheckpointContent | null,
  damage: string,
  store: LogStore,
): RecoveredLog {
  const { index, term } = checkpoint?.meta ?? { index: 0, term: 0 };
  if (log.hardState.term < term) {
    throw lost(
      `the log for the checkpoint at index ${index} is missing: the existing log ends in term ${log.hardState.term}, before term ${term}`,
    );
  }
  if (log.compacted.index > index) {
    const newest =
      index === 0 ? 'there is no checkpoint' : `the newest valid checkpoint is at index ${index}`;
    const why = damage === '' ? 'a checkpoint is missing' : damage;
    throw lost(`the log starts after index ${log.compacted.index}, but ${newest}: ${why}`);
  }
  if (checkpoint === null || log.compacted.index === index) return log;
  const entry = log.entries[index - log.compacted.index - 1];
  if (entry && entry.term === term) return log;
  store.reset(index, term, (error) => {
    if (error) throw error;
  });
  return { ...log, compacted: { index, term }, entries: [] };
}

function lost(what: string): QuorliteError {
  return new QuorliteError('CORRUPT', what, { outcome: 'unknown' });
}
