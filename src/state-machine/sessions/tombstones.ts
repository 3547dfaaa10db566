/**
 * What remains of evicted sessions (rule C1). A tombstone has the highest sequence number that its session has seen. A write with a
 * higher one is certainly new, and resumes the session. Any other may have been applied, and never runs.
 *
 * A tombstone also keeps a delayed `openSession` from creating its session again, without the outcomes. Those of recently
 * used sessions are therefore never dropped. The older ones have a limit, at which the database with most loses its oldest.
 */
import type { ClusterSettings } from '../settings/settings.ts';
import { FairIdleQueue, type Owned } from './fair-idle-queue.ts';
import { IdleQueue } from './idle-queue.ts';

/** A session that was used within this time may have requests in flight. It is the minimum of `sessionMs`. */
export const RECENT_MS = 60_000;
/** The limit on the recent tombstones, and again on the older ones. */
const LIMIT = { min: 50_000, perSession: 5 } as const;

export interface Tombstone extends Owned {
  readonly lastSequence: number;
}

export class Tombstones {
  readonly #stored: { get(id: number): Owned; delete(id: number): void };
  readonly #settings: { readonly current: ClusterSettings };
  /** It may also hold older ones, until `trim` runs. */
  readonly #recent = new IdleQueue((id) => this.#stored.get(id).used);
  readonly #older = new FairIdleQueue((id) => this.#stored.get(id).used);

  constructor(
    stored: { get(id: number): Owned; delete(id: number): void },
    settings: { readonly current: ClusterSettings },
  ) {
    this.#stored = stored;
    this.#settings = settings;
  }

  get #limit(): number {
    return Math.max(LIMIT.min, LIMIT.perSession * this.#settings.current.sessions);
  }

  /** The recent tombstones as a fraction of their limit. Replicas agree on it only after `trim`. */
  get load(): number {
    return this.#recent.size / this.#limit;
  }

  /** The earliest time of last use, or Infinity. */
  oldest(): number {
    return Math.min(this.#recent.oldest(), this.#older.all.oldest());
  }

  add({ id, used }: Tombstone): void {
    this.#recent.add(id, used);
  }

  drop(id: number): void {
    this.#recent.remove(id);
    this.#older.remove(this.#stored.get(id));
    this.#stored.delete(id);
  }

  /** Enforces the limit on the older tombstones. */
  trim(now: number): void {
    const recent = this.#recent;
    const older = this.#older;
    while (recent.oldest() <= now - RECENT_MS)
      older.add(this.#stored.get(recent.takeIdle(Infinity)!));
    while (older.all.size > this.#limit) this.drop(older.largest.takeIdle(Infinity)!);
  }

  /** Drops those that were last used at or before `limit`. */
  expire(limit: number): void {
    for (const queue of [this.#older.all, this.#recent])
      while (queue.oldest() <= limit) this.drop(queue.takeIdle(limit)!);
  }
}
