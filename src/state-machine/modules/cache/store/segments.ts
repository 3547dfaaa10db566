/**
 * The segment list of a cache store, and its compaction. A half-empty segment is rewritten, merged
 * with its predecessor if both fit into one. Entries keep their order, so no result depends on when
 * this happens, and replicas need not agree on it.
 */
import { DueHeap } from '../../../../util/due-heap.ts';
import { KeyIndex } from './key-index.ts';
import { BODY, type NamedCache, SEGMENT_BYTES, Segment } from './segment.ts';

/** Base number of segments compacted per sweep. Writes raise it. */
const BASE_SWEEP = 16;

type Replaced = (old: Segment, oldAt: number, segment: Segment, at: number) => void;

/** Orders segments by stamp and by earliest expiry. */
export class Segments {
  readonly index: KeyIndex = new KeyIndex();
  /** Oldest first. */
  readonly byId: Map<number, Segment> = new Map();
  oldest: Segment | null = null;
  /** Incremented by each freeze. */
  epoch = 1;
  /** Total size of all entries that were written or touched. */
  appendedBytes = 0;
  /** For checkpoints: the last epoch in which each segment id changed or was removed. */
  readonly #changed: Map<number, number> | undefined;
  readonly #expiries = new DueHeap<number>();
  readonly #sparse = new Set<Segment>();
  #newest: Segment | null = null;
  /** Segments opened since the last sweep. */
  #opened = 0;

  constructor(changed: Map<number, number> | undefined) {
    this.#changed = changed;
  }

  /** Returns the segment for the next entry, which needs `size` bytes. */
  segmentFor(size: number, stamp: number): Segment {
    const newest = this.#newest;
    if (newest !== null && newest.length + size <= newest.bytes.length) return newest;
    return this.open(stamp, size);
  }

  /** Opens a segment with a capacity of at least `size`. */
  open(id: number, size: number): Segment {
    const full = this.#newest;
    this.#opened++;
    const segment = this.#insert(id, Math.max(SEGMENT_BYTES, size), full, null);
    segment.appendedBefore = this.appendedBytes;
    if (full !== null) {
      full.seal();
      this.#noteIfSparse(full);
    }
    return segment;
  }

  /** Registers an entry that was added to a segment. */
  register(segment: Segment, at: number, hash: number): void {
    this.index.add(segment, at, hash);
    segment.grownIn = this.epoch;
    this.#touch(segment);
    const endsAt = segment.endsAt(at);
    if (endsAt < (segment.expiry?.at ?? Infinity)) this.#setExpiry(segment, endsAt);
  }

  remove(segment: Segment, at: number): void {
    this.index.remove(segment, at);
    segment.markRemoved(at, this.epoch);
    if (segment.endsAt(at) === segment.expiry?.at) segment.isExpiryStale = true;
    this.#touch(segment);
    this.#noteIfSparse(segment);
  }

  /** Hides a cache's entries immediately. Later sweeps reclaim their memory. */
  clear(namedCache: NamedCache): void {
    namedCache.clearedIn = this.epoch;
    for (const segment of namedCache.segments) {
      // Lets expiry and eviction skip the whole segment.
      if (segment.namedCaches.length === 1) segment.first = segment.length;
      segment.isExpiryStale = true;
      this.#touch(segment);
      this.#sparse.add(segment);
    }
  }

  /** The oldest segment among those with the earliest expiry time. Null if no entry expires. */
  firstToExpire(): Segment | null {
    for (let place = this.#expiries.first; place !== undefined; place = this.#expiries.first) {
      const segment = this.byId.get(place.key)!;
      if (!segment.isExpiryStale) return segment;
      let first = Infinity;
      for (let at = segment.first; at < segment.length; at = segment.next(at))
        if (segment.endsAt(at) < first && segment.isLive(at)) first = segment.endsAt(at);
      this.#setExpiry(segment, first);
    }
    return null;
  }

  get isSwept(): boolean {
    return this.#sparse.size === 0;
  }

  /**
   * Compacts sparse segments, faster than `writes` can create them. Empty ones do not count towards
   * the budget.
   */
  sweep(writes: number): void {
    let left = BASE_SWEEP + writes / 16 + 2 * Math.min(this.#opened, writes);
    this.#opened = 0;
    if (this.isSwept) return;
    for (const segment of this.#sparse) {
      if (segment.used > 0 && left-- <= 0) return;
      this.#rewrite(segment);
    }
  }

  /** Replaces a segment with a copy whose entries expire `ms` earlier. `replaced` is called for each entry. */
  shortenTtls(segment: Segment, ms: number, replaced: Replaced): void {
    this.#rewrite(segment, ms, replaced);
  }

  #rewrite(segment: Segment, earlierMs: number = 0, replaced?: Replaced): void {
    this.#dropCleared(segment);
    const { older, newer, used } = segment;
    if (used === 0) {
      this.#link(older, newer);
      this.#retire(segment);
      return;
    }
    const joins = older !== null && older.used + used <= SEGMENT_BYTES;
    if (joins) this.#dropCleared(older);
    const first = joins ? older : segment;
    const dense = this.#insert(first.id, joins ? first.used + used : used, first.older, newer);
    dense.appendedBefore = first.appendedBefore;
    if (joins) this.#move(older, dense);
    this.#move(segment, dense, earlierMs, replaced);
  }

  #dropCleared(segment: Segment): void {
    for (let at = 0; at < segment.length && segment.used > 0; at = segment.next(at)) {
      if (segment.isLive(at) || segment.isMarked(at)) continue;
      this.index.remove(segment, at);
      segment.markRemoved(at, this.epoch);
    }
  }

  #move(from: Segment, to: Segment, earlierMs: number = 0, replaced?: Replaced): void {
    for (let at = from.first; at < from.length; at = from.next(at)) {
      if (from.isMarked(at)) continue;
      const target = to.add(
        from.namedCache(at),
        from.stamp(at),
        from.version(at),
        from.endsAt(at) - earlierMs,
        from.bodyBytes(at),
      );
      from.copyBody(at, to.bytes, target + BODY);
      this.register(to, target, this.index.remove(from, at));
      replaced?.(from, at, to, target);
    }
    this.#retire(from);
  }

  #insert(id: number, size: number, older: Segment | null, newer: Segment | null): Segment {
    const segment = new Segment(id, size);
    this.byId.set(id, segment);
    this.index.join(segment);
    this.#link(older, segment);
    this.#link(segment, newer);
    return segment;
  }

  #retire(segment: Segment): void {
    if (this.byId.get(segment.id) === segment) this.byId.delete(segment.id);
    for (const { segments, usage } of segment.namedCaches) {
      segments.delete(segment);
      usage.leave(segment);
    }
    this.index.leave(segment);
    this.#sparse.delete(segment);
    this.#setExpiry(segment, Infinity);
    this.#touch(segment);
    // A reader that still holds this segment must not retain all later ones.
    segment.older = null;
    segment.newer = null;
  }

  #link(older: Segment | null, newer: Segment | null): void {
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
  }

  #noteIfSparse(segment: Segment): void {
    // Eviction usually empties the oldest segment without compaction.
    const least = segment === this.oldest ? 0 : segment.length / 2;
    if (segment !== this.#newest && segment.used <= least) this.#sparse.add(segment);
  }

  #setExpiry(segment: Segment, endsAt: number): void {
    if (segment.expiry !== null) this.#expiries.remove(segment.expiry);
    segment.expiry = endsAt === Infinity ? null : this.#expiries.add(segment.id, endsAt);
    segment.isExpiryStale = false;
  }

  #touch(segment: Segment): void {
    if (segment.changedIn === this.epoch) return;
    segment.changedIn = this.epoch;
    this.#changed?.set(segment.id, this.epoch);
  }
}
