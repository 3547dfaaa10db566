/**
 * Stages a log entry's changes to durable caches. Later commands see them, but readers do not until
 * the entry commits. The changes of the last command can be rolled back.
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
  /** The store's last version after this change. */
  readonly version: number;
  /** Removes the change from the overlays. */
  undo: (() => void) | null;
}

/**
 * The last change to each key of a cache since it was cleared. The clear itself is stored under ''.
 */
type Overlay = Map<string, Change>;

export class StagedCaches implements CacheStore {
  /** Replicated time of the entry. */
  now = 0;
  readonly #store: Store;
  #changes: Change[] = [];
  /** Number of changes by commands that succeeded. */
  #settled = 0;
  /**
   * Number of changes in the overlays. Overlays are updated on read, so a plain `set` does not pay
   * for them.
   */
  #overlaid = 0;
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
    while (this.#overlaid < this.#changes.length)
      this.#addToOverlay(this.#changes[this.#overlaid++]!);
    return this.#overlays.get(cache);
  }

  #addToOverlay(change: Change): void {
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

  /** Finishes a command, and rolls back its changes unless it succeeded. */
  settle(ok: boolean): void {
    if (ok) this.#settled = this.#changes.length;
    while (this.#changes.length > this.#settled) this.#changes.pop()!.undo?.();
    this.#overlaid = Math.min(this.#overlaid, this.#settled);
  }

  /** Writes the settled changes to the store, and returns their number. */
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
    this.#overlaid = 0;
  }
}
