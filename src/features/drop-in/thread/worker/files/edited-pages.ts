/** Commits the pages in which an edited file differs from its database, as a driver's transaction would. */
import { emptyFirstPage, HEADER, normalizeHeader } from '../../../../../../wasm/file-header.ts';
import { PAGE_SIZE, type Pin, readPages } from '../../../../../../wasm/page-store.ts';
import type { ImportFile } from '../../../../../client/import-contract.ts';
import type { StateMachine } from '../../../../../state-machine/contract.ts';
import { QuorliteError } from '../../../../../util/error.ts';
import type { LogIndex } from '../../../../../wire/entry.ts';
import type { FeedBlock } from '../../../../../wire/page-commit.ts';
import { PageCommitWriter } from '../../../../../wire/page-commit-writer.ts';
import {
  checkStructure,
  freePagesOf,
} from '../../../../import-export/import/sqlite/check-structure.ts';
import { obstacleOf } from '../../../../import-export/import/sqlite/copy-pages.ts';
import { Pages } from '../../../../import-export/import/sqlite/pages.ts';
import { schemaOf } from '../../../../import-export/import/sqlite/source.ts';
import { resetsOfSchema } from '../../../write-summary.ts';
import type { LocalFile } from '../local-file.ts';

/** One state of a database. */
export interface Base {
  readonly pin: Pin;
  readonly index: LogIndex;
  readonly settings: ReturnType<StateMachine['settings']>;
  /** Set if the database has a change feed. */
  readonly feedBytes?: number | undefined;
}

/** The database as an ordinary file. An empty one has a page, which fixes the page size. */
export function fileOf(name: string, pin: Pin): ImportFile {
  const size = Math.max(pin.pageCount, 1) * PAGE_SIZE;
  return {
    name,
    size,
    async read(offset, length) {
      const bytes = new Uint8Array(Math.max(0, Math.min(length, size - offset)));
      readPages(offset, bytes, (page) => (pin.pageCount > 0 ? pin.page(page) : emptyFirstPage()));
      return bytes;
    },
  };
}

export class EditedPages {
  readonly #local: LocalFile;
  readonly #base: Base;
  readonly #before: Pages;
  readonly #after: Pages;
  #free = new Map<number, number>();
  /** Among the pages that both have. */
  readonly #changed: number[] = [];

  static async compare(local: LocalFile, base: Base): Promise<EditedPages> {
    const after = await Pages.open(local.file, local.wal);
    const obstacle = await obstacleOf(after);
    if (obstacle !== null)
      throw new QuorliteError('NOT_SUPPORTED', `an edit cannot change the file's ${obstacle}`);
    await checkStructure(after);
    const before = await Pages.open(fileOf(after.name, base.pin), undefined);
    const edited = new EditedPages(local, base, before, after);
    await edited.#findChanges();
    return edited;
  }

  private constructor(local: LocalFile, base: Base, before: Pages, after: Pages) {
    this.#local = local;
    this.#base = base;
    this.#before = before;
    this.#after = after;
  }

  get isChanged(): boolean {
    return this.#changed.length > 0;
  }

  async #findChanges(): Promise<void> {
    this.#free = await freePagesOf(this.#after);
    for (let page = 1; page <= Math.min(this.#before.count, this.#after.count); page++) {
      const before = await readNormalized(this.#before, page);
      if (Buffer.compare(before, await this.#read(page)) !== 0) this.#changed.push(page);
    }
  }

  /** Free pages are zeroed, because they may have deleted data. */
  async #read(page: number): Promise<Uint8Array> {
    const bytes = await readNormalized(this.#after, page);
    return bytes.fill(0, this.#free.get(page) ?? PAGE_SIZE);
  }

  /** Only the last part changes the database. Returns its index. */
  async commit(send: (part: Uint8Array) => Promise<LogIndex>): Promise<LogIndex> {
    const { pin, index, settings, feedBytes } = this.#base;
    const { count } = this.#after;
    const base = { index, pageCount: pin.pageCount, hash: pin.hash };
    const writer = new PageCommitWriter(base, count, settings['entryBytes']!);
    let previous: LogIndex = 0;
    const add = async (page: number): Promise<void> => {
      writer.add(page, new Int32Array((await this.#read(page)).buffer), null);
      if (writer.isFull) previous = await send(writer.takePart(previous));
    };
    for (let page = writer.firstNewPage; page <= count; page++) await add(page);
    for (const page of this.#changed) await add(page);
    const changes = feedBytes ? await this.#resets(feedBytes) : null;
    const summary = { sql: ['-- quorlite file edit'], tables: [], changesSchema: true, changes };
    this.#local.expectUnchanged();
    const last = writer.takeLast(previous, summary);
    if (last !== null) return send(last);
    previous = await send(writer.takePart(previous));
    return send(writer.takeLast(previous, summary)!);
  }

  /** The changed rows are unknown, so listeners of the change feed must read every table again. */
  async #resets(feedBytes: number): Promise<FeedBlock[]> {
    const objects = [...(await schemaOf(this.#before)), ...(await schemaOf(this.#after))];
    const tables = objects.filter(([type]) => type === 'table');
    return resetsOfSchema(
      tables.map(([, name, , rootPage]) => [`${name}`, 0, Number(rootPage)]),
      feedBytes,
    );
  }
}

async function readNormalized(pages: Pages, page: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(await pages.read(page));
  if (page === 1) normalizeHeader(bytes.fill(0, HEADER.reserved, HEADER.validFor), pages.count);
  return bytes;
}
