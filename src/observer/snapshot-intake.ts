/**
 * Receives an observer's snapshot: verifies pages as they arrive and streams them into a
 * checkpoint. Flow control bounds the memory. The old state remains in use until the snapshot is
 * complete.
 */
import type { PageHasher } from '../../wasm/page-store.ts';
import type { CheckpointCut, SectionDelta, SnapshotStore } from '../storage/contract.ts';
import { assert } from '../wire/assert.ts';
import { malformed } from '../wire/bytes.ts';
import { QuorliteError } from '../wire/error.ts';
import { EMPTY_MEMBERSHIP } from '../wire/membership.ts';
import type { FeedPage, FeedSection, FeedSnapshot } from '../wire/observe.ts';
import { SNAPSHOT_PAGES_AHEAD } from './limits.ts';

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
  readonly snapshots: SnapshotStore;
  /** Absent if the engine cannot verify individual pages. */
  readonly hash: PageHasher | undefined;
  readonly soon: (run: () => void) => void;
  /** Called after pages were written, when there is capacity for more. */
  readonly taken: () => void;
  /** Called when the snapshot is the newest checkpoint, or has failed. */
  readonly done: (error: QuorliteError | null) => void;
}

export class SnapshotIntake {
  readonly snapshot: FeedSnapshot;
  readonly #options: SnapshotIntakeOptions;
  readonly #sections: FeedSection[] = [];
  /** Pages received but not yet written, ascending. */
  #pages: FeedPage[] = [];
  #arrived = 0;
  #writing = false;
  #error: QuorliteError | null = null;
  /** The next slice of the checkpoint, while it waits for pages. */
  #slice: (() => void) | null = null;
  #ended = false;

  constructor(options: SnapshotIntakeOptions) {
    this.#options = options;
    this.snapshot = options.snapshot;
  }

  /**
   * The buffer must be allowed to reach one slice's worth of pages, or writing would stall forever.
   */
  get hasCapacity(): boolean {
    return this.#pages.length < SNAPSHOT_PAGES_AHEAD;
  }

  /** Starts writing immediately if the snapshot has no sections or pages to wait for. */
  begin(): void {
    this.#resume();
  }

  section(section: FeedSection): void {
    this.#expect(this.#sections.length < this.snapshot.sections && this.#arrived === 0);
    this.#sections.push(section);
    this.#resume();
  }

  pages(pages: readonly FeedPage[]): void {
    this.#expect(this.#sections.length === this.snapshot.sections);
    for (const page of pages) {
      this.#expect(page.page === this.snapshot.pages[this.#arrived]);
      this.#check(page);
      this.#arrived++;
      this.#pages.push(page);
    }
    this.#resume();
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

  /** Aborts the transfer and discards what was written. */
  fail(error: QuorliteError): void {
    if (this.#ended || this.#error !== null) return;
    this.#error = error;
    if (this.#writing) this.#resume();
    else this.#end(error);
  }

  #end(error: QuorliteError | null): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#pages = [];
    this.#options.done(error);
  }

  get #isEnough(): boolean {
    if (this.#sections.length < this.snapshot.sections) return false;
    const all = this.#arrived === this.snapshot.pages.length;
    return all || this.#pages.length >= SNAPSHOT_PAGES_AHEAD || this.#error !== null;
  }

  #resume(): void {
    if (!this.#isEnough && this.#error === null) return;
    if (!this.#writing) {
      this.#writing = true;
      this.#options.snapshots.write(
        this.#cut(),
        (slice) => {
          this.#slice = slice;
          this.#options.soon(() => this.#resume());
        },
        (error) => this.#end(asStorageError(error)),
      );
      return;
    }
    const slice = this.#slice;
    this.#slice = null;
    slice?.();
  }

  #cut(): CheckpointCut {
    const { base, taken } = this.#options;
    const { index, term, pageCount, pageHash, engine, wall, elapsed, pages } = this.snapshot;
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
      pages,
      page: (page) => {
        if (this.#error !== null) throw this.#error;
        const next = this.#pages.shift();
        assert(next?.page === page, () => `page ${page} of a snapshot is written out of order`);
        if (this.hasCapacity) taken();
        return next;
      },
      sections: this.#sections.map((section) => this.#delta(section)),
      release: () => {},
    };
  }

  #delta({ section, pairs }: FeedSection): SectionDelta {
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
