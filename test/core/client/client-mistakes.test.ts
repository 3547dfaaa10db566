/** Tests that call styles from other libraries are rejected, not misinterpreted. */
import { expect, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';

test('unsupported options are rejected with the valid names', async ({ onTestFinished }) => {
  const node = await startNode({ storage: 'memory', log: 'silent' });
  onTestFinished(() => node.shutdown());
  const db = node.client;
  for (const options of [5, { ttl: 5 }, { volatile: true }]) {
    await expect(db.cache('c').set('a', 1, options as never)).rejects.toThrow('ttlMs');
  }
  expect(await db.cache('c').get('a')).toBeUndefined();
  expect(() => db.cache('c', { volatil: true } as never)).toThrow('{ volatile, encoding }');
  for (const options of ['t', ['t'], { table: 't' }]) {
    expect(() => db.changes(options as never)).toThrow('tables');
  }
  for (const permits of [undefined, { permits: 2 }]) {
    await expect(db.semaphore('s', permits as never)).rejects.toThrow('permits');
  }
});
