import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DueHeap, type Place } from './due-heap.ts';

test('DueHeap returns the minimum after any adds and removals', async () => {
  const step = fc.record({ at: fc.nat(9), remove: fc.option(fc.nat(50)) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const heap = new DueHeap<number>();
      let places: Place<number>[] = [];
      for (const [key, { at, remove }] of steps.entries()) {
        places.push(heap.add(key, at));
        const gone = remove === null ? undefined : places[remove];
        if (gone !== undefined) {
          heap.remove(gone);
          heap.remove(gone);
          places = places.filter((place) => place !== gone);
        }
        const [least] = places.toSorted((a, b) => a.at - b.at || a.key - b.key);
        expect(heap.first).toBe(least);
      }
    }),
  );
});
