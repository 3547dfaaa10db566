/** Short-lived clients on the real runtime. `test/integration/short-lived` has the faults. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SECRET } from '../support/access.ts';
import type { Order } from '../support/calling-worker.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const INSERT = 'INSERT INTO t VALUES (1) RETURNING rowid';
const COUNT = 'SELECT count(*) FROM t';

describe.skipIf(MISSING_WORKERD !== '')(`a short-lived client ${MISSING_WORKERD}`, () => {
  let worker: WorkerdProcess;
  beforeAll(async () => {
    worker = await WorkerdProcess.create({
      entry: 'test/support/calling-worker.ts',
      variables: (url) => ({
        QUORLITE_NODES: [1, 2, 3].map((id) => `${id}=${url}/nodes/${id}`).join(),
        QUORLITE_SECRET_RAFT: 'the secret of the nodes',
        QUORLITE_SECRET_API: SECRET,
      }),
    });
    await worker.start();
  });
  afterAll(() => worker.destroy());

  function call(order: Order): Promise<unknown> {
    return worker.post('/call', { token: SECRET, timeoutMs: 50_000, ...order });
  }

  test('writes once through each object of a cluster', async () => {
    expect(await call({ sql: 'CREATE TABLE t (a)' })).toMatchObject({ rows: [] });
    for (const node of [1, 2, 3]) {
      expect(await call({ node, sql: INSERT, lose: 1 })).toMatchObject({ rows: [[node]] });
      expect(await call({ node: (node % 3) + 1, sql: COUNT })).toMatchObject({ rows: [[node]] });
    }
  }, 120_000);

  test('needs one request, also for an object that is new or has restarted', async () => {
    const name = 'tenant';
    expect(await call({ name, sql: 'CREATE TABLE t (a)' })).toMatchObject({ requests: 1 });
    for (const [i, via] of (['namespace', 'stub', 'function'] as const).entries()) {
      const expected = { rows: [[i + 1]], requests: 1 };
      expect(await call({ name, via, sql: INSERT })).toMatchObject(expected);
      expect(await call({ name, via, sql: COUNT })).toMatchObject(expected);
    }
    expect(await call({ name, sql: INSERT, lose: 2 })).toMatchObject({ rows: [[4]], requests: 3 });
    expect(await call({ name, sql: INSERT, token: 'wrong' })).toMatchObject({
      code: 'UNAUTHENTICATED',
      requests: 1,
    });
    expect(await call({ name, sql: 'SELECT hex(zeroblob(100000))' })).toMatchObject({
      rows: [['0'.repeat(200_000)]],
      requests: 1,
    });
    await worker.kill();
    await worker.start();
    expect(await call({ name, sql: INSERT })).toMatchObject({ rows: [[5]], requests: 1 });
    expect(worker.output).not.toMatch(/uncaught/i);
  }, 120_000);
});
