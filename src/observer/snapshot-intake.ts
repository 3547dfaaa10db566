/**
 * Receives an observer's snapshot from one feed: verifies and stages its parts, and writes them as a
 * checkpoint when all have arrived. The old state remains in use until then.
 */
import type { PageHasher } from '../../wasm/page-store.ts';
import type { CheckpointCut, SectionDelta, SnapshotStore } from '../storage/contract.ts';
import { QuorliteError } from '../util/error.ts';
import { malformed } from '../wire/bytes.ts';
import { EMPTY_MEMBERSHIP } from '../wire/membership.ts';
import type { FeedPage, FeedSection, FeedSnapshot } from '../wire/stream/observe.ts';
import type { StagedPages } from './staged-pages.ts';

/**
 * The base of an incremental snapshot: the newest checkpoint, whose page hashes were sent to the
 * feeder.
 */
export interface SnapshotBase {
  readonly index: number;
  /** Keys by section. Those that the snapshot lacks are deleted. */
  readonly keys: ReadonlyMap<string, readonly Uint8Array[]>;
}

export interface SnapshotIntakeOptions {
  readonly snapshot: FeedSnapshot;
  /** Null for a full snapshot. */
  readonly base: SnapshotBase | null;
  /** Both may already have parts from earlier feeds. */
  readonly staged: StagedPages;
  readonly sections: Map<string, FeedSection>;
  readonly snapshots: SnapshotStore;
  /** Absent if the engine cannot verify individual pages. */
  readonly hash: PageHasher | undefined;
  readonly soon: (run: () => void) => void;
  /** Called when the snapshot is the newest checkpoint, or has failed. */
  readonly done: (error: QuorliteError | null) => void;
}

export class SnapshotIntake {
  readonly snapshot: FeedSnapshot;
  readonly #options: SnapshotIntakeOptions;
  /** All pages of the checkpoint. */
  readonly #pages: Int32Array;
  #arrivedSections = 0;
  #arrivedPages = 0;
  #error: QuorliteError | null = null;

  constructor(options: SnapshotIntakeOptions) {
    const { snapshot, staged } = options;
    this.#options = options;
    this.snapshot = snapshot;
    this.#pages = staged.union(snapshot.pageCount, snapshot.pages);
  }

  /** All parts have arrived, so the feed is no longer needed. */
  get isComplete(): boolean {
    const { sections, pages } = this.snapshot;
    return this.#arrivedSections === sections && this.#arrivedPages === pages.length;
  }

  /** The share of the pages that has arrived, in this feed or an earlier one. */
  get progress(): number {
    return 1 - (this.snapshot.pages.length - this.#arrivedPages) / (this.#pages.length || 1);
  }

  /** Starts writing immediately if the snapshot has no sections or pages to wait for. */
  begin(): void {
    this.#installIfComplete();
  }

  section(section: FeedSection): void {
    this.#expect(this.#arrivedSections < this.snapshot.sections);
    this.#options.sections.set(section.section, section);
    this.#arrivedSections++;
    this.#installIfComplete();
  }

  pages(pages: readonly FeedPage[]): void {
    this.#expect(this.#arrivedSections === this.snapshot.sections && !this.isComplete);
    for (const [at, page] of pages.entries()) {
      this.#expect(page.page === this.snapshot.pages[this.#arrivedPages + at]);
      this.#check(page);
    }
    try {
      this.#options.staged.add(pages);
    } catch (error) {
      this.#options.done(asStorageError(error as Error));
      return;
    }
    this.#arrivedPages += pages.length;
    this.#installIfComplete();
  }

  #check({ page, bytes, hashLo, hashHi }: FeedPage): void {
    const { hash } = this.#options;
    if (hash === undefined) return;
    const { lo, hi } = bytes === null ? { lo: 0, hi: 0 } : hash(page, bytes);
    if (lo === hashLo && hi === hashHi) return;
    throw new QuorliteError('CORRUPT', `page ${page} of the snapshot is corrupt`);
  }

  #expect(holds: boolean): void {
    if (!holds) throw malformed('parts of a snapshot');
  }

  /** Aborts the writing of the checkpoint. */
  fail(error: QuorliteError): void {
    this.#error ??= error;
  }

  #installIfComplete(): void {
    if (!this.isComplete) return;
    const { snapshots, soon, done } = this.#options;
    snapshots.write(this.#cut(), soon, (error) => done(this.#error ?? asStorageError(error)));
  }

  #cut(): CheckpointCut {
    const { base, staged, sections } = this.#options;
    const { index, term, pageCount, pageHash, engine, wall, elapsed } = this.snapshot;
    // After the cluster has lost writes, the base may have a section that the snapshot lacks.
    const names = new Set([...sections.keys(), ...(base?.keys.keys() ?? [])]);
    return {
      meta: {
        index,
        term,
        membership: EMPTY_MEMBERSHIP,
        pageCount,
        pageHash,
        engine,
        wall,
        elapsed,
      },
      since: base?.index ?? 0,
      pages: this.#pages,
      page: (page) => {
        if (this.#error !== null) throw this.#error;
        const image = staged.get(page);
        // The scratch file has no checksums of its own.
        this.#check(image);
        return image;
      },
      sections: Array.from(names, (section) => this.#delta(section)),
      release: () => {},
    };
  }

  #delta(section: string): SectionDelta {
    const pairs = this.#options.sections.get(section)?.pairs ?? [];
    const gone = this.#options.base?.keys.get(section) ?? [];
    return {
      section,
      *entries() {
        const names = new Set(pairs.map(([key]) => key.join()));
        for (const key of gone) if (!names.has(key.join())) yield [key, null];
        yield* pairs;
      },
    };
  }
}

function asStorageError(error: Error | null): QuorliteError | null {
  if (error === null || error instanceof QuorliteError) return error;
  return new QuorliteError('STORAGE_FAILED', error.message, { cause: error });
}
