/**
 * What the commands of an entry have done to durable caches. Later commands see it, readers do not until the whole entry has taken
 * effect, and the last command's part can be taken back.
 */
import type { EncodedContent } from './encoded.ts';
import type { CacheStore, Stored } from './rules.ts';
import type { Store } from './store/store.ts';

interface Change {
  readonly cache: string;
  /** '' clears the cache. */
  readonly key: string;
  /** Null removes. */
  readonly value: EncodedContent | null;
  /** The change only marks the entry as recently used. Later commands see no difference. */
  readonly isTouch: boolean;
  readonly endsAt: number;
  /** The one that was given last, with this change. */
  readonly version: number;
  /** Takes it out of the overlays again. */
  undo: (() => void) | null;
}

/** The last change to each key of a cache since it was cleared, which stands below ''. */
type Overlay = Map<string, Change>;

/** See the file's comment. */
export class StagedCaches implements CacheStore {
  /** Of the entry, replicated milliseconds. */
  now = 0;
  readonly #store: Store;
  #changes: Change[] = [];
  /** So many belong to commands that succeeded. */
  #settled = 0;
  /** So many stand in the overlays, which are brought up to date when a command looks: a plain `set` does not. */
  #laid = 0;
  readonly #overlays = new Map<string, Overlay | undefined>();

  constructor(store: Store) {
    this.#store = store;
  }

  get(cache: string, key: string): Stored | undefined {
    const overlay = this.#overlay(cache);
    const change = overlay?.get(key) ?? overlay?.get('');
    if (change === undefined) {
      const stored = this.#store.get(cache, key);
      return stored && stored.endsAt > this.now ? stored : undefined;
    }
    const { value, version, endsAt } = change;
    return value === null ? undefined : { value: value.decode(), version, endsAt };
  }

  put(cache: string, key: string, value: EncodedContent | null, endsAt: number): number {
    const version = this.#lastVersion + (value === null ? 0 : 1);
    this.#changes.push({ cache, key, value, isTouch: false, endsAt, version, undo: null });
    return version;
  }

  touch(cache: string, key: string): void {
    const version = this.#lastVersion + 1;
    this.#changes.push({ cache, key, value: null, isTouch: true, endsAt: 0, version, undo: null });
  }

  get #lastVersion(): number {
    return this.#changes.at(-1)?.version ?? this.#store.version;
  }

  remove(cache: string, key: string): void {
    this.put(cache, key, null, Infinity);
  }

  clear(cache: string): boolean {
    const overlay = this.#overlay(cache);
    const had = overlay ? overlay.size > Number(overlay.has('')) : this.#store.has(cache);
    if (had) this.remove(cache, '');
    return had;
  }

  #overlay(cache: string): Overlay | undefined {
    while (this.#laid < this.#changes.length) this.#lay(this.#changes[this.#laid++]!);
    return this.#overlays.get(cache);
  }

  #lay(change: Change): void {
    const { cache, key, isTouch } = change;
    if (isTouch) return;
    const overlay = this.#overlays.get(cache);
    if (overlay === undefined || key === '') {
      this.#overlays.set(cache, new Map([[key, change]]));
      change.undo = () => this.#overlays.set(cache, overlay);
      return;
    }
    const before = overlay.get(key);
    overlay.set(key, change);
    change.undo = () => (before ? overlay.set(key, before) : overlay.delete(key));
  }

  /** A command ended; what it did stays only if it succeeded. */
  settle(ok: boolean): void {
    if (ok) this.#settled = this.#changes.length;
    while (this.#changes.length > this.#settled) this.#changes.pop()!.undo?.();
    this.#laid = Math.min(this.#laid, this.#settled);
  }

  /** Hands to the store what has succeeded; returns how many changes that were. */
  commit(): number {
    const store = this.#store;
    const count = this.#settled;
    for (let i = 0; i < count; i++) {
      const { cache, key, value, isTouch, endsAt } = this.#changes[i]!;
      if (isTouch) store.touch(cache, key);
      else if (value !== null) store.put(cache, key, value, endsAt);
      else if (key === '') store.clear(cache);
      else store.remove(cache, key);
    }
    this.drop();
    return count;
  }

  drop(): void {
    if (this.#changes.length > 0) this.#changes = [];
    if (this.#overlays.size > 0) this.#overlays.clear();
    this.#settled = 0;
    this.#laid = 0;
  }
}
