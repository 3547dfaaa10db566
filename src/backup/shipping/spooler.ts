/**
 * Decides when the Raft log may drop entries that the backup needs. An applied entry is always uploaded, in the log or in a
 * spool file, unless the files would exceed their bound. With a healthy store the upload comes first, and no file is written.
 */
import type { Node } from '../../node/node.ts';
import { fileErrorOf } from '../../storage/file-io.ts';
import { CHECKPOINT_RESERVE_BYTES } from '../../storage/limits.ts';
import { must } from '../../util/assert.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { BackupSetup } from '../setup.ts';
import type { Spool } from './spool.ts';

/** A compaction waits this long for the upload before it writes files. */
export const UPLOAD_WAIT_MS = 3000;
/** A smaller log keeps the waiting entries itself. Raft also holds them in memory. */
const RETAINED_LOG_BYTES = 32 * 1024 * 1024;
/** The log may grow by this much while a compaction waits for the files. */
const LOG_GROWTH_BYTES = 256 * 1024 * 1024;

interface SpoolerDeps extends Pick<BackupSetup, 'config'> {
  readonly node: Node;
  readonly spool: Spool;
  /** Has the leader upload its log now. Returns false if uploads are known to fail. */
  requestUpload(): boolean;
}

/** The compactions that are waiting: the highest index, the end of the wait for an upload, and the log's size at the start. */
interface Wait {
  index: LogIndex;
  readonly until: number;
  readonly logBytes: number;
}

export class Spooler {
  readonly #deps: SpoolerDeps;
  #wait: Wait | null = null;
  #isWriting = false;
  /** The last entry in a synced file. */
  #written: LogIndex = 0;
  /** `Spool.uploaded` when the files were abandoned. New files are useless until the backup has moved on. */
  #abandonedAt = -1;

  constructor(deps: SpoolerDeps) {
    this.#deps = deps;
  }

  /** See `BackupPart.releaseLog`. */
  release(index: LogIndex, isUrgent: boolean): LogIndex | null {
    const released = this.#release(index, isUrgent);
    if (released !== null && index >= (this.#wait?.index ?? 0)) this.#wait = null;
    return released;
  }

  #release(index: LogIndex, isUrgent: boolean): LogIndex | null {
    const { node, config, spool } = this.#deps;
    const { log } = node.options.storage;
    if (index < spool.uploaded || index < node.replica.raft.firstIndex) return index;
    // At half of `spoolBytes`, the state hashes of the entries are still in memory.
    const isSmall = log.bytes < Math.min(config.spoolBytes / 2, RETAINED_LOG_BYTES);
    if (isSmall && !isUrgent) return Math.max(0, spool.uploaded - 1);
    if (index === spool.uploaded) {
      this.#saveChecksum();
      return index;
    }
    if (spool.uploaded === this.#abandonedAt) return index;
    const wait = (this.#wait ??= this.#beginWait(index));
    wait.index = Math.max(wait.index, index);
    const grown = log.bytes - wait.logBytes;
    if (node.now() < wait.until && grown < config.spoolBytes) return null;
    try {
      if (this.#written >= index) {
        must(node.options.storage.folder).syncFolder();
        return index;
      }
      if (grown > LOG_GROWTH_BYTES) this.abandon('the disk is too slow');
      else if (!this.#isWriting) this.#writeNext(index);
    } catch (error) {
      this.abandon(fileErrorOf(error).message);
    }
    return null;
  }

  #beginWait(index: LogIndex): Wait {
    const { node, spool, requestUpload } = this.#deps;
    const waitMs = spool.files.isEmpty && requestUpload() ? UPLOAD_WAIT_MS : 0;
    return { index, until: node.now() + waitMs, logBytes: node.options.storage.log.bytes };
  }

  /** The files include the last uploaded entry, which proves that the backup has this history. */
  #writeNext(last: LogIndex): void {
    const { node, spool } = this.#deps;
    const first = Math.max(this.#written + 1, spool.uploaded, node.replica.raft.firstIndex);
    const piece = spool.pieceForFile(first, last);
    if (!this.#checkBound(piece.bytes.length)) return;
    spool.files.write(piece, (error) => {
      this.#isWriting = false;
      if (node.replica.stopped) return;
      if (error !== null) this.abandon(error.message);
      else this.#written = piece.header.index;
    });
    this.#isWriting = true;
  }

  /** Removes the files that are uploaded, or whose space the node needs. Called periodically. */
  step(): void {
    const { spool } = this.#deps;
    const { files, uploaded } = spool;
    if (files.isEmpty || this.#isWriting) return;
    files.discardBefore(uploaded);
    if (files.isEmpty) return;
    if (uploaded === spool.last) {
      this.#saveChecksum();
      files.discardBefore(uploaded + 1);
    } else this.#checkBound(0);
  }

  /** Abandons the files unless `added` more bytes fit. They take at most half of the space that the node can spare. */
  #checkBound(added: number): boolean {
    const { node, config, spool } = this.#deps;
    const { limits, storage } = node.options;
    const bytes = spool.files.bytes + added;
    const free = (storage.folder?.freeBytes?.() ?? Infinity) - added;
    const reserve =
      Math.max(limits.minFreeBytes, CHECKPOINT_RESERVE_BYTES) + storage.snapshots.bytes;
    if (bytes > config.spoolDiskBytes) this.abandon('it exceeds backup.spoolDiskBytes');
    else if (bytes > free - reserve) this.abandon('the disk has too little free space');
    else return true;
    return false;
  }

  /** Removes all files, so that a new backup need not wait for their upload. */
  abandon(reason: string): void {
    const { node, spool } = this.#deps;
    if (this.#abandonedAt !== spool.uploaded)
      node.options.logger.warn('the log that waits for upload is not kept on disk', { reason });
    this.#abandonedAt = spool.uploaded;
    spool.files.discardBefore(Infinity);
  }

  /** The checksum replaces the last uploaded entry, whose data may have to be erased. */
  #saveChecksum(): void {
    const { node, spool } = this.#deps;
    const { identity } = node.storedIdentity;
    const index = spool.uploaded;
    // A failed save would stop the node.
    if (identity.uploaded?.index === index || node.disk.isCritical) return;
    const crc = spool.crcAt(index);
    if (crc !== null) node.storedIdentity.save({ ...identity, uploaded: { index, crc } });
  }
}
