/**
 * The log of an object whose writes the platform may refuse. Each operation is atomic. A refusal stops a member of a
 * larger cluster (rule D3). For the sole member of a cluster, it depends on the write:
 *
 * | Refused write | Effect |
 * | --- | --- |
 * | The vote and the entries of its start | They count as durable, so that it can read (rule L8) |
 * | Commands | Their callers get `not-applied`, and the node restarts without them |
 * | Any other | It stays incomplete until it is stored, as on a slow disk |
 *
 * The entries of a start are the empty one and, in an old database, the one that raises the feature level to the floor.
 * That is safe because the vote and these entries are stored together, and before anything else. If they are lost, the
 * next start finds the same storage, and so creates the same vote and the same entries.
 */

import type { Node } from '../../../node/node.ts';
import type { StorageWrite } from '../../../raft/contract.ts';
import type { Done, LogStore, RecoveredLog } from '../../../storage/contract.ts';
import type { QuorliteError } from '../../../util/error.ts';
import {
  type Entry,
  EntryKind,
  entryPayload,
  type LogIndex,
  type Term,
} from '../../../wire/entry.ts';
import { decodeLevelChange, LEVEL_FLOOR } from '../../../wire/feature-level.ts';
import type { QueuedRows } from './queued-rows.ts';

/** The longest that a node with refused commands waits for its other requests. */
const DRAIN_MS = 2000;

export class QueuedLog implements LogStore {
  readonly #log: LogStore;
  readonly #rows: QueuedRows;
  readonly #node: () => Node | undefined;
  /** The callbacks of queued writes. */
  readonly #waiting: Done[] = [];
  #failure: Error | null = null;
  #hasAppended = false;

  /** `log` must complete its operations synchronously. `node` returns undefined during recovery. */
  constructor(log: LogStore, rows: QueuedRows, node: () => Node | undefined) {
    this.#log = log;
    this.#rows = rows;
    this.#node = node;
  }

  open(): RecoveredLog {
    return this.#log.open();
  }

  append(write: StorageWrite, done: Done): void {
    const { entries } = write;
    this.#hasAppended = true;
    this.#rows.enqueue(() => this.#log.append(write, this.#noteFailure));
    if (this.#isOfStart(write)) {
      const isLast = entries.at(-1)?.index === this.#node()!.replica.raft.lastIndex;
      if (isLast) this.flush();
      done(this.#failure);
      return;
    }
    this.#waiting.push(done);
    const refusal = this.flush();
    if (refusal === null) return;
    if (!this.#isAlone) this.#fail(refusal);
    else if (entries.some(({ kind }) => kind === EntryKind.commands)) this.#refuse(write, refusal);
  }

  compact(index: LogIndex, term: Term): void {
    const compact = (): void => this.#log.compact(index, term);
    // Compaction reads the stored rows, so it cannot follow a queued append. The next one covers its entries.
    if (this.#hasAppended && this.flush() !== null) return;
    this.#rows.enqueueFirst(compact);
    const refusal = this.flush();
    // A follower's truncation reads the stored rows too.
    if (refusal !== null && !this.#isAlone) this.#fail(refusal);
  }

  reset(index: LogIndex, term: Term, done: Done): void {
    this.#rows.enqueue(() => this.#log.reset(index, term, this.#noteFailure));
    this.#waiting.push(done);
    const refusal = this.flush();
    if (refusal !== null) this.#fail(refusal);
  }

  /** Closing adds only the commit index, which may be lost. */
  close(done: Done): void {
    this.#rows.enqueue(() => this.#log.close(this.#noteFailure));
    this.flush();
    done(this.#failure);
  }

  stalledMs(): number {
    return 0;
  }

  get bytes(): number {
    return this.#log.bytes;
  }

  /** Stores and completes the queued writes. Returns the reason if they are refused. */
  flush(): QuorliteError | null {
    try {
      const refusal = this.#failure ? null : this.#rows.flush();
      if (refusal !== null) return refusal;
    } catch (error) {
      this.#noteFailure(error as Error);
    }
    for (const done of this.#waiting.splice(0)) done(this.#failure);
    return null;
  }

  readonly #noteFailure: Done = (error) => {
    if (error === null) return;
    this.#failure ??= error;
    this.#rows.abandon();
  };

  #fail(error: Error): void {
    this.#noteFailure(error);
    this.flush();
  }

  get #isAlone(): boolean {
    return this.#node()?.replica.raft.membership.members.length === 1;
  }

  /** Whether `write` belongs to the first election of a sole member, with no membership change ahead. */
  #isOfStart({ entries, mustSync }: StorageWrite): boolean {
    if (!mustSync || !this.#isAlone || this.#waiting.length > 0) return false;
    const { raft, start, stateMachine } = this.#node()!.replica;
    const first = start.compacted.index + start.entries.length + 1;
    if (raft.term !== start.hardState.term + 1 || raft.lastIndex > first + 1) return false;
    const last = raft.lastIndex > first ? raft.entries(first + 1, first + 1, Infinity) : [];
    const isOwn = (entry: Entry): boolean =>
      entry.index === first ? entry.kind === EntryKind.empty : raisesToFloor(entry);
    if (![...entries, ...last].every(isOwn)) return false;
    const applied = stateMachine.applied.index;
    return !start.entries.some(
      ({ kind, index }) => kind === EntryKind.membership && index > applied,
    );
  }

  /** The entries exist only in this node's memory. Raft cannot take them back, so the node stops. */
  #refuse({ entries }: StorageWrite, error: QuorliteError): void {
    const { replica } = this.#node()!;
    const { reads, proposals } = replica;
    this.#rows.abandon();
    // Directly after an iteration with a read round, the stored entries are applied and no read waits.
    reads.whenFresh({ consistency: 'linearizable', timeoutMs: DRAIN_MS }, () =>
      queueMicrotask(() => {
        for (const { index, term } of entries) {
          for (const write of proposals.takeWaiters(index, term) ?? [])
            proposals.answer(write, { ok: false, index: 0, error });
        }
        replica.fail(error);
      }),
    );
  }
}

function raisesToFloor(entry: Entry): boolean {
  if (entry.kind !== EntryKind.level) return false;
  return decodeLevelChange(entryPayload(entry)).level === LEVEL_FLOOR;
}
