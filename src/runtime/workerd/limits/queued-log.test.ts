import { expect, test } from 'vitest';
import { engineUnderTest } from '../../../../test/support/engine.ts';
import { execute } from '../../../../test/support/entries.ts';
import { storeOldLog } from '../../../../test/support/old-log.ts';
import { RowDatabase } from '../../../../test/support/row-storage.ts';
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import { createIdentityStore } from '../../../storage/identity.ts';
import { openRowFolder } from '../../../storage/row-folder.ts';
import { createRowLogStore } from '../../../storage/row-log.ts';
import type { RowStorage } from '../../../storage/row-storage.ts';
import { openVirtualNode } from '../../../tools/simulator/cluster/virtual-node.ts';
import { createVirtualWorld } from '../../../tools/simulator/virtual/world.ts';
import type { ObjectStorage } from '../contract.ts';
import { ObjectGuard } from './object-guard.ts';

const sync = { mode: 'durable' } as const;

function storesOn(rows: RowStorage) {
  const folder = openRowFolder(rows);
  const snapshots = createSnapshotStore({ folder });
  return { identity: createIdentityStore(folder), log: createRowLogStore(rows), snapshots, sync };
}

test('an object below the level floor can be read while it is over its quota of writes', () => {
  const rows = new RowDatabase();
  const old = { level: 5, commands: [execute('CREATE TABLE t AS SELECT 7')] };
  storeOldLog(storesOn(rows), 1, [{ replica: 1, node: 1, url: '' }], old, () => {});
  rows.before = (sql) => {
    if (!/^(INSERT|UPDATE|DELETE)/.test(sql)) return;
    throw new Error('Exceeded allowed rows written in Durable Objects free tier.');
  };
  const sql = { exec: rows.exec.bind(rows), databaseSize: 1 };
  const guard = new ObjectGuard({ sql } as unknown as ObjectStorage);

  const world = createVirtualWorld(1);
  let result: unknown;
  world.createProcess('object', (runtime) => {
    const { service, inside } = openVirtualNode(runtime, {
      node: 1,
      configured: [1],
      engine: engineUnderTest(),
      sync,
      segmentBytes: 256 * 1024,
      options: { storage: guard.protect(storesOn(guard), true), mostlyReads: true },
    });
    guard.attach(inside, false);
    const read = { sql: 'SELECT * FROM t', consistency: 'linearizable', timeoutMs: 1000 } as const;
    service.query(read, (error, found) => {
      result = error ?? found!.rows;
    });
  });
  world.run(2000);
  expect(result).toEqual([[7]]);
  expect(guard.refusal).toMatchObject({ code: 'OVERLOADED' });
});
