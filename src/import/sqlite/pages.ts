/** The pages of a SQLite file as of its last commit, which may stand in its write-ahead log; how much is read ahead and kept. */
import { QuorliteError } from '../../wire/error.ts';
import type { ImportFile } from '../contract.ts';
import { viewOf } from './view.ts';
import { type CommittedLog, readWal } from './wal.ts';

/** What every SQLite file begins with. */
export const MAGIC = 'SQLite format 3\0';
/** Bytes of the file's header, at the beginning of page 1. */
export const HEADER_BYTES = 100;
/** The file is read in runs of so many bytes, of which so many are kept. */
const RUN_BYTES = 65_536;
const RUNS_KEPT = 64;

/** The error for a file that does not hold together. */
export function damaged(name: string, what: string): QuorliteError {
  return new QuorliteError('BAD_REQUEST', `${name} is damaged: ${what}`, {
    hint: "if a program is writing to the file, import a copy made with sqlite3's .backup; otherwise salvage the data with sqlite3's .recover",
  });
}

/** See the file's comment. */
export class Pages {
  readonly name: string;
  readonly size: number;
  readonly log: CommittedLog | null;
  readonly #file: ImportFile;
  readonly #runs = new Map<number, Uint8Array>();
  /** Pages of the database. */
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
      throw new QuorliteError('BAD_REQUEST', `${file.name} is not a SQLite file, or is encrypted`);
    }
    const said = viewOf(head).getUint16(16);
    const size = said === 1 ? 65_536 : said;
    if (size < 512 || (size & (size - 1)) !== 0)
      throw damaged(file.name, `${size} is not a valid page size`);
    const pages = new Pages(file, size, wal ? await readWal(wal, size) : null);
    const header = viewOf(await pages.read(1));
    const has = Math.floor(file.size / size);
    // Old releases of SQLite did not keep the count up to date.
    const isCounted = header.getUint32(24) === header.getUint32(92);
    pages.header = header;
    pages.count = pages.log?.pageCount ?? ((isCounted && header.getUint32(28)) || has);
    if (pages.log === null && pages.count > has)
      throw damaged(file.name, `it is truncated after ${has} of ${pages.count} pages`);
    return pages;
  }

  /** Bytes of a page without those that extensions keep for themselves. */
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
    if (this.#runs.size > RUNS_KEPT) this.#runs.delete(this.#runs.keys().next().value!);
    return run.subarray(within, within + this.size);
  }
}
