/**
 * Salvages damaged storage: finds the newest valid checkpoint and the contiguous log after it, and
 * reports the lost entries.
 */
import type { HardState } from '../../raft/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { CheckpointContent, Identity, SalvagedLog } from '../../storage/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import type { Entry, LogIndex, Term } from '../../wire/entry.ts';
import { openMachine } from '../open-machine.ts';
import { checkNodeId } from './check-node-id.ts';
import type { DamagedStorage } from './damaged-storage.ts';
import type { RecoverOptions } from './recover.ts';

export interface LostEntries {
  readonly from: LogIndex;
  /** Null if the end of the log is unknown. */
  readonly to: LogIndex | null;
}

export interface Salvaged {
  /** Null if the identity is lost. */
  readonly identity: Identity | null;
  readonly hardState: HardState;
  /** Opened at the checkpoint. */
  readonly stateMachine: StateMachine;
  readonly checkpoint: { readonly index: LogIndex; readonly term: Term };
  /** The contiguous entries after the checkpoint. */
  readonly entries: readonly Entry[];
  readonly lost: LostEntries | null;
  /** The highest index in any part of the log. */
  readonly highestIndex: LogIndex;
}

/** Reads the remaining data without modifying it. Throws if nothing is usable. */
export function salvage(
  options: RecoverOptions,
  damage: DamagedStorage,
  log: SalvagedLog,
): Salvaged {
  const content = newestGood(options);
  try {
    const { index, term } = content?.meta ?? { index: 0, term: 0 };
    const entries = entriesAfter(log, index, term);
    const { identity } = damage;
    if (index === 0 && entries.length === 0) throw nothingLeft(log, damage);
    if (identity !== null && content !== null) {
      checkNodeId(options.node, identity.replica, content.meta.membership, entries);
    }
    const end = index + entries.length;
    const { hardState, lastIndex } = log;
    return {
      identity,
      hardState,
      stateMachine: openMachine(options, content, false).main,
      checkpoint: { index, term },
      entries,
      highestIndex: log.pieces.reduce(
        (most, piece) => Math.max(most, piece.first + piece.entries.length - 1),
        lastIndex ?? end,
      ),
      lost: lastIndex !== null && lastIndex <= end ? null : { from: end + 1, to: lastIndex },
    };
  } finally {
    content?.close();
  }
}

function nothingLeft(
  { pieces }: SalvagedLog,
  { identity, message }: DamagedStorage,
): QuorliteError {
  if (identity === null && pieces.every(({ entries }) => entries.length === 0)) {
    return new QuorliteError('CONFIG_INVALID', 'this data directory does not belong to a cluster', {
      hint: 'pass the data directory of a former member as --data-dir',
    });
  }
  return new QuorliteError('CORRUPT', `nothing can be recovered: ${message}`, {
    outcome: 'unknown',
    hint: 'neither a checkpoint nor the beginning of the log can be read: restore a backup',
  });
}

function newestGood({ storage }: RecoverOptions): CheckpointContent | null {
  try {
    return storage.snapshots.open()?.content ?? null;
  } catch (error) {
    if (error instanceof QuorliteError && error.code === 'CORRUPT') return null;
    throw error;
  }
}

/** The entries after (index, term), from the most recently written piece that continues there. */
function entriesAfter({ pieces }: SalvagedLog, index: LogIndex, term: Term): readonly Entry[] {
  for (const { first, entries } of [...pieces].reverse()) {
    if (first > index + 1 || first + entries.length <= index + 1) continue;
    const own = entries[index - first];
    if (own === undefined || own.term === term) return entries.slice(index + 1 - first);
  }
  return [];
}
