/** Incremental validation gives the same results as `read`. */
import { expect, test } from 'vitest';
import { runToCompletion } from '../../state-machine/time-slicing.ts';
import { flag, list, object, type Shape } from './shape.ts';
import { txnParamsShape } from './values.ts';

const shape: Shape<unknown> = object<{ parts: unknown[]; slow?: boolean }>(
  {
    parts: list(object<{ many?: unknown[] }>({ many: list(txnParamsShape, 'lists') }, []), '', 1),
    slow: flag('slow'),
  },
  ['parts'],
);

function outcome(read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    return (error as Error).message;
  }
}

test.each([
  { parts: [{ many: [[1, 'a', null], [], { a: { $blob: 'AQI=' } }] }, {}], slow: true },
  { parts: [{ many: Array.from({ length: 200 }, (_, i) => [i, { $int: '5' }]) }] },
  { parts: [{ many: [[1], [1, 2, { $int: 'x' }]] }] },
  { parts: [{ many: [[], [[]]] }] },
  { parts: [{}, { many: 5 }] },
  { parts: [{}, { mny: [] }] },
  { parts: [] },
  { parts: [{}], slow: 1 },
  { slow: true },
  7,
])('%j', (value) => {
  const whole = outcome(() => shape.read(structuredClone(value), []));
  expect(outcome(() => runToCompletion(shape.steps!(structuredClone(value), [])))).toEqual(whole);
});
