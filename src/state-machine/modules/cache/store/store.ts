/**
 * The store of durable and volatile caches, with expiry and eviction. Expired entries are removed
 * first, then the least recently used of the largest database.
 */

import { crc32c } from '../../../../util/crc32c.ts';
import { ByteWriter } from '../../../../wire/bytes.ts';
import { type DatabaseId, MAIN_ID } from '../../../../wire/databases.ts';
import type { Steps } from '../../../../wire/long-result.ts';
import { readValue } from '../../../../wire/value.ts';
import { firstKeys, type Page } from '../../key-paging.ts';
import type { EncodedContent } from '../encoded.ts';
import type { CacheStore, Stored } from '../rules.ts';
import { FrozenEntries, type WrittenEntry } from './frozen.ts';
import { hashOf } from './key-index.ts';
import { BODY, copyBytes, entrySize, type NamedCache, type Segment, Usage } from './segment.ts';
import { Segments } from './segments.ts';
import { Usages } from './usage.ts';

/**
 * Maximum removals per step, for each of expiry and eviction, plus one per write. Later steps
 * continue.
 */
const MAX_REMOVALS = 1000;
/** Reads count from this fill ratio on. Below it no eviction is imminent, so they cause no writes. */
const NEAR_CAPACITY = 0.75;
/** An entry within this most recently used share of the capacity needs no touch. */
const RECENT_SHARE = 0.25;

/** The combined capacity of all durable, or all volatile, caches. */
export interface Capacity {
  readonly cacheEntries: number;
  readonly cacheBytes: number;
}

export class Store implements CacheStore {
  /** Replicated time. */
  now = 0;
  /** The last number given out, as a version or as the stamp of a touch. */
  version = 0;
  /** Hash seed. Clients must not be able to guess it. */
  seed: number;
  entries = 0;
  bytes = 0;
  /** Sum of the checksums of all entries, in a durable store. */
  digest = 0;
  readonly #segments: Segments;
  #selected = new Usage(MAIN_ID);
  readonly #usages = new Usages();
  readonly #isDurable: boolean;
  /** The encoding of the last hashed key. */
  readonly #key = new ByteWriter();

  /** A durable store records in `changed` the last epoch in which each segment id changed. */
  constructor(seed: number, changed?: Map<number, number>) {
    this.seed = seed;
    this.#segments = new Segments(changed);
    this.#isDurable = changed !== undefined;
  }

  /**
   * Selects the database that cache names refer to. All databases share the volatile store and its capacity, so every
   * use of it starts with this call. A durable store belongs to one database, and never selects.
   */
  select(database: DatabaseId = MAIN_ID): this {
    if (database !== this.#selected.database)
      this.#selected = this.#usages.byDatabase.get(database) ?? new Usage(database);
    return this;
  }

  has(cache: string): boolean {
    return this.#selected.caches.has(cache);
  }

  get(cache: string, key: string): Stored | undefined {
    const namedCache = this.#selected.caches.get(cache);
    const segment = namedCache && this.#find(namedCache, this.#hash(namedCache.seed, key));
    const at = this.#segments.index.foundAt;
    if (!segment || segment.endsAt(at) <= this.now) return undefined;
    const body = segment.body(at);
    body.skip(this.#key.length);
    const value = readValue(body) as Stored['value'];
    return { value, version: segment.version(at), endsAt: segment.endsAt(at) };
  }

  /** `version` is given only to restore a touched entry. */
  put(
    cache: string,
    key: string,
    value: EncodedContent,
    endsAt: number,
    version: number = this.version + 1,
  ): number {
    const namedCache = this.#selected.caches.get(cache) ?? this.#open(cache);
    const hash = this.#hash(namedCache.seed, key);
    const old = this.#find(namedCache, hash);
    const { bytes, length } = this.#key;
    const bodyBytes = length + value.end - value.start;
    const stamp = ++this.version;
    const segment = this.#segments.segmentFor(entrySize(bodyBytes, stamp !== version), stamp);
    const at = segment.add(namedCache, stamp, version, endsAt, bodyBytes);
    copyBytes(bytes, 0, length, segment.bytes, at + BODY);
    copyBytes(value.bytes, value.start, value.end, segment.bytes, at + BODY + length);
    return this.#enter(segment, at, hash, old);
  }

  /** `put` for an already encoded key, `bytes[start, keyEnd)`, and value, `bytes[keyEnd, end)`. */
  putBody(
    cache: string,
    bytes: Uint8Array,
    start: number,
    keyEnd: number,
    end: number,
    endsAt: number,
  ): number {
    const namedCache = this.#selected.caches.get(cache) ?? this.#open(cache);
    const hash = hashOf(namedCache.seed, bytes, start, keyEnd);
    const old = this.#segments.index.find(namedCache, bytes, start, keyEnd, hash);
    const stamp = ++this.version;
    const segment = this.#segments.segmentFor(entrySize(end - start, false), stamp);
    const at = segment.add(namedCache, stamp, stamp, endsAt, end - start);
    copyBytes(bytes, start, end, segment.bytes, at + BODY);
    return this.#enter(segment, at, hash, old);
  }

  /** Takes a stamp even if the entry does not exist, so that staged writes can predict their versions. */
  touch(cache: string, key: string): void {
    const stamp = ++this.version;
    const namedCache = this.#selected.caches.get(cache);
    if (namedCache === undefined) return;
    const hash = this.#hash(namedCache.seed, key);
    const old = this.#find(namedCache, hash);
    if (old === null) return;
    const from = this.#segments.index.foundAt;
    const bodyBytes = old.bodyBytes(from);
    const segment = this.#segments.segmentFor(entrySize(bodyBytes, true), stamp);
    const at = segment.add(namedCache, stamp, old.version(from), old.endsAt(from), bodyBytes);
    old.copyBody(from, segment.bytes, at + BODY);
    this.#enter(segment, at, hash, old);
  }

  /**
   * The size of an entry whose read should be followed by a touch; 0 if the entry is missing or in no danger of eviction. The result
   * only decides what a node proposes, so replicas need not agree on it.
   */
  bytesToTouch(cache: string, key: string, { cacheEntries, cacheBytes }: Capacity): number {
    if (this.entries < cacheEntries * NEAR_CAPACITY && this.bytes < cacheBytes * NEAR_CAPACITY)
      return 0;
    const namedCache = this.#selected.caches.get(cache);
    const segment = namedCache && this.#find(namedCache, this.#hash(namedCache.seed, key));
    if (!segment) return 0;
    const at = this.#segments.index.foundAt;
    // A database that shares the store loses entries from its own part.
    const own = this.#usages.byDatabase.size > 1 ? this.#selected : null;
    // Both are upper bounds of what was used more recently.
    const isRecent =
      this.version - segment.stamp(at) < (own?.entries ?? cacheEntries) * RECENT_SHARE &&
      this.#segments.appendedBytes - segment.appendedBefore <
        (own?.bytes ?? cacheBytes) * RECENT_SHARE;
    return isRecent ? 0 : segment.bodyBytes(at);
  }

  /** Registers a new entry, replacing the one just found in `old`. Returns its stamp. */
  #enter(segment: Segment, at: number, hash: number, old: Segment | null): number {
    this.#segments.register(segment, at, hash);
    this.#segments.appendedBytes += sizeOf(segment, at);
    this.#countEntry(segment, at, 1);
    if (old !== null) this.#drop(old, this.#segments.index.foundAt);
    return this.version;
  }

  remove(cache: string, key: string): void {
    const namedCache = this.#selected.caches.get(cache)!;
    this.#drop(
      this.#find(namedCache, this.#hash(namedCache.seed, key))!,
      this.#segments.index.foundAt,
    );
  }

  clear(cache: string): boolean {
    const namedCache = this.#selected.caches.get(cache);
    if (namedCache === undefined) return false;
    this.#count(namedCache, -namedCache.entries, -namedCache.bytes, -namedCache.digest);
    this.#segments.clear(namedCache);
    return true;
  }

  /** Clears every cache of the selected database. */
  clearAll(): void {
    for (const cache of this.#selected.caches.keys()) this.clear(cache);
  }

  /** The databases that have entries. The iterator stays valid across changes. */
  databases(): IterableIterator<DatabaseId> {
    return this.#usages.byDatabase.keys();
  }

  /** Lists keys with their versions, or cache names if `cache` is null. */
  scan(cache: string | null, page: Page): Steps<[string, number][]> {
    if (cache === null) return firstKeys(this.#selected.caches, page, () => 0);
    return firstKeys(this.#keysOf(this.#selected.database, cache), page, (version) => version);
  }

  *#keysOf(database: DatabaseId, cache: string): Iterable<[string, number]> {
    const { now } = this;
    const namedCache = this.#usages.byDatabase.get(database)?.caches.get(cache);
    const frozen = this.freeze(namedCache?.segments ?? []);
    for (const segment of frozen.segments) {
      for (const at of frozen.within(segment)) {
        const counts =
          segment.namedCache(at) === namedCache &&
          segment.endsAt(at) > now &&
          !segment.isReservation(at);
        // Skipped entries yield the empty key, which no page includes, so that they count towards a
        // step.
        yield [counts ? segment.body(at).wholeText() : '', segment.version(at)];
      }
    }
  }

  /** The next expiry time, or `Infinity`. */
  get nextEnd(): number {
    return this.#segments.firstToExpire()?.expiry?.at ?? Infinity;
  }

  /** Makes the entries of all databases expire `ms` earlier. The store must only be read between the steps. */
  *shortenTtls(ms: number): Steps<void> {
    for (const segment of [...this.#segments.byId.values()]) {
      if (segment.expiry === null) continue;
      this.#segments.shortenTtls(segment, ms, (old, oldAt, copy, at) => {
        // The checksum covers the expiry time.
        this.#countEntry(copy, at, 1);
        this.#countEntry(old, oldAt, -1);
      });
      yield;
    }
  }

  exceeds({ cacheEntries, cacheBytes }: Capacity): boolean {
    return this.entries > cacheEntries || this.bytes > cacheBytes;
  }

  /** Expires, evicts and compacts after `writes` writes. Returns the number of evictions. */
  tidy(writes: number, capacity: Capacity): number {
    this.#expire(MAX_REMOVALS + writes);
    const evicted = this.#evict(MAX_REMOVALS + writes, capacity);
    this.sweep(writes);
    return evicted;
  }

  #expire(max: number): void {
    for (let left = max; left > 0 && this.nextEnd <= this.now;) {
      const segment = this.#segments.firstToExpire()!;
      const endsAt = segment.expiry!.at;
      for (let at = segment.first; at < segment.length && left > 0; at = segment.next(at)) {
        if (segment.endsAt(at) !== endsAt || !segment.isLive(at)) continue;
        this.#drop(segment, at);
        left--;
      }
    }
  }

  #evict(max: number, capacity: Capacity): number {
    let evicted = 0;
    for (; evicted < max && this.exceeds(capacity); evicted++) {
      const usage = this.#usages.largest(this.bytes > capacity.cacheBytes ? 'bytes' : 'entries');
      const [segment, at] = usage.oldest(this.#segments.byId);
      this.#drop(segment, at);
    }
    return evicted;
  }

  /** Reclaims some memory of removed entries. No result depends on it. */
  sweep(writes: number = 0): void {
    this.#segments.sweep(writes);
  }

  get isSwept(): boolean {
    return this.#segments.isSwept;
  }

  freeze(segments: Iterable<Segment> = this.#segments.byId.values()): FrozenEntries {
    return new FrozenEntries([...segments], this.#segments.epoch++, this.version);
  }

  /** Loads entries that are newer than all present ones. `id` recreates a checkpoint's segment. */
  restore(entries: readonly WrittenEntry[], id?: number): void {
    const [first] = entries;
    const capacity = first ? entrySize(first.bodyBytes, first.stamp !== first.version) : 0;
    if (id !== undefined) this.#segments.open(id, capacity);
    for (const { database, cache, key, value, stamp, version, endsAt } of entries) {
      this.version = stamp - 1;
      this.select(database).put(cache, key, value, endsAt, version);
    }
  }

  #hash(seed: number, text: string): number {
    const key = this.#key;
    key.length = 0;
    key.text(text, 'a key');
    return hashOf(seed, key.bytes, 0, key.length);
  }

  #find(namedCache: NamedCache, hash: number): Segment | null {
    return this.#segments.index.find(namedCache, this.#key.bytes, 0, this.#key.length, hash);
  }

  #open(name: string): NamedCache {
    this.seed = this.#hash(this.seed, name);
    const namedCache: NamedCache = {
      name,
      usage: this.#selected,
      seed: this.seed,
      checksum: crc32c(this.#key.bytes, 0, this.#key.length) | 0,
      segments: new Set(),
      entries: 0,
      bytes: 0,
      digest: 0,
      clearedIn: Infinity,
    };
    this.#usages.open(namedCache);
    return namedCache;
  }

  #drop(segment: Segment, at: number): void {
    this.#countEntry(segment, at, -1);
    this.#segments.remove(segment, at);
  }

  #countEntry(segment: Segment, at: number, sign: 1 | -1): void {
    this.#count(
      segment.namedCache(at),
      sign,
      sign * sizeOf(segment, at),
      this.#isDurable ? Math.imul(sign, segment.checksum(at)) : 0,
    );
  }

  #count(namedCache: NamedCache, entries: number, bytes: number, digest: number): void {
    namedCache.entries += entries;
    namedCache.bytes += bytes;
    namedCache.digest = (namedCache.digest + digest) | 0;
    this.entries += entries;
    this.bytes += bytes;
    this.digest = (this.digest + digest) | 0;
    this.#usages.count(namedCache, entries, bytes);
  }
}

/** The size that counts towards `cacheBytes`. */
function sizeOf(segment: Segment, at: number): number {
  return segment.namedCache(at).name.length + segment.bodyBytes(at);
}
