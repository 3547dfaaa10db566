/** Tests what happens to writes between their return and their upload. */
import { expect, test } from 'vitest';
import { EXPENSIVE } from '../../../support/expensive-sql.ts';
import { TOKEN } from '../../../support/guarded-cluster.ts';
import {
  ADD,
  ANY_SIZE,
  IDS,
  INCREMENT,
  TALLY,
  withCluster,
  withDevice,
} from '../../../support/offline.ts';

test.each([true, false])(
  'an edit of a new row is shown after an immediate crash; storesWrites: %s',
  async (storesWrites) => {
    const { cluster, server, device, db } = await withDevice({}, { storesWrites });
    await server.execute(ADD, ['a', 'empty']);
    await device.synced();
    cluster.world.network.isolate(device.process.name);
    await db.execute("UPDATE todos SET title = 'edited'");
    const { client } = await device.reload();
    expect(await client.queryColumn('SELECT title FROM todos')).toEqual(['edited']);
  },
);

test('an INSERT without a column list is applied after a column was added', async () => {
  const { server, device, db } = await withDevice(ANY_SIZE);
  await device.disconnect();
  const single = await db.execute("INSERT INTO todos VALUES (?, '', 0) RETURNING id", ['a']);
  await db.txn([{ sql: "REPLACE INTO main.todos AS t SELECT :id, '', 0", many: [{ id: 'b' }] }]);
  const batch = await db.batch(
    "/* ; */ INSERT INTO todos VALUES('c', ';', 0);; SELECT 1 AS one; -- end",
  );
  await server.execute('ALTER TABLE todos ADD due');
  device.reconnect();
  expect((await single.confirmed).rows).toEqual([{ id: 'a' }]);
  expect((await batch.confirmed).results).toMatchObject([
    { rowsAffected: 1 },
    { rows: [{ one: 1 }] },
  ]);
  expect(await server.queryColumn(IDS)).toEqual(['a', 'b', 'c']);
});

test("each uploaded write counts for the token's writesPerSecond", async () => {
  const { server, addDevice, pass } = await withCluster({ ...ANY_SIZE, token: TOKEN });
  const { token } = await server.tokens.create('device', {
    rights: ['observe', 'edit'],
    limits: { writesPerSecond: 100 },
  });
  const device = await addDevice({ token });
  const { client, sync } = device.node;
  await Promise.all(Array.from({ length: 600 }, () => client.execute(INCREMENT)));
  await client.execute("INSERT INTO todos VALUES (uuid7(), 'a', 0), (uuid7(), 'b', 0)");
  // In virtual time.
  await pass(2000);
  expect(await server.queryValue(TALLY)).toBeLessThan(400);
  await device.until(({ pending }) => pending === 0);
  expect([await server.queryValue(TALLY), sync.status().rejected]).toEqual([600, 0]);
});

test('reloads of a page leave no session, and never stop its uploads', async () => {
  const { cluster, server, addDevice } = await withCluster({ token: TOKEN });
  const sessions = () => cluster.leader()!.service.inside!.replica.stateMachine.sessions.size;
  const { token } = await server.tokens.create('device', {
    rights: ['observe', 'edit'],
    limits: { sessions: 2 },
  });
  const device = await addDevice({ token });
  const before = sessions();
  for (let load = 0; load < 4; load++) {
    await device.reload();
    const { client } = await device.ready();
    const { confirmed } = await client.execute(INCREMENT);
    await confirmed;
    expect(sessions()).toBe(before);
  }
  expect(await server.queryValue(TALLY)).toBe(4);
});

test('a write that exhausts its fuel only in the cluster is rejected, and the others are applied', async () => {
  const { server, device, db } = await withDevice(ANY_SIZE);
  await server.settings.set({ softSteps: 100, hardSteps: 1100, slowSteps: 1100 });
  await device.disconnect();
  await db.execute(INCREMENT);
  const slow = await db.execute(ADD, ['a', '']);
  const last = await db.execute(INCREMENT);
  await server.execute(
    `CREATE TRIGGER slow AFTER INSERT ON todos BEGIN SELECT (${EXPENSIVE.conversions}); END`,
  );
  device.reconnect();
  await expect(slow.confirmed).rejects.toMatchObject({ code: 'SQL_TIMEOUT' });
  await last.confirmed;
  expect([await server.queryValue(TALLY), await server.queryColumn(IDS)]).toEqual([2, []]);
}, 120_000);
