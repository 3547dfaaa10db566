/** `dbstat` is available to reads. */
import { expect, onTestFinished, test } from 'vitest';
import { testThreads } from '../../support/reader-threads.ts';
import { startThreaded } from '../../support/threaded-node.ts';

const BYTES = "SELECT pgsize FROM dbstat WHERE aggregate = TRUE AND name = 't'";

test('dbstat runs in a reader thread and in live queries, but not in a write', async () => {
  const threads = await testThreads();
  const node = await startThreaded(threads);
  onTestFinished(() => node.shutdown());
  const db = node.client;
  await db.execute('CREATE TABLE t AS SELECT zeroblob(40000)');
  expect(threads.started).toBe(0);
  expect(await db.queryValue(BYTES)).toBe(10 * 4096);
  expect(threads.started).toBe(1);
  const live = db.live(BYTES)[Symbol.asyncIterator]();
  await live.next();
  await db.execute('DELETE FROM t');
  expect((await live.next()).value).toEqual([{ pgsize: 4096 }]);
  await live.return?.();
  await expect(db.execute(BYTES)).rejects.toMatchObject({
    code: 'SQL_ERROR',
    hint: expect.stringContaining('query'),
  });
});
