/** The ids of topic events and of the change feed, and log indexes as positions, after a database has moved. */

import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startNode } from '../../../src/exports/index.ts';
import {
  afterMove,
  positionAt,
  resolvePosition,
  seriesValues,
  UNMOVED,
} from '../../../src/state-machine/history/numbering.ts';
import { moveDatabase } from '../../../src/tools/cli/move/move.ts';
import { logIndexOf, SERIES_STEP } from '../../../src/wire/modules/positions.ts';
import { nextEvents, sentEvents } from '../../support/feed-reader.ts';
import { startReceiver } from '../../support/receiver.ts';
import { Site } from '../../support/restores.ts';
import {
  ADD,
  codeOf,
  createNotes,
  lengthenLog,
  NEW_URL,
  NOTES,
  realSite,
  virtualSite,
  withTwoNodes,
} from './move-kit.ts';

type After = string | number;

/** Inserts a note and publishes it in one entry. Resolves to its log index. */
async function write(db: Client, text: string): Promise<number> {
  const [inserted] = await db.txn([
    { sql: ADD, params: [text] },
    { topic: 'news', notify: text },
  ]);
  return inserted!.index;
}

/** The events of the topic after a position, up to the one with the value `last`. */
async function news(db: Client, after: After, last: string) {
  const events = [];
  for await (const event of db.listen<string>('news', { after }))
    if (events.push(event) && event.value === last) break;
  return events;
}

/** Like `news`, for the change feed. */
async function notes(db: Client, after: After, last: string) {
  const events = [];
  for await (const { id, index, changes } of db.changes({ tables: ['notes'], after })) {
    const [change] = changes;
    if (change?.op !== 'insert') continue;
    events.push({ id, index, value: change.after['text'] });
    if (change.after['text'] === last) break;
  }
  return events;
}

const valuesOf = (events: { value: unknown }[]): unknown[] => events.map(({ value }) => value);

test('ids stay valid through several moves, however far the logs grow', async () => {
  const sites = [1, 2, 3, 4].map((seed) => virtualSite(seed, 1).db);
  // Two moves go to a shorter log, and the last one to a longer log.
  for (const [at, entries] of [60, 20, 0, 200].entries()) {
    await sites[at]!.settings.set({ changeMs: 3_600_000 });
    await lengthenLog(sites[at]!, entries);
  }
  await createNotes(sites[0]!, 'shop');
  let known: Awaited<ReturnType<typeof notes>>[] = [[], []];
  for (const [at, site] of sites.entries()) {
    const source = sites[at - 1];
    if (source)
      await moveDatabase({ name: 'shop', source, target: site, url: NEW_URL, timeoutMs: 30_000 });
    const shop = site.database('shop');
    await write(shop, `first ${at}`);
    // The log passes the ids of all earlier clusters.
    if (source) await lengthenLog(site, 90);
    const index = await write(shop, `second ${at}`);
    const last = `third ${at}`;
    const lastIndex = await write(shop, last);
    const now = [await news(shop, 0, last), await notes(shop, 0, last)];
    for (const [kind, read] of [news, notes].entries()) {
      const all = now[kind]!;
      const ids = all.map(({ id }) => id);
      expect(ids).toHaveLength(3 * (at + 1));
      expect(ids.slice(0, -3)).toEqual(known[kind]!.map(({ id }) => id));
      expect(ids).toEqual(ids.toSorted((a, b) => Number(a) - Number(b)));
      expect(all.at(-1)!.index).toBe(lastIndex);
      expect(valuesOf(await read(shop, `index:${index}`, last))).toEqual([last]);
      for (const [place, { id, index: minIndex }] of all.slice(0, -1).entries()) {
        const following = valuesOf(all.slice(place + 1));
        expect(valuesOf(await read(shop, `id:${id}`, last))).toEqual(following);
        const plain = await read(shop, id, last).then(valuesOf, ({ code }) => code);
        // Only the topic ids of the first cluster look like log indexes.
        expect(plain).toEqual(at > 0 && kind === 0 && place < 3 ? 'INDEX_GONE' : following);
        await shop.query(NOTES, [], { consistency: 'session', minIndex });
      }
    }
    if (!source) expect(now[0]!.at(-1)!.id).toBe(String(lastIndex));
    expect(await shop.topics()).toMatchObject([{ oldest: now[0]![0]!.index, newest: lastIndex }]);
    known = now;
  }
});

test('a log index of an earlier cluster resumes exactly, or fails', async () => {
  const sites = [1, 2, 3].map((seed) => virtualSite(seed, 1).db);
  const moveTo = (at: number) =>
    moveDatabase({
      name: 'shop',
      source: sites[at - 1]!,
      target: sites[at]!,
      url: NEW_URL,
      timeoutMs: 30_000,
    });
  for (const site of sites) await site.settings.set({ changeMs: 3_600_000 });
  await lengthenLog(sites[0]!, 40);
  const a = await write(await createNotes(sites[0]!, 'shop'), 'a');
  await moveTo(1);
  await lengthenLog(sites[1]!, 80);
  const b = await write(sites[1]!.database('shop'), 'b');
  await moveTo(2);
  const shop = sites[2]!.database('shop');
  await write(shop, 'c');
  for (const read of [news, notes]) {
    expect(valuesOf(await read(shop, b, 'c'))).toEqual(['c']);
    expect(await codeOf(read(shop, a, 'c'))).toBe('INDEX_GONE');
  }
  await lengthenLog(sites[2]!, 120);
  const d = await write(shop, 'd');
  await write(shop, 'e');
  for (const read of [news, notes]) {
    expect(await codeOf(read(shop, b, 'e'))).toBe('INDEX_GONE');
    expect(valuesOf(await read(shop, d, 'e'))).toEqual(['e']);
  }
});

test.each([0, 60])(
  'a forced abort refuses the ids of a target with %i more entries',
  async (more) => {
    const { from, to, shop, moved, command, move } = await withTwoNodes();
    await lengthenLog(from.db, 30);
    await lengthenLog(to.db, more);
    await write(shop, 'a');
    await move();
    await write(moved, 'lost');
    const known = [await news(moved, 0, 'lost'), await notes(moved, 0, 'lost')];
    expect((await command('--abort', '--force')).code).toBe(0);
    await write(shop, 'b');
    await lengthenLog(from.db, 70);
    const index = await write(shop, 'c');
    await write(shop, 'd');
    for (const [kind, read] of [news, notes].entries()) {
      const [kept, lost] = known[kind]!;
      for (const after of [lost!.id, `id:${lost!.id}`])
        expect(await codeOf(read(shop, after, 'd'))).toBe('INDEX_GONE');
      expect(valuesOf(await read(shop, `id:${kept!.id}`, 'd'))).toEqual(['b', 'c', 'd']);
      const after = await read(shop, `index:${index}`, 'd');
      expect(after).toMatchObject([{ value: 'd', index: index + 1 }]);
      expect(valuesOf(await read(shop, (await read(shop, 0, 'c')).at(-1)!.id, 'd'))).toEqual(['d']);
    }
  },
);

test('ids increase from the high log indexes of a cluster that was restored', () => {
  const source = { index: 1.8e14, numbering: UNMOVED };
  for (const index of [5, 1.7e14, 1.9e14]) {
    const target = { index, numbering: afterMove(source, index) };
    const position = positionAt(target);
    expect(position).toBeGreaterThan(source.index);
    expect(logIndexOf(position, seriesValues(target.numbering))).toBe(index);
    expect(resolvePosition(String(index), 'index', target)).toBe(String(position));
  }
});

test('a read that may lag does not take a new log index for an old id', async () => {
  const [from, to] = [virtualSite(1, 1), virtualSite(2, 1)];
  await lengthenLog(from.db, 60);
  await write(await createNotes(from.db, 'shop'), 'old');
  const sites = { source: from.db, target: to.db };
  await moveDatabase({ name: 'shop', ...sites, url: NEW_URL, timeoutMs: 30_000 });
  await to.expectAgreement();
  const { stateMachine } = to.cluster.members[0]!.service.inside!.replica;
  const shop = stateMachine.databases.get(stateMachine.databases.recordOf('shop')!.id)!;
  const read = (mayLag: boolean) =>
    shop.readModule('topics.events', ['news', String(stateMachine.applied.index + 1)], mayLag);
  expect(() => read(true)).toThrow('cannot place this position');
  expect(read(false).rows).toMatchObject([{ 1: '"old"' }]);
});

test('a restore keeps the ids of a moved database, and ends its change feed', async () => {
  const { db: source } = await realSite('the secret of the source');
  const { client: target } = await new Site().begin({});
  await target.settings.set({ changeMs: 3_600_000 });
  await lengthenLog(source, 40);
  await write(await createNotes(source, 'shop'), 'a');
  await moveDatabase({ name: 'shop', source, target, url: NEW_URL, timeoutMs: 30_000 });
  const shop = target.database('shop');
  await write(shop, 'b');
  const before = await news(shop, 0, 'b');
  const { index } = await target.backups.flush();
  await write(shop, 'undone');
  const [, , undone] = await notes(shop, 0, 'undone');
  await shop.backups.restore({ index, cluster: (await target.status()).clusterId });
  await write(shop, 'c');
  expect(await news(shop, 0, 'b')).toEqual(before);
  expect(valuesOf(await news(shop, before[1]!.id, 'c'))).toEqual(['c']);
  expect(await codeOf(notes(shop, undone!.id, 'c'))).toBe('INDEX_GONE');
});

test('a restore from a longer log refuses the ids that it has replaced', async () => {
  const site = new Site();
  const { client: old, service } = await site.begin();
  const { client: db } = await site.startBeside('new');
  for (const one of [old, db]) {
    await one.settings.set({ changeMs: 3_600_000 });
    await one.batch('CREATE TABLE notes (text)');
  }
  await lengthenLog(old, 40);
  for (const text of ['a', 'b']) await write(old, text);
  const stored = [(await news(old, 0, 'a'))[0]!.id, (await notes(old, 0, 'a'))[0]!.id];
  await old.backups.flush();
  let previous = stored[0]!;
  for (let round = 0; round < 2; round++) {
    await db.backups.restore({ cluster: service.status().clusterId! });
    const index = await write(db, 'c');
    await lengthenLog(db, 50);
    await write(db, 'd');
    for (const after of [stored[0]!, `id:${stored[0]}`, previous])
      expect(await codeOf(news(db, after, 'd'))).toBe('INDEX_GONE');
    expect(await codeOf(notes(db, stored[1]!, 'd'))).toBe('INDEX_GONE');
    expect(valuesOf(await notes(db, `index:${index}`, 'd'))).toEqual(['d']);
    const all = await news(db, 0, 'd');
    expect(valuesOf(all)).toEqual(['a', 'b', 'c', 'd']);
    expect(all[2]!.index).toBe(index);
    expect(valuesOf(await news(db, all[0]!.id, 'd'))).toEqual(['b', 'c', 'd']);
    previous = all[2]!.id;
  }
  // Repeated restores do not use up the steps.
  expect(Number(previous)).toBeLessThan(2 * SERIES_STEP);
});

test('every interface resumes at an id of the source, or refuses it', async () => {
  const { from, to, shop, moved, move } = await withTwoNodes();
  await lengthenLog(from.db, 60);
  for (const text of ['a', 'b']) await write(shop, text);
  const { id } = (await news(shop, 0, 'a'))[0]!;
  const { id: changeId } = (await notes(shop, 0, 'a'))[0]!;
  await move();
  const index = await write(moved, 'c');
  await write(moved, 'd');
  expect(index).toBeLessThan(Number(id));
  expect(valuesOf(await news(moved, id, 'd'))).toEqual(['b', 'c', 'd']);
  expect(valuesOf(await news(moved, Number(id), 'd'))).toEqual(['b', 'c', 'd']);
  // The index of a moved event would skip the other moved events.
  const [first] = await news(moved, 0, 'a');
  for (const after of [first!.index, String(first!.index)])
    expect(await codeOf(news(moved, after, 'd'))).toBe('INDEX_GONE');
  await lengthenLog(to.db, 80);

  const observe = [`${to.url}/databases/shop`];
  const observer = await startNode({ observe, token: to.secret, storage: 'memory', log: 'silent' });
  onTestFinished(() => observer.shutdown());
  const grant = { rights: ['write'], databases: ['shop'], limits: { rows: 1 } } as const;
  const scope = { tables: ['notes'], topics: ['news'] };
  const { token } = await to.db.tokens.create('app', { ...grant, ...scope });
  for (const db of [to.connectTo('/databases/shop', token), observer.client]) {
    expect(valuesOf(await news(db, `id:${id}`, 'd'))).toEqual(['b', 'c', 'd']);
    expect(valuesOf(await notes(db, changeId, 'd'))).toEqual(['b', 'c', 'd']);
    for (const read of [news, notes]) {
      expect(await read(db, `index:${index}`, 'd')).toMatchObject([
        { value: 'd', index: index + 1 },
      ]);
      // Both logs have these indexes.
      for (const after of [id, Number(id), index])
        expect(await codeOf(read(db, after, 'd'))).toBe('INDEX_GONE');
    }
  }
  const [progress] = await nextEvents(moved.changes({ tables: ['none'], progress: true }), 1);
  await moved.query(NOTES, [], { consistency: 'session', minIndex: progress!.index });

  async function streamed(path: string, headers: object = {}): Promise<string | undefined> {
    const response = await fetch(`${to.url}/databases/shop/v1/${path}`, {
      headers: { authorization: `Bearer ${to.secret}`, ...headers },
    });
    if (!response.ok) return response.text();
    for await (const { data } of sentEvents(response)) return data;
    return undefined;
  }
  for (const path of ['topics/news/events', 'changes']) {
    expect(await streamed(path, { 'last-event-id': id })).toContain('"b"');
    expect(await streamed(`${path}?after=id:${id}`)).toContain('"b"');
    expect(await streamed(`${path}?after=index:${index}`)).toContain('"d"');
    expect(await streamed(`${path}?after=${id}`)).toContain(`pass id:${id} if`);
  }
  const listen = `.listen news after=id:${id} count=1`;
  expect((await to.cli('sql', '--database', 'shop', '-c', listen)).stdout).toContain('"b"');

  const take = (after: string) =>
    to.http('/databases/shop/v1/topics/news/groups/http/take', { after });
  expect((await take(id)).text).toContain('INDEX_GONE');
  expect((await take(`id:${id}`)).text).toContain('"b"');
  const group = moved.consume('news', 'workers', { after: `index:${index}` });
  expect((await group.next()).value).toMatchObject({ value: 'd', index: index + 1 });
  await group.return!();

  const receiver = await startReceiver();
  const delivered = (): unknown[] =>
    receiver.requests.flatMap(({ events }) => events.flatMap(({ changes }) => changes));
  const rows = (texts: string) => [...texts].map((text) => ({ after: { text } }));
  const set = (after?: After) => moved.webhooks.set('hook', { ...receiver.target, after });
  expect(await codeOf(set(id))).toBe('INDEX_GONE');
  await set();
  await write(moved, 'e');
  await expect.poll(delivered).toMatchObject(rows('e'));
  await set(`id:${id}`);
  await expect.poll(delivered).toMatchObject(rows('ebcde'));
  await moved.webhooks.update('hook', { after: `index:${index}` });
  await expect.poll(delivered).toMatchObject(rows('ebcdede'));
});
