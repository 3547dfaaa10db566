/** Reads the pages of a SQLite file as of its last commit, which may be in its write-ahead log. */

import type { ImportFile } from '../../../../client/import-contract.ts';
import { badRequest, type QuorliteError } from '../../../../util/error.ts';
import { RECOVER } from '../source.ts';
import { viewOf } from './varints.ts';
import { type CommittedLog, readWal } from './wal.ts';

export const MAGIC = 'SQLite format 3\0';
/** Size of the file header, at the start of page 1. */
export const HEADER_BYTES = 100;
/** The file is read in runs of `RUN_BYTES`, and up to `CACHED_RUNS` are cached. */
const RUN_BYTES = 65_536;
const CACHED_RUNS = 64;

export function damaged(name: string, what: string): QuorliteError {
  return badRequest(
    `${name} is damaged: ${what}`,
    `nothing was imported; if a program is writing to the file, import a copy made with sqlite3's .backup; otherwise ${RECOVER}`,
  );
}

export class Pages {
  readonly name: string;
  readonly size: number;
  readonly log: CommittedLog | null;
  readonly #file: ImportFile;
  readonly #runs = new Map<number, Uint8Array>();
  count = 1;
  header!: DataView;

  private constructor(file: ImportFile, size: number, log: CommittedLog | null) {
    this.name = file.name;
    this.#file = file;
    this.size = size;
    this.log = log;
  }

  /** Throws `BAD_REQUEST`. */
  static async open(file: ImportFile, wal: ImportFile | undefined): Promise<Pages> {
    const head = await file.read(0, HEADER_BYTES);
    if (head.length < HEADER_BYTES || !String.fromCharCode(...head).startsWith(MAGIC)) {
      throw badRequest(`${file.name} is not a SQLite file, or is encrypted`);
    }
    const declared = viewOf(head).getUint16(16);
    const size = declared === 1 ? 65_536 : declared;
    if (size < 512 || (size & (size - 1)) !== 0)
      throw damaged(file.name, `${size} is not a valid page size`);
    const pages = new Pages(file, size, wal ? await readWal(wal, size) : null);
    const header = viewOf(await pages.read(1));
    const has = Math.floor(file.size / size);
    // Old SQLite releases did not maintain the page count.
    const isCounted = header.getUint32(24) === header.getUint32(92);
    pages.header = header;
    pages.count = pages.log?.pageCount ?? ((isCounted && header.getUint32(28)) || has);
    if (pages.log === null && pages.count > has)
      throw damaged(file.name, `it is truncated after ${has} of ${pages.count} pages`);
    return pages;
  }

  /** Page size without the bytes reserved for extensions. */
  get usable(): number {
    return this.size - this.header.getUint8(20);
  }

  async read(page: number): Promise<Uint8Array> {
    if (page < 1 || page > this.count) throw damaged(this.name, `it has no page ${page}`);
    const logged = this.log?.offsets.get(page);
    const bytes = await (logged === undefined
      ? this.#inFile(page)
      : this.log!.file.read(logged, this.size));
    if (bytes.length < this.size) throw damaged(this.name, `it is truncated before page ${page}`);
    return bytes;
  }

  async #inFile(page: number): Promise<Uint8Array> {
    const offset = (page - 1) * this.size;
    const within = offset % RUN_BYTES;
    const start = offset - within;
    const run = this.#runs.get(start) ?? (await this.#file.read(start, RUN_BYTES));
    this.#runs.set(start, run);
    if (this.#runs.size > CACHED_RUNS) this.#runs.delete(this.#runs.keys().next().value!);
    return run.subarray(within, within + this.size);
  }
}
