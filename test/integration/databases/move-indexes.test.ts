/** A log index of another cluster has its effect or fails, in every call that takes one. `move-positions` has the listeners. */

import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startNode } from '../../../src/exports/index.ts';
import { moveDatabase } from '../../../src/tools/cli/move/move.ts';
import { NEWEST_RELEASE, releasedClient } from '../../support/released.ts';
import { Site } from '../../support/restores.ts';
import {
  ADD,
  codeOf,
  createNotes,
  lengthenLog,
  NEW_URL,
  NOTES,
  realSite,
  withTwoNodes,
} from './move-kit.ts';

const idOf = async (db: Client): Promise<string> => (await db.status()).clusterId;

function guarded(db: Client, index: number, history?: string): Promise<string> {
  const guard = { index, tables: ['notes'], history };
  return codeOf(db.txn([{ sql: 'INSERT INTO filler VALUES (1)' }], { guard }));
}

/** Its first attempt conflicts. Resolves to the number of attempts. */
async function optimistic(db: Client): Promise<number> {
  let attempts = 0;
  await db.transaction(async (tx) => {
    await tx.query(NOTES);
    await tx.execute('INSERT INTO filler VALUES (2)');
    await tx.query('SELECT count(*) FROM notes');
    if (++attempts === 1) await db.execute(ADD, ['concurrent']);
  });
  return attempts;
}

test('a guard from the source does not pass on the target', async () => {
  const { from, to, shop, moved, move } = await withTwoNodes();
  const [source, target] = [await idOf(from.db), await idOf(to.db)];
  await lengthenLog(from.db, 60);
  const { index: stale } = await shop.execute(ADD, ['read']);
  await shop.execute(ADD, ['changed']);
  await lengthenLog(from.db, 100);
  await move();
  expect(await guarded(moved, 1)).toBe('CONFLICT');
  await lengthenLog(to.db, stale);
  expect(await guarded(moved, stale)).toBe('INDEX_GONE');
  expect(await guarded(moved, stale, source)).toBe('CLUSTER_MISMATCH');
  expect(await moved.queryColumn('SELECT count(*) FROM filler')).toEqual([1]);

  const { index } = await moved.execute(ADD, ['here']);
  const post = async (history?: string, headers = {}) => {
    const body = {
      statements: [{ sql: 'SELECT 1' }],
      guard: { index, tables: ['notes'], history },
    };
    return JSON.parse((await to.http('/databases/shop/v1/txn', body, { headers })).text);
  };
  expect(await guarded(moved, index, target)).toBe('ok');
  expect(await post(target)).toMatchObject({ history: target });
  expect(await post()).toMatchObject({ code: 'INDEX_GONE', outcome: 'not-applied' });
  expect(await post(source)).toMatchObject({ code: 'CLUSTER_MISMATCH', outcome: 'not-applied' });
  expect(await post(source, { 'idempotency-key': 'k' })).toMatchObject({ outcome: 'unknown' });

  const urls = [`${to.url}/databases/shop`];
  const token = to.secret;
  const observer = await startNode({ observe: urls, token, storage: 'memory', log: 'silent' });
  onTestFinished(() => observer.shutdown());
  const grant = { rights: ['write'], databases: ['shop'], tables: ['notes', 'filler'] } as const;
  const scoped = to.connectTo('/databases/shop', (await to.db.tokens.create('app', grant)).token);
  // The buffered callbacks of that release send a guard.
  const released = await releasedClient(NEWEST_RELEASE, urls, { token });
  onTestFinished(() => released.close());
  for (const db of [moved, scoped, observer.client, released]) expect(await optimistic(db)).toBe(2);
  expect(await guarded(moved, index, target)).toBe('CONFLICT');
  // The observer must also apply the entry of a refused guard.
  const { index: last } = await moved.execute(ADD, ['last']);
  expect(await guarded(moved, last)).toBe('INDEX_GONE');
  const count = 'SELECT count(*) FROM filler';
  expect(await observer.client.queryColumn(count)).toEqual([6]);

  await lengthenLog(to.db, 100);
  expect(await guarded(moved, (await moved.execute(ADD, ['later'])).index)).toBe('ok');
});

test('no log index of the target passes on the source after a forced abort', async () => {
  const { from, to, shop, moved, command, move } = await withTwoNodes();
  await lengthenLog(to.db, 40);
  await move();
  const { index: lost } = await moved.execute(ADD, ['lost']);
  expect((await command('--abort', '--force')).code).toBe(0);
  await lengthenLog(from.db, lost);
  expect(await guarded(shop, lost)).toBe('INDEX_GONE');
  expect(await guarded(shop, lost, await idOf(to.db))).toBe('CLUSTER_MISMATCH');
  expect(await guarded(shop, lost, await idOf(from.db))).toBe('ok');
  expect(await optimistic(shop)).toBe(2);
  for (const events of [shop.listen('news', { after: lost }), shop.changes({ after: lost })])
    expect(await codeOf(events.next())).toBe('INDEX_GONE');
});

test('a read with an index of the source has its writes, and a fork or restore needs the cluster', async () => {
  const { db: source } = await realSite('the secret of the source');
  const { client: target } = await new Site().begin({});
  await target.settings.set({ changeMs: 3_600_000 });
  await lengthenLog(source, 40);
  const { index } = await (await createNotes(source, 'shop')).execute(ADD, ['a']);
  await moveDatabase({ name: 'shop', source, target, url: NEW_URL, timeoutMs: 30_000 });
  const shop = target.database('shop');
  const session = { consistency: 'session', minIndex: index } as const;
  expect(await codeOf(shop.query(NOTES, [], { ...session, timeoutMs: 50 }))).toBe('TIMEOUT');
  await shop.execute(ADD, ['b']);
  await lengthenLog(target, index);
  expect(await shop.queryColumn(NOTES, [], session)).toEqual(['a', 'b']);
  await target.backups.flush();
  expect(await codeOf(shop.backups.restore({ index }))).toBe('INDEX_GONE');
  expect(await codeOf(target.databases.fork('shop', 'past', { index }))).toBe('INDEX_GONE');
  await target.databases.delete('shop');
  expect(await codeOf(target.databases.fork('shop', 'past', { index }))).toBe('INDEX_GONE');
  await target.databases.fork('shop', 'past', { index, cluster: await idOf(target) });
  expect(await target.database('past').queryColumn(NOTES)).toEqual(['a', 'b']);
});

test.each([0, 3_600_000])(
  'a restore refuses the indexes of a longer log, also after its point (changeMs: %i)',
  async (changeMs) => {
    const site = new Site();
    const { client: old } = await site.begin();
    const { client: db } = await site.startBeside('new');
    await old.settings.set({ changeMs });
    await db.settings.set({ changeMs: 3_600_000 });
    for (const one of [old, db])
      await one.batch('CREATE TABLE notes (text); CREATE TABLE filler (a)');
    await lengthenLog(old, 30);
    const add = async (to: Client) => (await to.execute('INSERT INTO notes VALUES (1)')).index;
    const [before, point, after] = [await add(old), await add(old), await add(old)];
    await old.backups.flush();
    const { undo } = await db.backups.restore({ cluster: await idOf(old), index: point });
    await lengthenLog(db, after);
    const own = await add(db);
    await add(db);
    for (const index of [before, point, after]) {
      expect(await guarded(db, index)).toBe('INDEX_GONE');
      expect(await codeOf(db.changes({ after: index }).next())).toBe('INDEX_GONE');
      expect(await codeOf(db.listen('news', { after: index }).next())).toBe('INDEX_GONE');
      expect(await codeOf(db.backups.restore({ index }))).toBe('INDEX_GONE');
    }
    const changes = db.changes({ after: own });
    expect((await changes.next()).value).toMatchObject({ index: own + 1 });
    await changes.return!();
    expect(await optimistic(db)).toBe(2);
    await db.backups.restore(undo!);
    expect(await db.query('SELECT * FROM notes')).toEqual([]);
  },
);
