/**
 * The redo journal of a mirror's update. It is not SQLite's journal, which other programs would roll back while the update
 * runs. It is synced before the mirror changes, and applying it again is harmless.
 *
 *     journal  entries, JSON of `JournalEnd`, u32 length of that, u32 CRC-32C of all bytes before it
 *     entry    u32 page, the page
 *
 * The first entry is page 1. Numbers are big-endian.
 */
import { closeSync, constants, fstatSync, ftruncateSync, openSync, statSync } from 'node:fs';
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { hasSystemCode, syncDirectory } from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { crc32c } from '../../../util/crc32c.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { closeMirror, openMirror } from './kept-descriptors.ts';
import type { MirrorLock } from './lock.ts';
import { inSlices, readAt, syncData, writeAt } from './page-io.ts';
import { beingRead, replaceMirror, withoutReaders } from './readers.ts';
import { type FileRecord, isRecordOf, type MirrorContent, type Sidecar } from './sidecar.ts';
import { inspect, tornHeader } from './stamp.ts';

export const JOURNAL_FILE = 'journal';
const ENTRY_BYTES = 4 + PAGE_SIZE;
const TRAILER_BYTES = 8;
const MAX_END_BYTES = 65_536;

export interface JournalEnd {
  /** The index in the mirror's stamp before the update. */
  readonly base: LogIndex;
  readonly record: Omit<FileRecord, 'path' | 'state' | 'createdAt'> & {
    readonly content: MirrorContent;
  };
}

export class Journal {
  readonly #sidecar: Sidecar;
  readonly #lock: MirrorLock;
  readonly #path: string;

  constructor(sidecar: Sidecar, lock: MirrorLock) {
    this.#sidecar = sidecar;
    this.#lock = lock;
    this.#path = sidecar.pathOf(JOURNAL_FILE);
  }

  /** Writes `pages`, which start with page 1, to the journal and then to the mirror. */
  async commit(
    pages: readonly number[],
    read: (page: number, out: Uint8Array) => void,
    end: JournalEnd,
  ): Promise<void> {
    const isNew = statSync(this.#path, { throwIfNoEntry: false }) === undefined;
    const { O_RDWR, O_CREAT, O_TRUNC } = constants;
    const { mode } = statSync(this.#sidecar.file);
    const journal = openSync(this.#path, O_RDWR | O_CREAT | O_TRUNC, mode);
    if (isNew) inheritOwner(this.#path, this.#sidecar.file);
    try {
      let checksum = 0;
      await inSlices(pages.length, this.#lock, (from, to) => {
        const entries = Buffer.allocUnsafe((to - from) * ENTRY_BYTES);
        for (const [at, page] of pages.slice(from, to).entries()) {
          entries.writeUInt32BE(page, at * ENTRY_BYTES);
          read(page, entries.subarray(at * ENTRY_BYTES + 4, (at + 1) * ENTRY_BYTES));
        }
        checksum = crc32c(entries, 0, entries.length, checksum);
        writeAt(journal, entries, from * ENTRY_BYTES);
      });
      const tail = Buffer.concat([Buffer.from(JSON.stringify(end)), Buffer.alloc(TRAILER_BYTES)]);
      tail.writeUInt32BE(tail.length - TRAILER_BYTES, tail.length - TRAILER_BYTES);
      tail.writeUInt32BE(crc32c(tail, 0, tail.length - 4, checksum), tail.length - 4);
      writeAt(journal, tail, pages.length * ENTRY_BYTES);
      await syncData(journal);
      if (isNew) syncDirectory(this.#sidecar.directory);
      await this.#apply(journal, pages.length, end);
    } finally {
      closeSync(journal);
    }
  }

  /** Finishes an update that a crash or an error has interrupted. */
  async recover(): Promise<void> {
    if (!statSync(this.#path, { throwIfNoEntry: false })?.size) return;
    const journal = openSync(this.#path, 'r+');
    try {
      const [count, end] = (await this.#verify(journal)) ?? [];
      const { kind, stamp } = inspect(this.#sidecar.file);
      const isForFile =
        end !== undefined &&
        kind === 'mirror' &&
        isRecordOf(end.record, stamp) &&
        [end.base, end.record.content.index].includes(stamp.index);
      if (isForFile) await this.#apply(journal, count!, end);
      else ftruncateSync(journal, 0);
    } finally {
      closeSync(journal);
    }
  }

  /** The number of entries and the end, or null if the journal is incomplete. */
  async #verify(journal: number): Promise<[count: number, end: JournalEnd] | null> {
    const { size } = fstatSync(journal);
    if (size < ENTRY_BYTES + TRAILER_BYTES) return null;
    const length = readAt(journal, 4, size - TRAILER_BYTES).readUInt32BE();
    const count = (size - TRAILER_BYTES - length) / ENTRY_BYTES;
    if (length > MAX_END_BYTES || !Number.isInteger(count) || count < 1) return null;
    let checksum = 0;
    await inSlices(count, this.#lock, (from, to) => {
      const entries = readAt(journal, (to - from) * ENTRY_BYTES, from * ENTRY_BYTES);
      checksum = crc32c(entries, 0, entries.length, checksum);
    });
    const tail = readAt(journal, length + TRAILER_BYTES, count * ENTRY_BYTES);
    if (crc32c(tail, 0, length + 4, checksum) !== tail.readUInt32BE(length + 4)) return null;
    return [count, JSON.parse(tail.toString('utf8', 0, length))];
  }

  async #apply(journal: number, count: number, { record }: JournalEnd): Promise<void> {
    const pageCount = Math.max(record.content.pageCount, 1);
    const first = readAt(journal, PAGE_SIZE, 4);
    const writeTo = async (target: number): Promise<void> => {
      await inSlices(count, this.#lock, (from, to) => {
        const entries = readAt(journal, (to - from) * ENTRY_BYTES, from * ENTRY_BYTES);
        for (let at = from === 0 ? ENTRY_BYTES : 0; at < entries.length; at += ENTRY_BYTES) {
          const offset = (entries.readUInt32BE(at) - 1) * PAGE_SIZE;
          writeAt(target, entries.subarray(at + 4, at + ENTRY_BYTES), offset);
        }
      });
      ftruncateSync(target, pageCount * PAGE_SIZE);
      writeAt(target, first, 0);
    };
    const mirror = openMirror(this.#sidecar.file, 'r+');
    try {
      const torn = tornHeader(first);
      if (await withoutReaders(this.#sidecar, this.#lock, mirror, torn, () => writeTo(mirror)))
        await syncData(mirror);
      else await this.#applyToCopy(mirror, pageCount, writeTo);
    } finally {
      closeMirror(mirror);
    }
    this.#lock.expectHeld();
    this.#sidecar.writeRecord(record);
    ftruncateSync(journal, 0);
  }

  /** Leaves the old file to a long read. `copyFile` would release the lock of a reader in this process. */
  async #applyToCopy(
    mirror: number,
    pageCount: number,
    writeTo: (target: number) => Promise<void>,
  ): Promise<void> {
    try {
      await replaceMirror(this.#sidecar, this.#lock, pageCount, async (copy) => {
        await inSlices(pageCount, this.#lock, (from, to) => {
          const offset = from * PAGE_SIZE;
          writeAt(copy, readAt(mirror, (to - from) * PAGE_SIZE, offset), offset);
        });
        await writeTo(copy);
      });
    } catch (error) {
      const isFull =
        hasSystemCode(error, 'ENOSPC', 'EDQUOT') ||
        (error instanceof QuorliteError && error.code === 'STORAGE_FAILED');
      throw isFull ? beingRead(this.#sidecar.file) : error;
    }
  }
}
