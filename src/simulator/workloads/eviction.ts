/**
 * Writes to a durable cache that has room for few entries. Oracle: never more entries than there is room for, and one is thrown out
 * only when the room is full of entries that were written later.
 */
import type { Client } from '../../client/contract.ts';
import type { Ending } from '../checkers/history.ts';
import type { Workload, WorkloadContext, WorkloadRun } from '../contract.ts';
import { type Actor, actors } from './kit/actor.ts';
import { eventually } from './kit/attempt.ts';
import { demand } from './kit/oracles.ts';

/** The setting also holds for volatile caches, whose workload has fewer keys than this. */
const ROOM = 32;
const KEYS = Array.from({ length: 2 * ROOM }, (_, key) => `${key}`);

/** Its position is the value that it wrote. */
interface Write {
  readonly key: string;
  readonly begunAt: number;
  ending: Ending;
  endedAt: number;
  version?: number;
}

/** All keys at one moment. */
interface Look {
  readonly begunAt: number;
  readonly endedAt: number;
  readonly values: readonly (number | undefined)[];
}

/** See the file's comment. */
export const eviction: Workload = { name: 'eviction', level: 2, create };

function create(context: WorkloadContext): WorkloadRun {
  const writes: Write[] = [];
  const looks: Look[] = [];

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

  async function look(db: Client): Promise<void> {
    const begunAt = context.stamp();
    const values = await db.cache<number>('crowded').getMany(KEYS);
    looks.push({ begunAt, endedAt: context.stamp(), values });
  }

  function checkLook({ begunAt, endedAt, values }: Look): void {
    const kept = values.flatMap((value) => (value === undefined ? [] : [writes[value]!]));
    demand(kept.length <= ROOM, () => `${kept.length} entries exceed the capacity of ${ROOM}`);
    for (const one of kept)
      demand(one.ending !== 'fail' && one.begunAt < endedAt, () => `read ${JSON.stringify(one)}`);
    for (const one of writes.filter((any) => any.endedAt < begunAt)) {
      const isNotOlder = ({ version = Infinity }: Write): boolean => version >= one.version!;
      const entry = kept.find(({ key }) => key === one.key);
      demand(
        entry ? isNotOlder(entry) : kept.length === ROOM && kept.every(isNotOlder),
        () => `${JSON.stringify(one)} was evicted, but the cache has ${JSON.stringify(kept)}`,
      );
    }
    if (kept.length === ROOM) context.count('full looks');
  }

  return {
    async setup() {
      await context.connect().settings.set({ cacheEntries: ROOM });
    },
    actors: [
      ...actors(context, 'writer', 4, write),
      ...actors(context, 'reader', 1, (actor) => actor.attempt('looks', look(actor.db))),
    ],
    async check() {
      const db = context.connect();
      await eventually(context, 'a read', () => look(db));
      looks.forEach(checkLook);
    },
  };
}
