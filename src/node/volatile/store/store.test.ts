import { expect, test } from 'vitest';
import type { Stored } from '../../../modules/cache/rules.ts';
import { createVirtualWorld } from '../../../runtime/virtual/world.ts';
import { atOnce } from '../../../state-machine/pace.ts';
import { VolatileStore } from './store.ts';

test.each([30, 3000, 12_000])(
  'with room for %i it holds what a map in the order of writes holds',
  (room) => {
    const { random } = createVirtualWorld(room);
    const store = new VolatileStore(room);
    const model = new Map<string, Stored>();

    function write(): void {
      const [cache, key] = [random.pick(['a', 'b']), `${random.below(room)}`];
      if (model.delete(cache + key) && random.chance(0.3)) store.remove(cache, key);
      else {
        const endsAt = random.pick([Infinity, store.now + 1 + random.below(30)]);
        model.set(cache + key, { value: key, endsAt, version: store.put(cache, key, key, endsAt) });
      }
    }

    for (; store.now < 40; store.now++) {
      for (let i = 0; i < room / 5; i++) write();
      const clears = store.now % 17 === 16 && store.clear('b');
      if (random.chance(0.2)) store.sweep();
      store.expire(0);
      store.evict(0, room, Infinity);
      for (const [name, { endsAt }] of model)
        if (endsAt <= store.now || (clears && name[0] === 'b')) model.delete(name);
      for (const name of model.keys()) if (model.size > room) model.delete(name);
      expect(store.entries).toBe(model.size);
      expect(
        [...model].filter(
          ([name, { version }]) => store.get(name[0]!, name.slice(1))?.version !== version,
        ),
      ).toEqual([]);
      const page = [...model.keys()]
        .filter((name) => name.startsWith('a1') && name > 'a12')
        .sort()
        .slice(0, 20);
      expect(atOnce(store.scan('a', ['1', '12', 20])).map(([key]) => `a${key}`)).toEqual(page);
    }
  },
);
