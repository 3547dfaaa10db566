/** Reads a local SQLite file as SQLite would after recovery, without changing it or its journals. */
import { statSync } from 'node:fs';
import { HEADER } from '../../../../../wasm/file-header.ts';
import type { ImportFile } from '../../../../client/import-contract.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { watchForWriters } from '../../../import-export/servers/file-in-use.ts';
import { type OpenFile, openFile } from '../../../import-export/servers/import-files.ts';
import { type CopyKeys, openCopy } from '../../mirror/encrypted-copy.ts';
import { tornCopy } from '../../mirror/release.ts';
import { hasEncryptedCopy, inspect } from '../../mirror/stamp.ts';

const FILE_MAGIC = Buffer.from('SQLite format 3\0');
const JOURNAL_MAGIC = Buffer.from('d9d505f920a163d7', 'hex');
/** The offsets of the fields in a journal header. */
const JOURNAL = {
  records: 8,
  nonce: 12,
  pageCount: 16,
  sectorSize: 20,
  pageSize: 24,
  bytes: 28,
} as const;
/** A record's checksum samples the page at this distance. */
const CHECKSUM_STEP = 200;
const SQLITE_NOTADB = 26;

export interface LocalFile {
  readonly file: ImportFile;
  readonly wal: ImportFile | undefined;
  /** Throws if another program has written to it since it was opened. */
  expectUnchanged(): void;
  close(): Promise<void>;
}

/** The size of a regular file, or null if there is none. */
export function sizeOf(path: string): number | null {
  try {
    const found = statSync(path);
    return found.isFile() ? found.size : null;
  } catch {
    return null;
  }
}

/** Null if the database is empty. Throws an error with `SQLITE_NOTADB`, or `NOT_FOUND` if it cannot be read. */
export async function openLocalFile(
  path: string,
  keys: CopyKeys,
  withJournals: boolean = true,
): Promise<LocalFile | null> {
  // SQLite ignores the journals of an empty file, and treats a file of one byte as empty.
  if ((sizeOf(path) ?? 0) <= 1) return null;
  const expectUnchanged = watchForWriters(path);
  const opened: Pick<OpenFile, 'close'>[] = [];
  const close = async (): Promise<void> =>
    void (await Promise.all(opened.map((one) => one.close())));
  async function open(name: string): Promise<OpenFile | undefined> {
    if (!sizeOf(name) || (name !== path && !withJournals)) return undefined;
    const file = await openFile(name).catch((error: NodeJS.ErrnoException) => {
      throw new QuorliteError('NOT_FOUND', `${name} cannot be read: ${error.code}`);
    });
    opened.push(file);
    return file;
  }
  try {
    const copy = hasEncryptedCopy(inspect(path)) ? await openCopy(path, keys) : null;
    if (copy !== null) opened.push(copy);
    const stored = copy ?? (await open(path))!;
    const journal = await open(`${path}-journal`);
    const file = journal ? await rolledBack(stored, journal) : stored;
    if (file.size === 0) return await close().then(() => null);
    if (file.size < HEADER.bytes || !FILE_MAGIC.equals(await file.read(0, FILE_MAGIC.length))) {
      throw new QuorliteError('SQL_ERROR', 'file is not a database', {
        sqliteCode: 'SQLITE_NOTADB',
        sqliteErrno: SQLITE_NOTADB,
      });
    }
    const found = inspect(path);
    if (found.kind === 'mirror' && found.isTorn) throw tornCopy(path);
    return { file, wal: await open(`${path}-wal`), expectUnchanged, close };
  } catch (error) {
    await close();
    expectUnchanged();
    throw error;
  }
}

/** The file as it was before the transaction that a hot journal belongs to. */
async function rolledBack(file: ImportFile, journal: ImportFile): Promise<ImportFile> {
  const header = await headerAt(journal, 0);
  if (header === null || (await isCommitted(journal))) return file;
  const pageSize = header.readUInt32BE(JOURNAL.pageSize);
  const sectorSize = header.readUInt32BE(JOURNAL.sectorSize);
  if (!isSize(pageSize, 512) || !isSize(sectorSize, 32)) return file;
  const originals = await findOriginals(journal, pageSize, sectorSize);
  const size = header.readUInt32BE(JOURNAL.pageCount) * pageSize;
  return {
    name: file.name,
    size,
    async read(offset, length) {
      const bytes = new Uint8Array(Math.max(0, Math.min(length, size - offset)));
      for (let done = 0; done < bytes.length;) {
        const within = (offset + done) % pageSize;
        const count = Math.min(bytes.length - done, pageSize - within);
        const original = originals.get((offset + done - within) / pageSize + 1);
        const piece = original
          ? journal.read(original + within, count)
          : file.read(offset + done, count);
        bytes.set(await piece, done);
        done += count;
      }
      return bytes;
    },
  };
}

function isSize(bytes: number, least: number): boolean {
  return bytes >= least && bytes <= 65_536 && (bytes & (bytes - 1)) === 0;
}

async function headerAt(journal: ImportFile, offset: number): Promise<Buffer | null> {
  const header = Buffer.from(await journal.read(offset, JOURNAL.bytes));
  const isHeader = header.length === JOURNAL.bytes && JOURNAL_MAGIC.equals(header.subarray(0, 8));
  return isHeader ? header : null;
}

/** A transaction over several files has committed once the super-journal that is named at the end is gone. */
async function isCommitted(journal: ImportFile): Promise<boolean> {
  const end = journal.size - 16;
  const trailer = Buffer.from(await journal.read(end, 16));
  const length = trailer.readUInt32BE(0);
  if (!JOURNAL_MAGIC.equals(trailer.subarray(8)) || length === 0 || length > end) return false;
  return sizeOf(Buffer.from(await journal.read(end - length, length)).toString()) === null;
}

/** The offset of each page's original content. The first torn record ends the journal. */
async function findOriginals(
  journal: ImportFile,
  pageSize: number,
  sectorSize: number,
): Promise<Map<number, number>> {
  const originals = new Map<number, number>();
  const recordBytes = pageSize + 8;
  for (let at = 0; ; at = Math.ceil(at / sectorSize) * sectorSize) {
    const header = await headerAt(journal, at);
    if (header === null) return originals;
    at += sectorSize;
    for (let left = header.readUInt32BE(JOURNAL.records); left > 0; left--, at += recordBytes) {
      const record = Buffer.from(await journal.read(at, recordBytes));
      if (record.length < recordBytes) return originals;
      let checksum = header.readUInt32BE(JOURNAL.nonce);
      for (let i = pageSize - CHECKSUM_STEP; i > 0; i -= CHECKSUM_STEP) checksum += record[4 + i]!;
      const page = record.readUInt32BE(0);
      if (page === 0 || checksum >>> 0 !== record.readUInt32BE(4 + pageSize)) return originals;
      if (!originals.has(page)) originals.set(page, at + 4);
    }
  }
}
