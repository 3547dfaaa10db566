import { expect, test } from 'vitest';
import { FrameDeduplicator } from './frame-deduplicator.ts';

test('a frame is admitted once, even if it was reordered or its duplicate arrives much later', () => {
  const taken = new FrameDeduplicator();
  const admitted = (...ids: number[]) => ids.flatMap((id) => taken.admit([{ id }]));
  expect(admitted(2, 1, 2, 1, 3)).toEqual([{ id: 2 }, { id: 1 }, { id: 3 }]);
  const many = Array.from({ length: 1000 }, (_, at) => 4 + at);
  expect(admitted(...many)).toHaveLength(1000);
  expect(admitted(1, 2, 3, ...many)).toEqual([]);
});
