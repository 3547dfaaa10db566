/** A pass of `RecordSender` runs in small steps over a snapshot. */
import { expect, test } from 'vitest';
import { ByteReader } from '../../../wire/bytes.ts';
import { movedKeys } from '../../history/arrival.ts';
import type { Modules } from '../../modules/dispatch.ts';
import { ModuleRecords } from '../../modules/records.ts';
import { runToCompletion } from '../../time-slicing.ts';
import { RecordSender } from './record-sender.ts';
import { Tag } from './records.ts';

const COUNT = 10_000;

test('a pass yields while it compares, and sends the state of its first step', () => {
  const records = new ModuleRecords(movedKeys);
  for (let n = 0; n < COUNT; n++) records.put(`${n}`, { endsAt: 1 });
  const modules = {
    recordsIfAny: (module: unknown) => (module === movedKeys ? records : undefined),
    section: () => undefined,
  } as unknown as Modules;
  const sender = new RecordSender();
  /** Runs `meanwhile` after the first step. Returns the number of steps, and the changes. */
  function pass(meanwhile: () => void): { steps: number; changes: string[] } {
    let steps = 0;
    for (const _ of sender.beginPass({ modules, keys: [] })) if (++steps === 1) meanwhile();
    const changes: string[] = [];
    for (const input = new ByteReader(runToCompletion(sender.take(Infinity))); input.remaining;) {
      const isPut = input.u8() < Tag.removed;
      changes.push(`${input.wholeText()} ${isPut ? movedKeys.read(input).endsAt : 'removed'}`);
    }
    return { steps, changes };
  }

  const first = pass(() => {
    records.put('9000', { endsAt: 2 });
    records.put('9001', null);
  });
  expect(first.changes.sort()).toEqual(Array.from({ length: COUNT }, (_, n) => `${n} 1`).sort());
  const second = pass(() => records.put('late', { endsAt: 3 }));
  expect(second.changes).toEqual(['9000 removed', '9001 removed', '9000 2']);
  expect(Math.min(first.steps, second.steps)).toBeGreaterThan(COUNT / 1000);
});
