/**
 * Encodes the module records of a database for its move (`records.ts`), in passes. The first pass has all records, and
 * each later one only what has changed. Records are immutable, so comparing them costs one lookup each. Only the node
 * that began with the first pass can continue.
 */
import { ShardedMap } from '../../../storage/sharded-map.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import type { Steps } from '../../../wire/long-result.ts';
import { movedKeys } from '../../history/arrival.ts';
import { cache, type DurableCaches } from '../../modules/cache/state.ts';
import type { FrozenEntries } from '../../modules/cache/store/frozen.ts';
import type { Segment as CacheSegment } from '../../modules/cache/store/segment.ts';
import { HEAD, type Segment } from '../../modules/changes/segments.ts';
import { changes } from '../../modules/changes/state.ts';
import type { Modules } from '../../modules/dispatch.ts';
import { locks } from '../../modules/locks.ts';
import { isGroup, type TopicRecord } from '../../modules/topics/records.ts';
import { topics } from '../../modules/topics/state.ts';
import { inRemovalOrder, MOVED, Tag } from './records.ts';

const STEP_RECORDS = 256;

type Pair<V = unknown> = readonly [key: string, record: V];

/** The state of a database when a pass begins. */
export interface RecordSource {
  readonly modules: Modules | null;
  /** The cluster's idempotency keys for it. */
  readonly keys: Iterable<Pair<{ readonly endsAt: number }>>;
}

interface Difference {
  readonly removed: string[];
  readonly put: Pair[];
}

export class RecordSender {
  readonly #out = new ByteWriter();
  /** What the target has after the current pass, for each module in `MOVED`. */
  readonly #sent = MOVED.map(() => new ShardedMap<string, unknown>());
  #sentCaches: FrozenEntries | undefined;
  #pass: Iterator<void> | null = null;

  get isInPass(): boolean {
    return this.#pass !== null;
  }

  /** Takes the snapshot of a pass in the first step, and then compares it with the previous one. */
  *beginPass({ modules, keys }: RecordSource): Steps<void> {
    const caches = (modules?.section(cache.section) as DurableCaches | undefined)?.store.freeze();
    const floor = modules?.recordsIfAny(changes)?.committed(HEAD, 0)?.floor ?? 0;
    const snapshots = MOVED.map(({ module }) => modules?.recordsIfAny(module)?.snapshot());
    const differences: Difference[] = [];
    try {
      for (const [at, { module }] of MOVED.entries()) {
        let lists: Iterable<Pair>[] = [snapshots[at]?.entries() ?? []];
        if (module === movedKeys) lists = [keys, ...lists];
        if (module === changes) lists = [feedOf(lists[0] as Iterable<Pair<Segment>>, floor)];
        differences.push(yield* this.#update(at, lists));
      }
    } finally {
      for (const snapshot of snapshots) snapshot?.release();
    }
    this.#pass = this.#encode(differences, caches);
  }

  /** Replaces the sent records of a module with those in `lists`, and returns the changes. A changed record is removed first. */
  *#update(at: number, lists: readonly Iterable<Pair>[]): Steps<Difference> {
    const { removed, put }: Difference = { removed: [], put: [] };
    const before = this.#sent[at]!;
    const sent = (this.#sent[at] = new ShardedMap());
    let count = 0;
    for (const list of lists) {
      for (const pair of list) {
        if (++count % STEP_RECORDS === 0) yield;
        const [key, record] = pair;
        // Several tokens may have used one idempotency key.
        if (sent.get(key) !== undefined) continue;
        sent.set(key, record);
        const old = before.get(key);
        if (old !== undefined && isUnchanged(MOVED[at]!.module, old, record)) continue;
        if (old !== undefined) removed.push(key);
        put.push(pair);
      }
    }
    for (const key of before.keys()) {
      if (++count % STEP_RECORDS === 0) yield;
      if (sent.get(key) === undefined) removed.push(key);
    }
    return { removed, put };
  }

  /** The next part of the pass. It has at least `bytes`, unless it is the last. */
  *take(bytes: number): Steps<Uint8Array> {
    while (this.#out.length < bytes && this.#pass !== null) {
      if (this.#pass.next().done) this.#pass = null;
      yield;
    }
    return this.#out.take();
  }

  *#encode(differences: readonly Difference[], caches: FrozenEntries | undefined): Generator<void> {
    const out = this.#out;
    for (const [position, { module }] of MOVED.entries()) {
      const { removed, put } = differences[position]!;
      for (const key of module === topics || module === changes
        ? inRemovalOrder(removed)
        : removed) {
        out.u8(Tag.removed + position);
        out.text(key);
        yield;
      }
      for (const [key, record] of put) {
        out.u8(position);
        out.text(key);
        module.write(out, record);
        yield;
      }
    }
    if (caches?.version) yield* this.#encodeCaches(caches);
  }

  /** Every write of an entry gives it a higher stamp, and the segments are in the order of their stamps. */
  *#encodeCaches(caches: FrozenEntries): Generator<void> {
    const out = this.#out;
    const sent = this.#sentCaches;
    this.#sentCaches = caches;
    const stamps = (function* (): Generator<number, undefined> {
      for (const segment of inOrder(caches))
        for (const at of caches.within(segment)) yield segment.stamp(at);
    })();
    let live = 0;
    for (const segment of sent ? inOrder(sent) : []) {
      for (const at of sent!.within(segment)) {
        while (live < segment.stamp(at)) live = stamps.next().value ?? Infinity;
        if (live === segment.stamp(at)) continue;
        out.u8(Tag.cacheRemoved);
        out.text(segment.namedCache(at).name);
        out.text(segment.body(at).wholeText());
      }
      yield;
    }
    const after = sent?.version ?? 0;
    const hasNew = (segment: CacheSegment): boolean =>
      caches.within(segment).some((at) => segment.stamp(at) > after);
    // The last list is empty, and carries the version if there is no new entry.
    for (const segment of [...inOrder(caches), null]) {
      yield;
      if (segment !== null && !hasNew(segment)) continue;
      out.u8(Tag.cacheEntries);
      out.uint(caches.version);
      if (segment === null) out.u8(0);
      else caches.write(out, segment, after);
    }
  }
}

function inOrder({ segments }: FrozenEntries): CacheSegment[] {
  return segments.toSorted((one, other) => one.id - other.id);
}

/** The feed must arrive in order. Its index is 0 while it is off. */
function feedOf(segments: Iterable<Pair<Segment>>, floor: number): Pair<Segment>[] {
  return [...segments]
    .filter(([, { number, index }]) => number >= floor && index > 0)
    .sort(([, one], [, other]) => one.number - other.number);
}

/** Leases are converted to the target's clock as it is at the last pass. */
function isUnchanged(module: unknown, old: unknown, record: unknown): boolean {
  if (module === locks) return false;
  if (module === topics && isGroup(record as TopicRecord)) return false;
  if (module !== movedKeys) return old === record;
  return (old as { endsAt: number }).endsAt === (record as { endsAt: number }).endsAt;
}
