/**
 * The files of the spool: entries that left the Raft log before they were uploaded. A file is written once, and is named
 * after its first and last index. Its envelope holds the cluster id (u53) and the records of a log piece.
 */
import type { FileError, FileFolder } from '../../platform/files.ts';
import type { Identity } from '../../storage/contract.ts';
import { decodeEnvelope, encodeEnvelope } from '../../storage/envelope.ts';
import { discardFile, readWhole, unlessFileError, writeFully } from '../../storage/file-io.ts';
import { SPOOL_FILE } from '../../storage/limits.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Piece } from '../format/log.ts';

/** `QSPL`. */
const FORMAT = { magic: 0x4c505351, version: 1 };

interface SpoolFile {
  readonly name: string;
  readonly first: LogIndex;
  readonly last: LogIndex;
  readonly bytes: number;
}

export class SpoolFiles {
  readonly #folder: FileFolder;
  readonly #node: { readonly identity: Identity };
  /** They may overlap after a crash, and skip the entries that a snapshot replaced. */
  #files: SpoolFile[] = [];

  /** A file from `firstLogged` on may be torn, and the log still has its entries. */
  constructor(folder: FileFolder, node: { readonly identity: Identity }, firstLogged: LogIndex) {
    this.#folder = folder;
    this.#node = node;
    for (const name of folder.list()) {
      const match = SPOOL_FILE.exec(name);
      if (match === null) continue;
      const [first, last] = [Number(match[1]), Number(match[2])];
      if (first >= firstLogged) discardFile(folder, name);
      else this.#files.push({ name, first, last, bytes: this.#sizeOf(name) });
    }
  }

  #sizeOf(name: string): number {
    const size = unlessFileError(() => {
      const handle = this.#folder.open(name, { create: false });
      try {
        return handle.size();
      } finally {
        handle.close();
      }
    });
    return size ?? 0;
  }

  get isEmpty(): boolean {
    return this.#files.length === 0;
  }

  get bytes(): number {
    return this.#files.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The file is durable after `done` and a sync of the folder. Throws `FileError`. */
  write({ header, bytes }: Piece, done: (error: FileError | null) => void): void {
    const { first, index: last } = header;
    const name = `backup-${first}-${last}.spool`;
    const content = encodeEnvelope(FORMAT, (out) => {
      out.u53(this.#node.identity.cluster);
      out.raw(bytes);
    });
    this.#files.push({ name, first, last, bytes: content.length });
    const handle = this.#folder.open(name, { create: true });
    try {
      handle.truncate(0);
      writeFully(handle, content, 0);
      handle.syncAsync((error) => {
        unlessFileError(() => handle.close());
        done(error);
      });
    } catch (error) {
      handle.close();
      throw error;
    }
  }

  /** Returns the records of a file that has the entry; null if there is none that can be read. */
  read(index: LogIndex): Uint8Array | null {
    for (const { name, first, last } of this.#files) {
      if (index < first || index > last) continue;
      const content = unlessFileError(() => readWhole(this.#folder, name, Infinity));
      if (content === null) continue;
      const stored = decodeEnvelope(FORMAT, content, (input) => ({
        cluster: input.u53(),
        records: input.raw(input.remaining),
      }));
      if (stored?.cluster === this.#node.identity.cluster) return stored.records;
    }
    return null;
  }

  /** Removes the files that end before `index`. */
  discardBefore(index: LogIndex): void {
    for (const { name, last } of this.#files) if (last < index) discardFile(this.#folder, name);
    this.#files = this.#files.filter(({ last }) => last >= index);
  }
}
