/**
 * Writes and reads on a small durable cache. Oracle: the cache never exceeds its capacity, a read changes no version, and an entry is
 * evicted only when the cache is full of entries that were written later or have been read. A touch is asynchronous and best effort,
 * so the oracle allows a read to save an entry but does not require it. `test/integration/simulator/cache-lru.background.test.ts` checks that it does.
 */
import type { Client } from '../../../client/contract.ts';
import type { CacheEntry } from '../../../client/modules/cache/client.ts';
import type { CallStatus } from '../checkers/history.ts';
import { demand, type Workload, type WorkloadContext, type WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { eventually } from './kit/attempt.ts';
import { demandEqual } from './kit/oracles.ts';

/** The cache capacity. It also applies to volatile caches, whose workload has fewer keys. */
const CAPACITY = 32;
const KEYS = Array.from({ length: 2 * CAPACITY }, (_, key) => `${key}`);

/** Only these keys are read while entries are evicted, so all others must be evicted in write order. */
const HOT_KEYS = KEYS.slice(0, CAPACITY / 4);

/** The value written is the write's position in `writes`. */
interface Write {
  readonly key: string;
  readonly begunAt: number;
  ending: CallStatus;
  endedAt: number;
  version?: number;
}

/** One listing of all keys. */
interface Listing {
  readonly begunAt: number;
  readonly endedAt: number;
  readonly keys: readonly string[];
}

export const eviction: Workload = { name: 'eviction', create };

function create(context: WorkloadContext): WorkloadRun {
  const writes: Write[] = [];
  const listings: Listing[] = [];
  const hits: CacheEntry<number>[] = [];

  async function write(actor: Actor): Promise<void> {
    const key = actor.random.pick(KEYS);
    const one: Write = { key, begunAt: context.stamp(), ending: 'unknown', endedAt: Infinity };
    const result = await actor.attempt(
      'sets',
      actor.db.cache('crowded').set(key, writes.push(one) - 1),
    );
    one.ending = result.ending;
    if (result.ending !== 'ok') return;
    one.endedAt = context.stamp();
    one.version = result.value.version;
  }

  async function read({ db, random }: Actor): Promise<void> {
    const consistency = random.pick(['linearizable', 'stale'] as const);
    const entry = await db
      .cache<number>('crowded')
      .getEntry(random.pick(HOT_KEYS), { consistency });
    if (entry !== undefined) hits.push(entry);
  }

  /** Listing keys does not count as a read. */
  async function list(db: Client): Promise<void> {
    const begunAt = context.stamp();
    const keys = await db.cache('crowded').keys();
    listings.push({ begunAt, endedAt: context.stamp(), keys });
  }

  function checkListing({ begunAt, endedAt, keys }: Listing): void {
    demand(
      keys.length <= CAPACITY,
      () => `${keys.length} entries exceed the capacity of ${CAPACITY}`,
    );
    const possible = writes.filter((one) => one.ending !== 'fail' && one.begunAt < endedAt);
    /** An upper bound of the entry's position in the eviction order; 0 if it was never written. */
    const rankOf = (key: string): number => {
      const own = possible.filter((one) => one.key === key);
      if (own.length > 0 && HOT_KEYS.includes(key)) return Infinity;
      return Math.max(0, ...own.map(({ version = Infinity }) => version));
    };
    const lowest = Math.min(...keys.map(rankOf));
    demand(lowest > 0, () => `one of the keys ${keys} was never written`);
    for (const one of writes.filter((any) => any.endedAt < begunAt)) {
      demand(
        keys.includes(one.key) || (keys.length === CAPACITY && lowest > one.version!),
        () => `${JSON.stringify(one)} was evicted, but the cache has the keys ${keys}`,
      );
    }
    if (keys.length === CAPACITY) context.count('full looks');
  }

  /** After all writes: each entry has the value of its last write, and a touch has brought back no older one. */
  function checkValues(values: readonly (number | undefined)[]): void {
    const retained = values.flatMap((value) => (value === undefined ? [] : [writes[value]!]));
    for (const one of retained) {
      const isNewer = ({ key, version = 0 }: Write): boolean =>
        key === one.key && version > (one.version ?? Infinity);
      demand(one.ending !== 'fail' && !writes.some(isNewer), () => `read ${JSON.stringify(one)}`);
    }
    const missing = writes.find(
      (one) => one.ending === 'ok' && !retained.some(({ key }) => key === one.key),
    );
    demand(
      missing === undefined || retained.length === CAPACITY,
      () => `${JSON.stringify(missing)} was evicted from a cache that is not full`,
    );
  }

  return {
    async setup() {
      await context.connect().settings.set({ cacheEntries: CAPACITY });
    },
    actors: [
      ...actors(context, 'writer', 4, write),
      ...actors(context, 'reader', 2, (actor) => actor.attempt('gets', read(actor))),
      ...actors(context, 'lister', 1, (actor) => actor.attempt('looks', list(actor.db))),
    ],
    async check() {
      const db = context.connect();
      await eventually(context, 'a read', () => list(db));
      listings.forEach(checkListing);
      for (const { value, version } of hits)
        demandEqual(`the version of value ${value}`, version, writes[value]!.version ?? version);
      const values = await eventually(context, 'a read', () =>
        db.cache<number>('crowded').getMany(KEYS),
      );
      checkValues(values);
    },
  };
}
