/** `quorlite databases move` between two nodes: what moves along, and what each side answers afterwards. */

import { cpSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { FEATURES } from '../../../src/features/apply.ts';
import { MODULES } from '../../../src/state-machine/modules/states.ts';
import { MOVED } from '../../../src/state-machine/steps/move/records.ts';
import { moveDatabase } from '../../../src/tools/cli/move/move.ts';
import { Site } from '../../../src/tools/cli/move/site.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { BEGIN, READ_PAGES } from '../../../src/wire/modules/moves.ts';
import { shortKey } from '../../../src/wire/short-key.ts';
import { scratch } from '../../support/exports.ts';
import { nextEvents } from '../../support/feed-reader.ts';
import { startReceiver } from '../../support/receiver.ts';
import {
  ADD,
  codeOf,
  createNotes,
  lengthenLog,
  NOTES,
  realSite,
  withTwoNodes,
} from './move-kit.ts';

const HOUR_MS = 3_600_000;

test('every module either moves, or is known to stay', () => {
  const staying = [...MODULES, ...FEATURES.privateModules]
    .map(({ section }) => section)
    .filter(
      (section) => section !== 'cache' && !MOVED.some(({ module }) => module.section === section),
    );
  const ofCluster = ['databases', 'tokens', 'volatile', 'write-locks', 'erasures', 'indexChecks'];
  expect(staying.sort()).toEqual(
    [
      ...ofCluster,
      'restore',
      'staged-commit',
      'import-allowance',
      'internal-feed',
      'timelines',
    ].sort(),
  );
});

test('rows, counters, caches, locks, limits and the read-only switch move along', async () => {
  const { from, to, shop, moved, move } = await withTwoNodes();
  await shop.execute('INSERT INTO filler VALUES (randomblob(900000)), (randomblob(900000))');
  await shop.execute(ADD, ['tea']);
  await shop.counter('visits').add(7);
  const cache = shop.cache('prices');
  for (let n = 0; n < 6; n++) await cache.set(`large ${n}`, 'x'.repeat(400_000));
  const { version } = await cache.set('tea', 3, { ttlMs: HOUR_MS });
  const { token } = await shop.lock('held', { ttlMs: HOUR_MS });
  await from.db.databases.setLimits('shop', { readMs: 900, maxBytes: 100_000_000 });
  await from.db.databases.setReadOnly('shop', true);
  await move();

  const limits = { readMs: 900, maxBytes: 100_000_000 };
  const [info] = await to.db.databases.list({ prefix: 'shop' });
  expect(info).toMatchObject({ limits, readOnly: true });
  expect(info!.move).toBeUndefined();
  await to.db.databases.setReadOnly('shop', false);
  expect(await moved.queryColumn(NOTES)).toEqual(['tea']);
  expect(await moved.queryValue('SELECT sum(length(bytes)) FROM filler')).toBe(1_840_000);
  expect(await moved.counter('visits').get()).toBe(7);
  expect(await moved.cache('prices').keys()).toHaveLength(7);
  expect(await moved.cache('prices').getEntry('tea')).toEqual({ value: 3, version });
  expect((await moved.cache('prices').set('new', 1)).version).toBeGreaterThan(version);
  expect(await codeOf(moved.lock('held', { waitMs: 0 }))).toBe('LOCK_HELD');
  await moved.txn([{ sql: ADD, params: ['fenced'] }], { lock: { key: 'held', token } });
  expect((await moved.lock('other')).token).toBe(token + 1);
});

describe.for(['longer', 'shorter'])('into a cluster with a %s log', (log) => {
  test('topics, consumer groups, the change feed and webhooks continue', async () => {
    const { from, to, shop, moved, move } = await withTwoNodes();
    const receiver = await startReceiver();
    const delivered = (): unknown[] =>
      receiver.requests.flatMap(({ events }) => events.flatMap(({ changes }) => changes));
    await lengthenLog(log === 'shorter' ? from.db : to.db, 150);
    await shop.webhooks.set('hook', { ...receiver.target, tables: ['notes'] });
    const { index: position } = await shop.execute(ADD, ['one']);
    const deliveredTo = async () => Number((await shop.webhooks.list())[0]!.after);
    await expect.poll(deliveredTo).toBeGreaterThanOrEqual(position);
    const { index: afterFirst } = await shop.notify('news', 'a');
    await shop.notify('news', 'b');
    const workers = shop.consume('news', 'workers', { after: 0 });
    await (await workers.next()).value.ack();
    await workers.return!();
    receiver.status = 410;
    await shop.execute(ADD, ['two']);
    await expect.poll(async () => (await shop.webhooks.list())[0]!.disabled).toBe(true);
    await move();

    receiver.status = 204;
    receiver.requests.length = 0;
    await moved.webhooks.update('hook');
    await moved.execute(ADD, ['three']);
    await moved.notify('news', 'c');
    const rows = (...texts: string[]) => texts.map((text) => ({ after: { text } }));
    await expect.poll(delivered).toMatchObject(rows('two', 'three'));
    expect(receiver.requests.filter(({ gap }) => gap)).toEqual([]);
    async function changesAfter(after: string | number, count: number): Promise<unknown[]> {
      const feed = moved.changes({ tables: ['notes'], after });
      const events = await nextEvents(feed, count).finally(() => feed.return!());
      return events.flatMap(({ changes }) => changes).filter(({ op }) => op === 'insert');
    }
    async function valuesOf(events: AsyncIterable<{ value: unknown }>): Promise<unknown[]> {
      const values: unknown[] = [];
      for await (const { value } of events) if (values.push(value) && value === 'c') break;
      return values;
    }
    expect(await changesAfter(0, 4)).toMatchObject(rows('one', 'two', 'three'));
    expect(await valuesOf(moved.listen('news', { after: 0 }))).toEqual(['a', 'b', 'c']);
    expect(await valuesOf(moved.consume('news', 'workers'))).toEqual(['b', 'c']);
    expect(await changesAfter(String(position), 2)).toMatchObject(rows('two', 'three'));
    expect(await valuesOf(moved.listen('news', { after: String(afterFirst) }))).toEqual(['b', 'c']);
  });
});

test('the source names the new URL through every interface, also to open requests', async () => {
  const { from, to, shop, move } = await withTwoNodes();
  const { token } = await from.db.tokens.create('app', { rights: ['write'], databases: ['shop'] });
  const remote = from.connectTo('/databases/shop', token);
  const transaction = await remote.begin();
  await transaction.execute(ADD, ['uncommitted']);
  const live = remote.live(NOTES)[Symbol.asyncIterator]();
  await live.next();
  const observer = await startNode({
    observe: [`${from.url}/databases/shop`],
    token: from.secret,
    storage: 'memory',
    log: 'silent',
  });
  onTestFinished(() => observer.shutdown());
  await observer.client.ready();
  const failure = (call: Promise<unknown>) => call.catch((error: QuorliteError) => error);
  const open = [live.next(), remote.listen('news').next(), remote.changes().next()].map(failure);
  await move();

  const url = `${to.url}/databases/shop`;
  await expect.poll(() => observer.observing!.state().waiting).toContain(url);
  expect(await observer.client.query(NOTES, [], { consistency: 'stale' })).toEqual([]);
  const errors = await Promise.all([
    ...open,
    failure(transaction.commit()),
    failure(observer.client.ready({ timeoutMs: 100 })),
    ...(['session', { maxLagMs: 60_000 }] as const).map((consistency) =>
      failure(observer.client.query(NOTES, [], { consistency })),
    ),
    ...[shop, remote, observer.client].flatMap((db) =>
      [db.execute(ADD, ['late']), db.query(NOTES), db.cache('c', { volatile: true }).get('k')].map(
        failure,
      ),
    ),
    ...[shop, remote].flatMap((db) =>
      [
        db.query(NOTES, [], { consistency: 'stale' }),
        db.counter('visits').get(),
        db.lock('key'),
        db.export()[Symbol.asyncIterator]().next(),
      ].map(failure),
    ),
  ]);
  const moved = { code: 'MOVED', message: expect.stringContaining(url) };
  expect(errors).toMatchObject(errors.map(() => moved));
  const pipeline = { requests: [{ type: 'execute', stmt: { sql: NOTES } }] };
  for (const [path, body] of [
    ['/v1/query', { sql: NOTES }],
    ['/v1/execute', { sql: 'DELETE FROM notes' }],
    ['/v2/pipeline', pipeline],
    ['/db/query', [NOTES]],
  ] as const) {
    const response = await from.http(`/databases/shop${path}`, body);
    expect(response, path).toEqual({ status: 410, text: expect.stringContaining(url) });
  }
  expect((await from.cli('sql', '--database', 'shop', '-c', NOTES)).stderr).toContain(url);
  expect((await from.cli('databases', 'list')).stdout).toContain(`moved to ${url}`);
  expect(await remote.databases.list()).toMatchObject([{ move: { state: 'moved', url } }]);
  expect(await to.db.database('shop').queryColumn(NOTES)).toEqual([]);
  expect(JSON.stringify([from.logged, to.logged])).not.toContain(to.secret);

  await from.db.databases.fork('shop', 'old-shop');
  expect(await from.db.database('old-shop').queryValue('SELECT count(*) FROM filler')).toBe(1);
  await from.db.databases.delete('shop');
  expect(await codeOf(shop.query(NOTES))).toBe('NOT_FOUND');
});

test('a retry with an idempotency key is never applied twice, also after a second move', async () => {
  const { from, to, moved, move } = await withTwoNodes();
  const send = (site: typeof from, key: string, token: string = site.secret) =>
    site.http(
      '/databases/shop/v1/execute',
      { sql: ADD, params: [key] },
      { headers: { 'idempotency-key': key, authorization: `Bearer ${token}` } },
    );
  await send(from, 'applied');
  await from.db.databases.setReadOnly('shop', true);
  expect((await send(from, 'refused')).text).toContain('READ_ONLY');
  await from.db.databases.setReadOnly('shop', false);
  await move();
  const { token } = await to.db.tokens.create('app', { rights: ['write'], databases: ['shop'] });
  expect((await send(to, 'applied', token)).text).toContain('RESULT_NOT_KEPT');
  expect((await send(to, 'refused', token)).status).toBe(200);
  expect(await moved.queryColumn(NOTES)).toEqual(['applied', 'refused']);

  const back = () =>
    moveDatabase({
      name: 'shop',
      source: to.db,
      target: from.db,
      url: from.url,
      timeoutMs: 20_000,
    });
  expect(await codeOf(back())).toBe('CONFLICT');
  await from.db.databases.delete('shop');
  await back();
  for (const key of ['applied', 'refused'])
    expect((await send(from, key)).text).toContain('RESULT_NOT_KEPT');
});

test('a device uploads its pending writes to the new URL exactly once', async () => {
  const { from, to, shop, moved, move } = await withTwoNodes();
  const [dataDir, copyDir] = [scratch()(), scratch()()];
  async function deviceAt(site: typeof from, directory: string) {
    const observe = [`${site.url}/databases/shop`];
    const token = site.secret;
    const device = await startNode({
      observe,
      token,
      dataDir: directory,
      offline: true,
      sync: 'os',
      log: 'silent',
    });
    onTestFinished(() => device.shutdown());
    await device.client.ready();
    return device;
  }
  const first = await deviceAt(from, dataDir);
  await (await first.client.execute(ADD, ['confirmed'])).confirmed;
  await from.db.databases.setReadOnly('shop', true);
  await first.client.execute(ADD, ['response lost']);
  await expect.poll(() => first.sync.status().lastError?.code).toBe('READ_ONLY');
  expect(first.sync.status()).toMatchObject({ pending: 1, rejected: 0, held: null });
  await first.shutdown();
  // A copy of the device uploads the write, so this one never gets the response.
  cpSync(dataDir, copyDir, { recursive: true });
  await from.db.databases.setReadOnly('shop', false);
  const copy = await deviceAt(from, copyDir);
  await expect.poll(() => shop.queryColumn(NOTES)).toHaveLength(2);
  await copy.shutdown();
  await move();

  const stranded = await deviceAt(from, dataDir);
  await stranded.client.execute(ADD, ['pending']);
  await expect.poll(() => stranded.sync.status().lastError?.code).toBe('MOVED');
  expect(stranded.sync.status()).toMatchObject({ pending: 2, rejected: 0 });
  await stranded.shutdown();
  const device = await deviceAt(to, dataDir);
  await expect
    .poll(() => device.sync.status())
    .toMatchObject({ pending: 0, rejected: 0, held: null });
  const notes = ['confirmed', 'response lost', 'pending'];
  expect(await moved.queryColumn(NOTES)).toEqual(notes);
  await expect.poll(() => device.client.queryColumn(NOTES)).toEqual(notes);
});

test('a move that cannot work changes nothing, and shows no credential', async () => {
  const { from, to, shop, command } = await withTwoNodes();
  const target = ['--to', to.url, '--to-token', to.secret];
  async function expectRefusal(flags: string[], text: string): Promise<void> {
    const { code, stdout, stderr } = await command(...flags);
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining(text)]);
    expect(stdout + stderr).not.toMatch(/hunter2|the secret of/);
  }
  await expectRefusal([], '--to is missing');
  await expectRefusal(['--to', to.url], 'target cluster');
  await expectRefusal(['--to', to.url.replace('//', '//admin:hunter2@')], 'password');
  await expectRefusal(['--to', `${to.url}?token=hunter2`], 'query');
  await expectRefusal(['--to', `${to.url}/databases/other`], 'keeps the name');
  await expectRefusal(['--to', from.url, '--to-token', from.secret], 'same cluster');
  await to.db.settings.set({ changeMs: 0, counters: 1 });
  for (const name of ['one', 'two']) await shop.counter(name).add(1);
  await expectRefusal(target, 'quorlite settings counters=1000000 changeMs=3600000');
  await createNotes(to.db, 'shop');
  await expectRefusal(target, 'already has a database');
  expect((await from.cli('databases', 'move', 'main', ...target)).stderr).toContain('fork it');
  expect((await from.db.databases.list()).map(({ move }) => move)).toEqual([undefined, undefined]);
  expect((await command('--abort')).stdout).toContain('stays on the source');
});

test('doctor reports a move that has stopped in its pause or cutover', async () => {
  const { from, to } = await withTwoNodes();
  const reports: string[] = [];
  async function onStep(step: string): Promise<void> {
    if (!['pause', 'commit', 'activate'].includes(step)) return;
    const { stdout } = await from.cli('doctor');
    reports.push(/\S.* unfinished move: shop/.exec(stdout)?.[0] ?? '');
  }
  const sites = { source: from.db, target: to.db, url: to.url };
  await moveDatabase({ name: 'shop', ...sites, timeoutMs: 20_000, onStep });
  expect(reports).toEqual([
    '',
    expect.stringContaining('read-only'),
    expect.stringContaining('no cluster'),
  ]);
  expect((await from.cli('doctor')).stdout).not.toContain('unfinished move');
});

test.for(['main', 'shop'])('compact runs VACUUM in %s while it is read-only', async (name) => {
  const { db, url, secret, cli, logged } = await realSite('the secret of the source');
  if (name !== 'main') await db.databases.create(name);
  const own = db.database(name);
  await own.execute('CREATE VIRTUAL TABLE words USING fts5(text)');
  // These pages make VACUUM a long write.
  await own.execute('CREATE TABLE gone AS SELECT zeroblob(9000000)');
  await own.execute('DROP TABLE gone');
  await db.databases.setReadOnly(name, true);
  const observe = [`${url}/databases/${name}`];
  const observer = await startNode({ observe, token: secret, storage: 'memory', log: 'silent' });
  onTestFinished(() => observer.shutdown());
  await observer.client.ready();
  const { code, stdout, stderr } = await cli('compact', '--json', '--database', name);
  expect(code, stdout + stderr).toBe(0);
  expect(JSON.parse(stdout).retained).not.toContainEqual(
    expect.objectContaining({ kind: 'table' }),
  );
  expect(logged).toContainEqual([
    'long write finished',
    expect.objectContaining({ sql: 'VACUUM', result: 'applied' }),
  ]);
  const { rows, index: minIndex } = await own.queryRaw('PRAGMA freelist_count');
  expect(rows).toEqual([[0]]);
  const free = observer.client.queryValue('PRAGMA freelist_count', [], {
    consistency: 'session',
    minIndex,
  });
  expect([await free, observer.observing!.state().counters.repairs]).toEqual([0, 0]);
  expect(await codeOf(own.execute('VACUUM'))).toBe('READ_ONLY');
});

test('compact changes no page during the pause of a move', async () => {
  const { from, to, shop } = await withTwoNodes();
  await shop.execute('DELETE FROM filler');
  await from.db.databases.setReadOnly('shop', true);
  let output = '';
  async function onStep(step: string): Promise<void> {
    if (step !== 'commit') return;
    const { stdout, stderr } = await from.cli('compact', '--database', 'shop');
    output = stdout + stderr;
    expect(await shop.queryValue('PRAGMA freelist_count')).toBeGreaterThan(0);
  }
  const sites = { source: from.db, target: to.db, url: to.url };
  await moveDatabase({ name: 'shop', ...sites, timeoutMs: 20_000, onStep });
  expect(output).toContain('read-only while it is moved');
});

test('only an administrator can read or send the steps of a move', async () => {
  const { db, connectTo } = await realSite('the secret of the source');
  await createNotes(db, 'shop');
  const grant = { rights: ['write', 'observe', 'pages'], databases: ['main', 'shop'] } as const;
  const { token } = await db.tokens.create('app', grant);
  const site = new Site('source', connectTo('', token), 'shop', { timeoutMs: 10_000 });
  const calls = [
    site.describe(),
    site.read(READ_PAGES, Uint8Array.of(1, 0, 0, 0)),
    site.step(BEGIN, 1, 'c', 'http://h/'),
  ];
  expect(await Promise.all(calls.map(codeOf))).toEqual(calls.map(() => 'FORBIDDEN'));
});

test('a key that has moved along is still recognized after its database is deleted and created again', async () => {
  const { from, to, move } = await withTwoNodes();
  const send = (site: typeof from) =>
    site.http(
      '/databases/shop/v1/execute',
      { sql: 'CREATE TABLE once (a)' },
      { headers: { 'idempotency-key': 'k', authorization: `Bearer ${site.secret}` } },
    );
  expect((await send(from)).status).toBe(200);
  await move();
  const { text } = await from.http(
    '/v1/compact',
    { vacuum: false },
    { headers: { authorization: `Bearer ${from.secret}` } },
  );
  expect(JSON.parse(text).retained).toContainEqual({
    kind: 'moved',
    message: expect.stringContaining('shop'),
  });
  await to.db.databases.delete('shop');
  await to.db.databases.create('shop');
  expect((await send(to)).text).toContain('RESULT_NOT_KEPT');
});

test.each([
  { trace: 'its hashes', lives: 1, newKey: 200 },
  { trace: 'no hashes', lives: 11, newKey: 'RESULT_NOT_KEPT' },
])('the trace of a deleted namesake with $trace moves along, and on', async ({ lives, newKey }) => {
  const { from, to, move } = await withTwoNodes();
  const third = await realSite('the secret of the third');
  async function send(site: typeof from, key: string): Promise<number | string> {
    const init = { headers: { 'idempotency-key': key } };
    const sql = 'DELETE FROM notes';
    const { status, text } = await site.http('/databases/shop/v1/execute', { sql }, init);
    return text.includes('RESULT_NOT_KEPT') ? 'RESULT_NOT_KEPT' : status;
  }
  async function recreate({ db }: typeof from): Promise<void> {
    await db.databases.delete('shop');
    await createNotes(db, 'shop');
  }
  await from.db.settings.set({ keys: 16 });
  for (let life = 0; life < lives; life++) {
    const keys = Array.from({ length: 16 }, (_, n) => `${life} ${n}`);
    expect(await Promise.all(keys.map((key) => send(from, key)))).toEqual(keys.map(() => 200));
    await recreate(from);
  }
  const expected = ['RESULT_NOT_KEPT', newKey];
  await move();
  expect([await send(to, '0 0'), await send(to, 'second')]).toEqual(expected);
  const sites = { source: to.db, target: third.db, url: third.url };
  await moveDatabase({ name: 'shop', ...sites, timeoutMs: 20_000 });
  expect([await send(third, '0 0'), await send(third, 'third')]).toEqual(expected);
  await recreate(third);
  expect([await send(third, '0 0'), await send(third, 'fourth')]).toEqual(expected);
});

test('a repeated move fails once the target has lost the database', async () => {
  const { to, shop, command, move } = await withTwoNodes();
  await move();
  await move();
  const again = () => command('--to', to.url, '--to-token', to.secret);
  const failure = { code: 1, stderr: expect.stringContaining('the source has the only copy') };
  await to.db.databases.delete('shop');
  expect(await again()).toMatchObject(failure);
  await to.db.databases.create('shop');
  expect(await again()).toMatchObject(failure);
  await command('--abort', '--force');
  expect(await shop.queryValue('SELECT count(*) FROM filler')).toBe(1);
});

test('short keys and their horizon move along', async () => {
  const { from, to, moved, move } = await withTwoNodes();
  const date = Date.now();
  async function send(site: typeof from, n: number): Promise<string> {
    const init = { headers: { 'idempotency-key': shortKey(date + n, 'x'.repeat(200)) } };
    const { text } = await site.http('/databases/shop/v1/execute', { sql: ADD, params: [n] }, init);
    return JSON.parse(text).code ?? 'ok';
  }
  await from.db.settings.set({ shortKeyBytes: 16 * 1024 });
  let applied = 0;
  while (applied < 100 && (await send(from, applied)) === 'ok') applied++;

  await move();
  expect(await send(to, 0)).toBe('RESULT_NOT_KEPT');
  expect(await send(to, applied)).toBe('KEY_REFUSED');
  expect(await send(to, applied + 1)).toBe('ok');
  expect(await moved.queryColumn(NOTES)).toHaveLength(applied + 1);
});
