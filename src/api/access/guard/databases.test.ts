import { expect, test } from 'vitest';
import { entryOf, execute, openTestMachine, run } from '../../../../test/support/entries.ts';
import type { NodeService } from '../../../node/contract.ts';
import type { Holder } from '../contract.ts';
import { DatabaseAccess } from './databases.ts';

test('a token lists its databases between the slices of an entry', () => {
  const slices: (() => void)[] = [];
  let [now, stepMs] = [0, 0];
  const stateMachine = openTestMachine({
    scheduler: { now: () => (now += stepMs), soon: (slice) => void slices.push(slice) },
  });
  run(stateMachine, 'CREATE TABLE t (a)');
  const holder: Holder = {
    kind: 'token',
    name: 'a',
    id: 'a',
    grant: { rights: ['read'] },
    expiresAt: null,
  };
  const access = new DatabaseAccess(
    { inside: { replica: { stateMachine } } } as unknown as NodeService,
    holder,
  );
  const before = access.list([]);
  stepMs = 100;
  const inserts = Array.from({ length: 100 }, () =>
    execute('INSERT INTO t VALUES (zeroblob(9000))'),
  );
  stateMachine.apply(entryOf({ index: stateMachine.applied.index + 1 }, inserts), null, () => {});
  expect(slices).toHaveLength(1);
  expect(access.list([])).toEqual(before);
  for (const slice of slices) slice();
  expect(access.list([])[0]!.bytes).toBeGreaterThan(900_000);
});
