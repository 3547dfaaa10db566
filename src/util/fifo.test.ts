import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Fifo } from './fifo.ts';

test('a Fifo behaves like an array with push and shift', async () => {
  const word = fc.constantFrom('shift', 'odd', 'take');
  const step = fc.oneof(word, fc.integer({ min: 1, max: 99 }));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
      const queue = new Fifo<number>();
      let array: number[] = [];
      for (const one of steps) {
        if (one === 'shift') expect(queue.shift()).toBe(array.shift());
        else if (one === 'odd') {
          queue.filter((item) => item % 2 === 1);
          array = array.filter((item) => item % 2 === 1);
        } else if (one === 'take') {
          expect(queue.takeAll((item) => item > 50)).toEqual(array.filter((item) => item > 50));
          array = array.filter((item) => item <= 50);
        } else {
          queue.push(one as number);
          array.push(one as number);
        }
        expect(queue.length).toBe(array.length);
      }
    }),
  );
});
