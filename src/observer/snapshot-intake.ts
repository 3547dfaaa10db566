/**
 * A snapshot on its way in: pages are checked and go to the checkpoint that is written of them, slice by slice as they
 * come. What is in memory is bounded by what the feeder was granted. Until it is whole, the old state is in force.
 */
import type { PageHasher } from '../../wasm/page-store.ts';
import type { CheckpointCut, SectionDelta, SnapshotStore } from '../storage/contract.ts';
import { assert } from '../wire/assert.ts';
import { malformed } from '../wire/bytes.ts';
import { QuorliteError } from '../wire/error.ts';
import { EMPTY_MEMBERSHIP } from '../wire/membership.ts';
import type { FeedPage, FeedSection, FeedSnapshot } from '../wire/observe.ts';
import { SNAPSHOT_PAGES_AHEAD } from './limits.ts';

/** What the snapshot goes on top of: the newest checkpoint, whose pages' hashes the feeder was told. */
export interface SnapshotBase {
  readonly index: number;
  /** Keys by section: those that the snapshot does not have are deleted. */
  readonly keys: ReadonlyMap<string, readonly Uint8Array[]>;
}

/** What it is made of. */
export interface SnapshotIntakeOptions {
  readonly snapshot: FeedSnapshot;
  /** Null: the snapshot has all pages. */
  readonly base: SnapshotBase | null;
  readonly snapshots: SnapshotStore;
  /** Absent: the engine's pages cannot be checked one by one, only as a whole. */
  readonly hash: PageHasher | undefined;
  readonly soon: (run: () => void) => void;
  /** Pages went into the checkpoint: there may be room again. */
  readonly taken: () => void;
  /** It is the newest checkpoint now, or why not. */
  readonly done: (error: QuorliteError | null) => void;
}

/** One snapshot. */
export class SnapshotIntake {
  readonly snapshot: FeedSnapshot;
  readonly #options: SnapshotIntakeOptions;
  readonly #sections: FeedSection[] = [];
  /** Pages that came and are not written, ascending. */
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

  /** Whether more may come. Fewer pages than a slice can take would stop it for good. */
  get hasRoom(): boolean {
    return this.#pages.length < SNAPSHOT_PAGES_AHEAD;
  }

  /** Starts when nothing has to come any more. */
  begin(): void {
    this.#goOn();
  }

  section(section: FeedSection): void {
    this.#expect(this.#sections.length < this.snapshot.sections && this.#arrived === 0);
    this.#sections.push(section);
    this.#goOn();
  }

  pages(pages: readonly FeedPage[]): void {
    this.#expect(this.#sections.length === this.snapshot.sections);
    for (const page of pages) {
      this.#expect(page.page === this.snapshot.pages[this.#arrived]);
      this.#check(page);
      this.#arrived++;
      this.#pages.push(page);
    }
    this.#goOn();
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

  /** The feeder is gone, or wrong: nothing of it stays. */
  fail(error: QuorliteError): void {
    if (this.#ended || this.#error !== null) return;
    this.#error = error;
    if (this.#writing) this.#goOn();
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

  /** Writes on while there are pages enough for a slice. */
  #goOn(): void {
    if (!this.#isEnough && this.#error === null) return;
    if (!this.#writing) {
      this.#writing = true;
      this.#options.snapshots.write(
        this.#cut(),
        (slice) => {
          this.#slice = slice;
          this.#options.soon(() => this.#goOn());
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
        if (this.hasRoom) taken();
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
