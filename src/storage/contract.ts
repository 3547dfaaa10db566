/**
 * Storage interfaces: the log, the identity and the checkpoints. Operations complete by callback.
 * The first failure is fatal and stops the node (rule D3).
 */
import type { PageImages } from '../../wasm/page-store.ts';
import type { HardState, StorageWrite } from '../raft/contract.ts';
import type { QuorliteError } from '../util/error.ts';
import type { Entry, LogIndex, ReplicaId, Term } from '../wire/entry.ts';
import type { Membership } from '../wire/membership.ts';

/** Reports the end of an operation. */
export type Done = (error: Error | null) => void;

/** Decides whether an append completes before or after its sync (rules D2, D12). */
export type SyncMode =
  | { readonly mode: 'durable' }
  | { readonly mode: 'interval'; readonly ms: number }
  | { readonly mode: 'os' };

/** The identity and boot history of a replica's storage. */
export interface Identity {
  /** Generated when the storage was created (rule M6). */
  readonly replica: ReplicaId;
  /** The cluster this storage belongs to; 0 while it belongs to none. */
  readonly cluster: number;
  /** Incremented on each start. */
  readonly boot: number;
  /**
   * Random marks of the latest boots, newest first. They reveal a storage that was restored from an
   * old copy.
   */
  readonly lineage: readonly number[];
  /** The operating system's boot id when it was last stored (relaxed modes). */
  readonly osBootId: string;
  /**
   * Set from the first start in a relaxed sync mode until everything is known to be synced. While
   * it is set, a change of `osBootId` means that writes may be lost, regardless of the current
   * mode.
   */
  readonly relaxed: boolean;
  /** The bootstrap promise as JSON; '' if none (rule M14). */
  readonly promise: string;
  readonly peers: readonly PeerMemory[];
  /** The engine with which the cluster's log starts. Checkpoints and `engine` entries name later ones. */
  readonly engine?: string | undefined;
  /** The longest read lease that this replica may have confirmed and that may still be held (rule Q8). Absent: 0. */
  readonly leaseMs?: number | undefined;
  /** The checksum of the backup's last entry, saved when the log dropped that entry. */
  readonly uploaded?: { readonly index: LogIndex; readonly crc: number } | undefined;
}

/** The last known state of a peer, used to detect that its disk was restored from an old copy. */
export interface PeerMemory {
  readonly replica: ReplicaId;
  readonly boot: number;
  /** Its mark for `boot` (see `Identity.lineage`); 0 if it sent none. */
  readonly mark: number;
  /** min(acknowledged, commit). */
  readonly index: LogIndex;
}

export interface RecoveredLog {
  readonly hardState: HardState;
  /** The entry just before the first retained one. */
  readonly compacted: { readonly index: LogIndex; readonly term: Term };
  readonly entries: readonly Entry[];
  /** True if a torn write was truncated. It was never synced or acknowledged. */
  readonly torn: boolean;
}

export const EMPTY_LOG: RecoveredLog = {
  hardState: { term: 0, vote: 0, commit: 0 },
  compacted: { index: 0, term: 0 },
  entries: [],
  torn: false,
};

/** The readable remains of a corrupt log. */
export interface SalvagedLog {
  /** The last readable hard state. */
  readonly hardState: HardState;
  /**
   * Contiguous runs of entries, in the order written. A later run may overwrite the end of an
   * earlier one.
   */
  readonly pieces: readonly { readonly first: LogIndex; readonly entries: readonly Entry[] }[];
  /** The highest index found; null if the log may have extended further. */
  readonly lastIndex: LogIndex | null;
}

/** The replicated log of one group on one node: hard state and entries in one ordered stream (rule D1). */
export interface LogStore {
  /**
   * Opens or creates the log. Throws `CORRUPT` if a synced record is invalid (rule D5). With
   * `mustExist`, a missing log is an error; a store that cannot lose only its log may ignore this.
   */
  open(mustExist?: boolean): RecoveredLog;
  /**
   * Appends a write. `done` is called once, in append order, when the write is as durable as the
   * sync mode requires. That may be before this call returns. After an error, the store accepts
   * nothing more.
   */
  append(write: StorageWrite, done: Done): void;
  /**
   * Discards entries up to (index, term), which a checkpoint covers. Space is reclaimed in the
   * background.
   */
  compact(index: LogIndex, term: Term): void;
  /**
   * Replaces the whole log with a snapshot at (index, term). The change is durable when `done` is
   * called.
   */
  reset(index: LogIndex, term: Term, done: Done): void;
  /**
   * Continues in a new file, so that compacting the entries appended so far removes all their bytes. A failure to
   * create the file is not fatal. Absent if `compact` always removes them.
   */
  roll?(done: Done): void;
  /** Whether a file from before the last `roll` is left. */
  readonly hasOldFiles?: boolean;
  /** Syncs and closes the log. */
  close(done: Done): void;
  /**
   * Milliseconds for which the oldest unfinished append has made no progress, or 0. It detects a stalled disk (rule P7).
   */
  stalledMs(): number;
  /** How long a sync may take, judging by the recent ones. 0 on a fast disk, and absent if syncs are not measured. */
  readonly slowSyncMs?: number;
  /** Called regularly. Tests the disk in the background if the log has been idle, which shows in `stalledMs` (rule P11). Only then is `done` called. */
  probe?(done: Done): void;
  readonly bytes: number;
}

/** `save` replaces the identity atomically and durably. */
export interface IdentityStore {
  load(): Identity | null;
  save(identity: Identity): void;
  /** Saves without blocking. A later call of either method supersedes it. */
  saveInBackground?(identity: Identity, failed: (error: Error) => void): void;
  /** Abandons a background save, so that no file changes after the node has stopped. */
  cancel?(): void;
}

export interface CheckpointMeta {
  readonly index: LogIndex;
  readonly term: Term;
  readonly membership: Membership;
  readonly pageCount: number;
  readonly pageHash: string;
  /** The engine in force (see `EngineId`): name, version and hash joined by `/`. */
  readonly engine: string;
  /** Replicated clocks at `index`. */
  readonly wall: number;
  readonly elapsed: number;
}

/** The changed key-value pairs of one state machine module. */
export interface SectionDelta {
  readonly section: string;
  /** Changed pairs since the previous checkpoint; null deletes. Iterated once, in slices. */
  entries(): Iterable<readonly [key: Uint8Array, value: Uint8Array | null]>;
}

/**
 * A frozen view of the state machine, taken in O(1) and read in slices while entries continue to be
 * applied. It is a delta to the checkpoint at index `since`, or complete if that is 0.
 */
export interface CheckpointCut {
  readonly meta: CheckpointMeta;
  readonly since: LogIndex;
  /**
   * Pages written since `since`, ascending. A page that was truncated and then recreated counts as
   * written.
   */
  readonly pages: Int32Array;
  page(page: number): { bytes: Uint8Array | null; hashLo: number; hashHi: number };
  readonly sections: readonly SectionDelta[];
  /** Called once by the store, as soon as it has read everything, or when the write failed. */
  release(): void;
}

/** A checkpoint opened for reading, with all its generations combined. */
export interface CheckpointContent {
  readonly meta: CheckpointMeta;
  /** Copies page `page` into `out`, false when it is all zero. */
  readPage(page: number, out: Uint8Array): boolean;
  pageHash(page: number): { lo: number; hi: number };
  sections(): Iterable<string>;
  entries(section: string): Iterable<readonly [key: Uint8Array, value: Uint8Array]>;
  close(): void;
}

/** A checkpoint's page images, for a page store that reads them in place. */
export interface CheckpointImages {
  readonly meta: CheckpointMeta;
  /** Oldest first. */
  readonly files: readonly PageImages[];
  /** The page store must read their indexes in parts, which are verified then and not before. */
  readonly isLazy?: boolean | undefined;
}

/** One immutable file of a checkpoint, as it is streamed to a peer. */
export interface SnapshotFile {
  readonly name: string;
  readonly bytes: number;
}

/** A checkpoint pinned against deletion while it is streamed. */
export interface SnapshotReader {
  readonly meta: CheckpointMeta;
  readonly files: readonly SnapshotFile[];
  /** Manifest bytes that `SnapshotStore.receive` takes. */
  readonly manifest: Uint8Array;
  read(file: number, offset: number, length: number): Uint8Array;
  close(): void;
}

/**
 * Error message for a block that does not match the manifest. Senders of every release match this
 * exact string.
 */
export const BAD_BLOCK = 'a block of a snapshot fails its checksum on arrival';

/** Receives a snapshot in chunks, and can resume an interrupted transfer. */
export interface SnapshotReceiver {
  readonly meta: CheckpointMeta;
  /** The position of the next chunk; null when the snapshot is complete. */
  next(): { file: number; offset: number } | null;
  write(file: number, offset: number, bytes: Uint8Array): void;
  /**
   * Verifies the snapshot and atomically makes it the newest checkpoint (rule S4). Fails if
   * `isGivenUp` returns true before that.
   */
  finish(done: Done, isGivenUp?: () => boolean): void;
  abort(): void;
}

/** Bytes of checkpoint files that the current state does not need. */
export interface Reclaimable {
  /** Images of pages that were replaced or freed. A merge into a new base frees them. */
  readonly superseded: number;
  /** Files that only the previous checkpoint uses. The next checkpoint frees them. */
  readonly fallback: number;
}

/**
 * Retains the two newest checkpoints, and falls back to the older one if the newest is corrupt
 * (rule S6).
 */
export interface SnapshotStore {
  /**
   * Performs the checks of `open` in slices beforehand, so that the startup does not block the
   * event loop.
   */
  prepare?(slice: (work: () => void) => void, done: Done): void;
  /**
   * Opens the newest valid checkpoint, or returns null if there is none. If a newer one was
   * corrupt, `fellBack` is true and `damage` describes the problem.
   */
  open(): { content: CheckpointContent; fellBack: boolean; damage?: string | undefined } | null;
  /** Index of the previous checkpoint, or 0. The log after it must be retained (rule S6). */
  readonly previousIndex: LogIndex;
  /**
   * Set when it is unknown which checkpoint a restart would find. The store then accepts no more
   * checkpoints, and the node must stop (rule D3).
   */
  readonly failure: QuorliteError | null;
  readonly newest: CheckpointMeta | null;
  /**
   * Writes a checkpoint in slices, then switches to it atomically. The cut's `since` must be the
   * newest checkpoint's index, or 0. Up to `mergeBytes` of older files that are due are merged in
   * (default: all). Returns a cancel function, which stops writing and passes its reason to `done`.
   */
  write(
    cut: CheckpointCut,
    slice: (work: () => void) => void,
    done: Done,
    mergeBytes?: number,
  ): (reason: QuorliteError) => void;
  /**
   * Merges older files in the background. Returns a cancel function, or null without calling `done`
   * if there is nothing to do. With `liveBytes`, the size of the pages in use, all files are merged
   * into a new base even if no merge is due.
   */
  merge?(
    slice: (work: () => void) => void,
    done: Done,
    liveBytes?: number,
  ): ((reason: QuorliteError) => void) | null;
  /** The disk space that could be freed, if `liveBytes` of pages are in use. */
  reclaimable?(liveBytes: number): Reclaimable;
  /**
   * Performs the checks that `open` deferred, and reports corruption to `done`. Returns a cancel
   * function.
   */
  checkRest?(slice: (work: () => void) => void, done: Done): (reason: QuorliteError) => void;
  /** Records that corruption was seen, so that the next `open` verifies everything. */
  doubt?(): void;
  /** The page images of the newest checkpoint. Absent if the store cannot read single pages. */
  images?(): CheckpointImages | null;
  /**
   * Pins the newest checkpoint for streaming. With `check`, reading a corrupt block throws
   * `CORRUPT`.
   */
  read(check?: boolean): SnapshotReader | null;
  /**
   * Starts or resumes receiving the snapshot of a `SnapshotReader.manifest`. Returns null if the
   * local checkpoint is newer.
   */
  receive(manifest: Uint8Array): SnapshotReceiver | null;
  readonly bytes: number;
}
