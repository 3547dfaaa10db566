/** A device that omits groups fails the queries that could lack their rows, unless it accepts partial data. */
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../../src/runtime/node/start-node.ts';
import { startSharingServer } from '../../../support/shared-device-server.ts';
import { LISTS } from '../../../support/sharing.ts';

const INCOMPLETE = {
  code: 'RESULT_TOO_LARGE',
  retryable: false,
  hint: expect.stringContaining("shared: 'partial'"),
};
const ITEMS = 'SELECT id FROM items';
const NOTES = 'SELECT id FROM notes';

async function firstOf<T>(results: AsyncIterable<T>): Promise<T | undefined> {
  for await (const result of results) return result;
  return undefined;
}

async function withAda(shared: true | 'partial' = true) {
  const { server, optionsOf } = await startSharingServer({ limits: { maxDeviceRows: 10 } });
  const db = server.client;
  await db.batch(`CREATE TABLE notes (id TEXT NOT NULL PRIMARY KEY, user TEXT);
    CREATE INDEX notes_user ON notes (user);
    INSERT INTO notes VALUES ('a1', 'ada');
    INSERT INTO lists (id) VALUES ('a'), ('big');
    INSERT INTO members VALUES ('a', 'ada', 'owner');
    INSERT INTO items (id, list) VALUES ('a1', 'a');
    INSERT INTO items (id, list) SELECT value, 'big' FROM generate_series(1, 20)`);
  const tables = { ...LISTS.tables, notes: { user: 'user', columns: ['id', 'user'] } };
  await db.share({ ...LISTS, version: 2, tables, retired: ['join'] });
  const ada = await startNode({ ...optionsOf('ada'), shared, storage: 'memory' });
  onTestFinished(ada.shutdown);
  await ada.client.ready();
  async function change(sql: string, omitted: number): Promise<void> {
    await db.execute(sql);
    await expect.poll(() => ada.sync.status().shared?.omitted).toBe(omitted);
  }
  const join = () => change("INSERT INTO members VALUES ('big', 'ada', 'owner')", 1);
  return { client: ada.client, change, join };
}

test('queries of group tables fail while a group is omitted, and others work', async () => {
  const { client, change, join } = await withAda();
  const live = client.live(ITEMS)[Symbol.asyncIterator]();
  expect((await live.next()).value).toEqual([{ id: 'a1' }]);
  // The device receives no new row.
  const waiting = live.next().catch((error) => error);
  await join();
  expect(await waiting).toMatchObject(INCOMPLETE);
  for (const sql of [
    ITEMS,
    'SELECT count(*) FROM LISTS',
    'SELECT notes.id FROM notes JOIN items USING (id)',
    'SELECT 1 WHERE EXISTS (SELECT 1 FROM members)',
  ])
    await expect(client.query(sql), sql).rejects.toMatchObject(INCOMPLETE);
  await expect(firstOf(client.stream(ITEMS))).rejects.toMatchObject(INCOMPLETE);
  await expect(firstOf(client.live(ITEMS))).rejects.toMatchObject(INCOMPLETE);
  await expect(client.query('SELECT FROM')).rejects.toMatchObject({ code: 'SQL_ERROR' });
  expect(await client.queryColumn(`${NOTES} WHERE user = ?`, ['ada'])).toEqual(['a1']);
  await (await client.act('add', { group: 'a', id: 'a2', text: '' })).confirmed;

  await change("DELETE FROM items WHERE list = 'big'", 0);
  expect(await client.queryColumn(`${ITEMS} ORDER BY id`)).toEqual(['a1', 'a2']);
});

test('omitted private rows fail only the queries of private tables', async () => {
  const { client, change } = await withAda();
  await change("INSERT INTO notes SELECT value, 'ada' FROM generate_series(1, 20)", 1);
  await expect(client.query(NOTES)).rejects.toMatchObject(INCOMPLETE);
  expect(await client.queryColumn(ITEMS)).toEqual(['a1']);
});

test("shared: 'partial' reads the groups that the device has", async () => {
  const { client, join } = await withAda('partial');
  await join();
  expect(await client.queryColumn(ITEMS)).toEqual(['a1']);
  expect(await firstOf(client.stream(ITEMS))).toEqual({ id: 'a1' });
  expect(await firstOf(client.live(ITEMS))).toEqual([{ id: 'a1' }]);
});
