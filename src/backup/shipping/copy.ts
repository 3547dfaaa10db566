/**
 * How a full copy is taken without writes feeling it: from the files of a checkpoint, with pauses while the node is written to.
 * How long it outlasts a store that is away; what a copy that failed has written is removed.
 */
import type { NodeParts } from '../../node/parts.ts';
import { must } from '../../wire/assert.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { amendError, QuorliteError } from '../../wire/error.ts';
import { type Base, type BaseSource, writeBase } from '../format/base.ts';
import type { Codec } from '../format/codec.ts';
import { newBaseName } from '../format/names.ts';
import type { BackupStore } from '../stores/contract.ts';
import { pause } from '../waiting.ts';
import { deleteBase } from './retention.ts';

/** Pause before each read from the disk, which makes about 7 MB/s, while an entry was committed within `BUSY_MS`. */
const REST_MS = 16;
const BUSY_MS = 100;
/** Times that a part is uploaded before the copy is given up, and the pause between them. */
const ATTEMPTS = 60;
const AGAIN_MS = 1000;

/** A checkpoint that is held; the caller closes it. */
export type Cut = Pick<BaseSource, 'snapshot' | 'hash' | 'takenAt'>;

/** What a copy is written with. */
export interface CopyTools {
  readonly node: NodeParts;
  readonly store: BackupStore;
  readonly codec: Codec;
  readonly signal: AbortSignal;
  readonly partBytes?: number;
}

/** Takes a checkpoint that holds all that is applied now. */
export function cutCheckpoint({
  replica,
  watchers,
  checkpointer,
  options,
}: NodeParts): Promise<Cut> {
  // It is cut at one of the entries to come, behind a checkpoint that may be under way.
  const moments = new Map<LogIndex, Omit<Cut, 'snapshot'>>();
  function note(): void {
    const { stateMachine, applying, stopped } = replica;
    if (applying || stopped) return;
    const takenAt = options.platform.clock.wallMs();
    moments.set(stateMachine.applied.index, { hash: stateMachine.databaseHash(), takenAt });
  }
  return new Promise((resolve, reject) => {
    const unwatch = watchers.watch(note);
    note();
    watchers.until(
      () => (moments.size > 0 || replica.stopped ? true : undefined),
      () =>
        checkpointer.take((error, taken) => {
          unwatch();
          const moment = taken && moments.get(taken.index);
          // Nobody checks a copy on its arrival.
          if (moment) resolve({ ...moment, snapshot: must(options.storage.snapshots.read(true)) });
          else
            reject(
              error ?? new QuorliteError('NOT_READY', 'the state was replaced during the backup'),
            );
        }),
    );
  });
}

/** Stores a base in `chain`; `stalled` hears of failures that are outlasted, and null when they are. */
export async function writeCopy(
  { node, store, codec, signal, partBytes }: CopyTools,
  chain: string,
  source: BaseSource,
  stalled: (error: QuorliteError | null) => void,
): Promise<Base> {
  const { timers, entropy } = node.options.platform;
  const put: BackupStore['put'] = async (key, bytes) => {
    for (let attempt = 1; ; attempt++) {
      try {
        await store.put(key, bytes);
        if (attempt > 1) stalled(null);
        return;
      } catch (error) {
        if (!(error instanceof QuorliteError && error.retryable) || attempt === ATTEMPTS)
          throw error;
        const message = `${error.message}; the full backup is being retried`;
        stalled(amendError(error, { message, outcome: 'unknown' }));
        await pause(AGAIN_MS, signal, timers);
      }
    }
  };
  const name = newBaseName(source.snapshot.meta.index, entropy);
  try {
    return await writeBase(
      { put, sha256: store.sha256 },
      codec,
      chain,
      { ...source, partBytes, rest: resting(node, signal) },
      name,
    );
  } catch (error) {
    // On a full disk the log needs the room. What stays is removed with old backups.
    await deleteBase(store, chain, name).catch(() => {});
    // The next leader copies a checkpoint of its own (rule S12).
    if ((error as QuorliteError).code === 'CORRUPT') node.company?.sender.handOver();
    throw error;
  }
}

function resting(node: NodeParts, signal: AbortSignal): () => Promise<void> {
  const { timers } = node.options.platform;
  let seen = node.replica.raft.commit;
  let busyUntil = 0;
  return async () => {
    const { commit } = node.replica.raft;
    if (commit !== seen) busyUntil = node.now() + BUSY_MS;
    seen = commit;
    if (node.now() < busyUntil) await pause(REST_MS, signal, timers);
    else await new Promise<void>((resolve) => timers.soon(resolve));
    signal.throwIfAborted();
  };
}
