/** A shared device in virtual time: it equals its user's rows at one index, plus its pending actions. */
import { expect, test } from 'vitest';
import { readAll } from '../../../../src/features/devices/offline/replica-reads.ts';
import type { SharingDefinition } from '../../../../src/features/devices/sharing/wire/definition.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../../support/sharing.ts';
import { SharedDevice, withSharing } from '../../../support/virtual-shared-devices.ts';

const group = 'a';
const IDS = 'SELECT id FROM items ORDER BY id';
const COUNT = 'SELECT count(*) FROM items';
const DONE = "SELECT done FROM items WHERE id = 'a1'";
const SCHEMA = `${LISTS_SCHEMA}
  CREATE TABLE profiles (user TEXT NOT NULL PRIMARY KEY, name TEXT CHECK (name <> 'taken'));
  CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, user TEXT);
  CREATE INDEX notes_user ON notes (user);
  INSERT INTO lists VALUES ('a', 'A'), ('b', 'B');
  INSERT INTO members VALUES ('a', 'ada', 'owner'), ('b', 'bob', 'owner');
  INSERT INTO items (id, list, text) VALUES ('a1', 'a', 'canary-a'), ('b1', 'b', 'canary-b');`;

function adding(id: string, text: string = "''") {
  return {
    allow: ['owner'],
    run: [`INSERT INTO items (id, list, text) VALUES (${id}, :group, ${text})`],
  };
}

const DEFINITION: SharingDefinition = {
  ...LISTS,
  tables: {
    ...LISTS.tables,
    profiles: { user: 'user', columns: ['user', 'name'] },
    notes: { user: 'user', columns: ['id', 'user'] },
  },
  actions: {
    ...LISTS.actions,
    bump: {
      allow: ['owner'],
      run: [
        {
          sql: 'UPDATE items SET done = done + 1 WHERE list = :group',
          expect: { minRowsAffected: 0 },
        },
      ],
    },
    profile: {
      allow: 'self',
      args: { name: 'text' },
      run: [
        'INSERT INTO profiles (user, name) VALUES (:user, :name) ON CONFLICT (user) DO UPDATE SET name = :name',
      ],
    },
    random: adding('uuid7()'),
    timed: adding("datetime('now')"),
    derived: adding(":group || '/x'", "datetime('now')"),
    stamped: { ...adding(':id', 'random()'), args: { id: 'text' } },
    rowid: { allow: 'self', run: ['INSERT INTO notes (user) VALUES (:user)'] },
    counted: {
      allow: 'self',
      run: ['INSERT INTO notes (id, user) SELECT count(*) + 1, :user FROM notes'],
    },
    note: {
      allow: 'self',
      args: { id: { type: 'integer', optional: true } },
      run: ['INSERT INTO notes (id, user) VALUES (:id, :user)'],
    },
  },
};

async function withAda() {
  const parts = await withSharing(SCHEMA, DEFINITION);
  const device = await parts.addDevice('ada');
  return { ...parts, device, ...device.node };
}

async function rejections({ node }: SharedDevice): Promise<string[]> {
  return (await node.sync.rejected()).map(({ action, error }) => `${action} ${error.code}`);
}

function fill(count: number, list: string, text: string): string {
  return `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${count})
    INSERT INTO items (id, list, text) SELECT ${text} || ${list} || i, ${list}, '' FROM n`;
}

test('pending actions survive a crash offline, and each is applied once or reported', async () => {
  const { device, server, client } = await withAda();
  await device.disconnect();
  await client.act('add', { group, id: 'b1', text: 'clash' });
  await client.act('bump', { group });
  const { sync } = await device.start();
  expect(await device.node.client.queryColumn(IDS)).toEqual(['a1', 'b1']);
  expect(await sync.pending()).toMatchObject([
    { action: 'add' },
    { action: 'bump', args: { group } },
  ]);
  const rejected = new Promise((resolve) => sync.onRejected(resolve));
  device.intercept = (kind, bytes) => (kind === 'upload' && device.sent.upload < 3 ? null : bytes);
  await device.drain();
  expect(await rejected).toMatchObject({
    action: 'add',
    args: { group, id: 'b1', text: 'clash' },
    error: { code: 'SQL_CONSTRAINT' },
  });
  expect(await device.node.client.queryColumn(IDS)).toEqual(['a1']);
  expect(await device.node.client.queryValue(DONE)).toBe(1);
  expect(await server.queryValue(DONE)).toBe(1);
});

test('a failure, SQL and a generated key queue nothing', async () => {
  const { device, client, sync } = await withAda();
  await device.disconnect();
  await expect(client.act('tick', { group, id: 'none' })).rejects.toMatchObject({
    code: 'EXPECTATION_FAILED',
  });
  await expect(client.act('bump', { group: 'b' })).rejects.toMatchObject({ code: 'FORBIDDEN' });
  await expect(client.act('tick', { group, id: 1 })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await expect(client.act('toString', {})).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  const advice = { code: 'NOT_SUPPORTED', hint: expect.stringContaining('client.act') };
  await expect(client.execute('DELETE FROM items')).rejects.toMatchObject(advice);
  await expect(client.begin()).rejects.toMatchObject(advice);
  await expect(device.node.online.batch('DELETE FROM items')).rejects.toMatchObject(advice);
  for (const name of ['random', 'timed'])
    await expect(client.act(name, { group }), name).rejects.toThrow('generates the key items.id');
  for (const name of ['rowid', 'counted', 'note'])
    await expect(client.act(name, {}), name).rejects.toThrow('generates the key notes.id');
  expect(await sync.pending()).toEqual([]);
  await client.act('derived', { group });
  await client.act('stamped', { group, id: 's' });
  await client.act('note', { id: 1 });
  expect(await client.queryColumn(IDS)).toEqual(['a/x', 'a1', 's']);
});

test('an epoch that begins during a waiting pull is not shown twice', async () => {
  const { device, client } = await withAda();
  await device.until(() => device.sent.waits);
  const seen: unknown[] = [];
  const { machine } = device.replica.internals;
  device.holds = 'upload';
  device.intercept = (_, bytes) => {
    seen.push(client.queryValue(DONE));
    return bytes;
  };
  await client.act('bump', { group });
  await device.until(() => readAll(machine, DONE)[0]![0] === 1);
  seen.push(client.queryValue(DONE));
  expect(new Set(await Promise.all(seen))).toEqual(new Set([1]));
});

test('a call is rejected with the one whose key it uses, but not because of :user', async () => {
  const { device, server, client } = await withAda();
  await device.disconnect();
  await server.execute("INSERT INTO items (id, list) VALUES ('same', 'a')");
  await client.act('profile', { name: 'taken' });
  await client.act('add', { group, id: 'same', text: '' });
  const restarted = (await device.start()).client;
  await restarted.act('tick', { group, id: 'same' });
  await restarted.act('profile', { name: 'free' });
  await restarted.act('add', { group, id: 'mine', text: 'ada' });
  await restarted.act('create', { group: groupKey('ada'), name: 'New' });
  await restarted.act('add', { group: groupKey('ada'), id: 'new', text: '' });
  await device.drain();
  expect(await rejections(device)).toEqual([
    'profile SQL_CONSTRAINT',
    'add SQL_CONSTRAINT',
    'tick CONFLICT',
  ]);
  expect(await server.queryValue('SELECT sum(done) FROM items')).toBe(0);
});

test('an invalid definition delays calls, a new one rebuilds the tables, and a retired action is rejected', async () => {
  const { device, server, client, sync } = await withAda();
  await device.disconnect();
  await client.act('tick', { group, id: 'a1' });
  await client.act('bump', { group });
  await server.execute('ALTER TABLE notes RENAME TO old_notes');
  device.isConnected = true;
  await device.until(() => sync.status().lastError?.code === 'NOT_READY');
  expect(sync.status()).toMatchObject({ pending: 2, rejected: 0 });
  const { tick: _, ...actions } = { ...LISTS.actions, bump: DEFINITION.actions['bump']! };
  const retired = Object.keys(DEFINITION.actions).filter((name) => !(name in actions));
  await server.share({ ...LISTS, version: 2, actions, retired });
  await device.drain();
  expect(await rejections(device)).toEqual(['tick NOT_FOUND']);
  expect(await client.queryValue(DONE)).toBe(1);
  await expect(client.query('SELECT * FROM notes')).rejects.toThrow('no such table');
});

test('another login erases the rows offline, and holds the outbox for its user', async () => {
  const { device, server, client } = await withAda();
  await device.disconnect();
  await client.act('bump', { group });
  expect(device.stores('canary-a')).toBe(true);
  device.subject = 'bob';
  const early = (await device.start()).client.query(IDS, [], { timeoutMs: 100 });
  await expect(early).rejects.toMatchObject({ code: 'NOT_READY' });
  await device.until(() => !device.stores('canary-a'));
  device.isConnected = true;
  await device.shows(IDS, ['b1']);
  await device.checkpoint();
  for (const isConnected of [true, false]) {
    device.isConnected = isConnected;
    const bob = await device.start();
    await device.until(() => bob.sync.status().held === 'other-user');
    await expect(bob.sync.resume()).rejects.toMatchObject({ code: 'FORBIDDEN' });
    await expect(bob.client.act('bump', { group: 'b' })).rejects.toMatchObject({
      code: 'NOT_READY',
    });
  }
  expect(device.sent.upload).toBe(0);
  device.subject = 'ada';
  await device.start();
  await device.drain();
  expect(await server.queryValue(DONE)).toBe(1);
});

test('the stored rows are hidden at other URLs until a pull, and after another token', async () => {
  const { device } = await withAda();
  await device.checkpoint();
  const read = () => device.node.client.queryColumn(IDS, [], { timeoutMs: 100 });
  const rows = await read();
  device.isConnected = false;
  device.urls = ['https://other.example'];
  await device.start();
  await expect(read()).rejects.toMatchObject({ code: 'NOT_READY' });
  device.isConnected = true;
  await device.node.client.ready();
  await device.checkpoint();
  device.isConnected = false;
  await device.start();
  expect(await read()).toEqual(rows);
  device.hasOtherUser = true;
  await expect(read()).rejects.toMatchObject({ code: 'NOT_READY' });
});

test('each user sees only their own calls, also after the outbox is rewritten', async () => {
  const { device, client, sync } = await withAda();
  await client.act('profile', { name: 'taken' });
  await device.drain();
  const [taken] = await sync.rejected();
  await device.disconnect();
  await client.act('bump', { group });
  device.subject = 'bob';
  const bob = await device.start();
  expect(await bob.sync.pending()).toEqual([]);
  device.isConnected = true;
  await device.until(() => bob.sync.status().held === 'other-user');
  expect(await bob.sync.pending()).toEqual([]);
  await bob.sync.discard();
  await bob.sync.dismiss(taken!.id);
  await bob.client.act('add', { group: 'b', id: 'a1', text: 'canary-dismissed' });
  await device.drain();
  expect(await rejections(device)).toEqual(['add SQL_CONSTRAINT']);
  expect(bob.sync.status().rejected).toBe(1);
  await bob.sync.dismiss((await bob.sync.rejected())[0]!.id);
  await device.until(() => !device.stores('canary-dismissed'));
  device.subject = 'ada';
  const reported: unknown[] = [];
  (await device.start()).sync.onRejected(({ action }) => reported.push(action));
  await device.until(() => reported.length > 0);
  expect(reported).toEqual(['profile', 'bump']);
});

test.each([false, true])(
  'a removal rejects queued calls, and erases the group (crash: %s)',
  async (crashes) => {
    const { device, server, client } = await withAda();
    await server.execute("INSERT INTO members VALUES ('b', 'ada', 'owner')");
    await device.shows(COUNT, [2]);
    // The keys of both groups share pages, and their splits leave copies.
    await server.execute(fill(2000, "iif(i % 2, 'a', 'b')", "hex(randomblob(4)) || 'canary-'"));
    await device.shows(COUNT, [2002]);
    await device.disconnect();
    await client.act('tick', { group: 'b', id: 'b1' });
    expect(device.stores('canary-b')).toBe(true);
    await server.execute("DELETE FROM members WHERE list = 'b'");
    device.isConnected = true;
    await device.shows(COUNT, [1001]);
    await device.checkpoint();
    if (crashes) await device.start();
    await device.drain();
    expect(await rejections(device)).toEqual(['tick FORBIDDEN']);
    await device.until(() => !device.stores('canary-b'));
  },
);

test('a restore holds the outbox only if it has removed a confirmed action', async () => {
  const { cluster, device, server, client } = await withAda();
  const backup = await cluster.copy();
  await (await client.act('bump', { group })).confirmed;
  const { sync, client: restarted } = await device.start();
  await server.execute("INSERT INTO items (id, list) VALUES ('a2', 'a')");
  await device.shows(IDS, ['a1', 'a2']);
  expect(sync.status()).toMatchObject({ held: null, lastError: null });
  await device.disconnect();
  await restarted.act('add', { group, id: 'a3', text: '' });
  await cluster.restore(backup);
  device.isConnected = true;
  await device.until(() => sync.status().held === 'restored');
  expect(await restarted.query('SELECT id, done FROM items')).toEqual([{ id: 'a1', done: 0 }]);
  await sync.resume();
  await device.drain();
  expect(await server.queryColumn(IDS)).toEqual(['a1', 'a3', 'b1']);
});

test('another cluster with a lower index replaces the rows, and the outbox stays', async () => {
  const { device, server, client, sync } = await withAda();
  for (let done = 1; done <= 20; done++) await server.execute('UPDATE items SET done = ?', [done]);
  await device.shows(DONE, [20]);
  await device.disconnect();
  await client.act('bump', { group });
  const live = client.live(DONE)[Symbol.asyncIterator]();
  expect((await live.next()).value).toEqual([{ done: 21 }]);
  const before = device.replica.observing().index;
  device.cluster = (await withSharing(SCHEMA, DEFINITION, 2)).cluster;
  device.isConnected = true;
  expect((await live.next()).value).toEqual([{ done: 0 }]);
  await live.return!();
  await device.until(() => sync.status().held === 'other-cluster');
  expect(device.replica.observing().index).toBeLessThan(before);
  await sync.resume();
  await device.drain();
  device.isConnected = false;
  expect(await (await device.start()).client.queryValue(DONE)).toBe(1);
});

test('a confirmed action in a lost end of the log disappears, and is reported', async () => {
  const { device, client, sync } = await withAda();
  for (let count = 0; count < 5; count++) await (await client.act('bump', { group })).confirmed;
  await device.until(() => readAll(device.replica.internals.machine, DONE)[0]![0] === 5);
  await device.disconnect();
  // The same seed gives the same cluster id.
  device.cluster = (await withSharing(SCHEMA, DEFINITION)).cluster;
  await device.drain();
  expect(await client.queryValue(DONE)).toBe(0);
  expect(sync.status().lastError).toMatchObject({ code: 'VERSION_MISMATCH' });
});

test('the daily comparison repairs and reports a difference', async () => {
  const { device, server, client, sync } = await withAda();
  device.intercept = (_, bytes) =>
    Buffer.from(Buffer.from(bytes).toString('latin1').replace('right', 'wrong'), 'latin1');
  await server.execute("UPDATE items SET text = 'right'");
  await device.shows('SELECT text FROM items', ['wrong']);
  device.intercept = (_, bytes) => bytes;
  for (const hasFailed of [true, false]) {
    device.process.clock.jumpWall(25 * 3_600_000);
    await device.until(() => sync.status().shared!.comparisonFailed === hasFailed);
    expect(await client.queryColumn('SELECT text FROM items')).toEqual(['right']);
  }
});

test('a response that does not fit the rows makes the device load them again', async () => {
  const { device, server } = await withAda();
  device.intercept = (_, bytes) =>
    Buffer.from(Buffer.from(bytes).toString('latin1').replace('"text"', '"none"'), 'latin1');
  await server.execute('UPDATE items SET done = 5');
  await device.until(() => device.node.sync.status().lastError?.code === 'STORAGE_FAILED');
  expect(await device.node.client.queryValue(DONE)).toBe(0);
  device.intercept = (_, bytes) => bytes;
  await device.shows(DONE, [5]);
});

test('a large load over a slow, lossy link appears as a whole, and reports omitted groups', async () => {
  const { cluster, server } = await withSharing(SCHEMA, DEFINITION);
  await server.batch(`WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
      INSERT INTO lists SELECT 'g' || i, hex(zeroblob(1500)) FROM n;
    INSERT INTO members SELECT id, 'bob', 'owner' FROM lists WHERE id GLOB 'g*';
    ${fill(500, "'g7'", 'hex(zeroblob(20))')}`);
  const device = new SharedDevice(cluster, 'bob');
  device.acceptsPartial = true;
  device.bytesPerMs = 2000;
  device.intercept = (_, bytes) => (device.sent.pull % 4 === 0 ? null : bytes);
  const { client, sync } = await device.start();
  const progress = new Set<number | null>();
  sync.onStatus(({ downloadProgress }) => progress.add(downloadProgress));
  const patient = { timeoutMs: 1500, waitForLongWrites: true };
  expect(await client.queryValue('SELECT count(*) FROM lists', [], patient)).toBe(2000);
  await device.drain();
  expect(sync.status().shared).toMatchObject({ omitted: 1, omittedGroups: ['g7'] });
  expect(progress.size).toBeGreaterThan(5);
});
