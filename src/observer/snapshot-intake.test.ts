import { expect, test, vi } from 'vitest';
import type { SnapshotStore } from '../storage/contract.ts';
import { SnapshotIntake, type SnapshotIntakeOptions } from './snapshot-intake.ts';

test('an incremental snapshot deletes the keys of a section that it lacks', () => {
  const write = vi.fn<SnapshotStore['write']>();
  const key = Uint8Array.of(1);
  const options = {
    snapshot: { index: 9, pageCount: 0, pages: [], sections: 0 },
    base: { index: 5, keys: new Map([['counters', [key]]]) },
    staged: { union: () => new Int32Array(0) },
    sections: new Map(),
    snapshots: { write },
  };
  new SnapshotIntake(options as unknown as SnapshotIntakeOptions).begin();
  const { sections } = write.mock.calls[0]![0];
  const written = sections.map((delta) => [delta.section, [...delta.entries()]]);
  expect(written).toEqual([['counters', [[key, null]]]]);
});
