/** `quorlite restore` into a data folder, and `restoreIfEmpty`. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { getObject, putObject } from '../../../src/backup/format/object.ts';
import { createServerCodec, openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { ensureBuilt } from '../../support/build.ts';
import { COMMAND, runHere } from '../../support/cli.ts';
import { insert, numbers, Site } from '../../support/restores.ts';
import { canMount, mountSmallDisk } from '../../support/small-disk.ts';

test.each(['sqlite', 'sqljs'] as const)(
  'a restore to any index or time has the original hash: %s',
  async (engine) => {
    const site = new Site();
    const { client: db, service } = await site.begin({}, { engine });
    const moments = [];
    for (let n = 0; n < 3; n++) {
      await db.execute('INSERT INTO t (n) VALUES (?)', [n]);
      moments.push({ ...service.databaseHash(), at: new Date().toISOString() });
      await setTimeout(2);
    }
    await db.backups.create();
    for (const { index, hash, at } of moments) {
      const expected = { index, hash, verifiedIndex: index };
      expect(await site.restored('no', '--engine', engine, '--at', at, '--dry-run')).toMatchObject(
        expected,
      );
      expect(await site.restored(`i${index}`, '--engine', engine, '--index', index)).toMatchObject(
        expected,
      );
    }
    const { client: copy } = await site.start(`i${moments[1]!.index}`, undefined, { engine });
    expect(await copy.query('SELECT * FROM t')).toEqual(await db.query('SELECT * FROM t LIMIT 2'));
    const { stderr } = await site.restore('no', '--dry-run', '--index', moments[1]!.index);
    expect(stderr.includes('ENGINE_MISMATCH')).toBe(engine === 'sqljs');
  },
);

test('module data is restored, and fencing tokens, versions and ids never decrease, even after a second restore', async () => {
  const site = new Site();
  let { client: db } = await site.begin();
  await db.settings.set({ changeMs: 3_600_000 });
  await db.counter('n').set(7);
  await db.cache('c').set('k', 'kept');
  await db.notify('news', 'kept');
  const held = await db.lock('held', { ttlMs: 600_000 });
  const index = await insert(db, 1);
  const handOut = async (): Promise<number[]> => [
    (await db.cache('c').set('k', 'lost')).version,
    (await db.notify('news', 'lost')).index,
    (await db.cache('v', { volatile: true }).set('k', 'lost')).version,
    (await db.lock('l')).token,
  ];
  let lost = await handOut();
  for (const name of ['first', 'second']) {
    await site.restored(name, '--index', index);
    db = (await site.start(name)).client;
    expect(await db.counter('n').get()).toBe(7);
    const entry = await db.cache('c').getEntry('k');
    expect([entry!.value, entry!.version > lost[0]!]).toEqual(['kept', true]);
    expect((await db.listen('news', { after: 0 }).next()).value.value).toBe('kept');
    await expect(db.lock('held', { waitMs: 0 })).rejects.toMatchObject({ code: 'LOCK_HELD' });
    await expect(db.txn([{ sql: 'DELETE FROM t' }], { lock: held })).rejects.toMatchObject({
      code: 'LOCK_LOST',
    });
    await expect(db.changes({ after: lost[1] }).next()).rejects.toMatchObject({
      code: 'INDEX_GONE',
    });
    const given = await handOut();
    expect(given.map((number, i) => number > lost[i]!)).toEqual([true, true, true, true]);
    expect((await db.listen('news', { after: lost[1] }).next()).value.index).toBe(given[1]);
    const deleted = await db.execute('DELETE FROM t');
    expect((await db.changes({ after: given[1] }).next()).value.index).toBe(deleted.index);
    lost = given;
  }
});

test('a non-empty directory is rejected or moved aside, and restores do not run concurrently', async () => {
  const site = new Site();
  const node = await site.begin();
  const index = await insert(node.client, 1);
  await insert(node.client, 2);
  expect((await site.restore('old', '--move-aside')).stderr).toContain('in use');
  await node.shutdown();
  const files = readdirSync(site.path('old'));
  expect((await site.restore('old')).stderr).toMatch(/is not empty[\s\S]*--move-aside/);
  expect((await site.restore('old', '--if-empty')).stdout).toContain('not restored');
  expect((await site.restore('old', '--move-aside', '--index', 999)).stderr).toContain(
    'the nearest is',
  );
  expect(readdirSync(site.path('old'))).toEqual(files);

  const { movedTo } = await site.restored('old', '--move-aside', '--index', index);
  expect(await numbers((await site.start('old')).client)).toEqual([1]);
  renameSync(movedTo!, site.path('aside'));
  expect(await numbers((await site.start('aside')).client)).toEqual([1, 2]);
  const both = await Promise.all([site.restore('new'), site.restore('new')]);
  expect(both.map(({ code }) => code).sort()).toEqual([0, 2]);
});

test('a restore keeps or omits webhooks only on request', async () => {
  const site = new Site();
  const { client: db, url } = await site.begin({}, { listen: '127.0.0.1:0' });
  await db.settings.set({ changeMs: 3_600_000 });
  await db.webhooks.set('hook', { url, secret: 'sixteen characters' });
  await db.backups.create();
  expect((await site.restore('whole')).stderr).toContain('add --with-webhooks');
  await site.restored('whole', '--with-webhooks');
  await site.restored('copy', '--without-webhooks');
  expect(await (await site.start('whole')).client.webhooks.list()).toHaveLength(1);
  expect(await (await site.start('copy')).client.webhooks.list()).toEqual([]);
});

test('a restore brings back a revoked token only on request', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  await db.tokens.create('revoked', { rights: ['read'] });
  const index = await insert(db, 1);
  await db.tokens.revoke('revoked');
  await db.tokens.create('newer', { rights: ['read'] });
  await site.restored('new', '--index', index);
  await site.restored('asked', '--index', index, '--with-tokens');
  await db.backups.restore({ index });
  expect(await db.tokens.list()).toMatchObject([{ name: 'newer' }]);
  expect(await (await site.start('new')).client.tokens.list()).toEqual([]);
  expect(await (await site.start('asked')).client.tokens.list()).toMatchObject([
    { name: 'revoked' },
  ]);
});

test('the log indexes of a restored cluster work in HTTP, live queries and observers', async () => {
  const site = new Site();
  await insert((await site.begin()).client, 1);
  await site.restored('new');
  const { client: db, url } = await site.start('new', undefined, { listen: '127.0.0.1:0' });
  const observer = await site.start('observer', undefined, { observe: [url] });
  const live = observer.client.live('SELECT n FROM t');
  await live.next();
  const { index } = await db.execute('DELETE FROM t');
  const rows = (await live.next()).value;
  expect(rows).toHaveLength(0);
  // The observer may have applied a later entry with the DELETE.
  expect(rows.index).toBeGreaterThanOrEqual(index);
  expect(rows.index).toBeLessThan((await db.execute('DELETE FROM t')).index);
  const page = await (await fetch(`${url}/v1/log?from=${index}&limit=1`)).json();
  expect(page).toMatchObject({ entries: [{ index }] });
  expect((await fetch(`${url}/v1/counters/n?minIndex=${index}`)).status).toBe(200);
});

test('startup completes the file move of an interrupted restore', async () => {
  const site = new Site();
  await insert((await site.begin()).client, 1);
  await site.restored('new');
  const files = readdirSync(site.path('new')).slice(2);
  mkdirSync(site.path('new', 'restore-finished'));
  for (const name of files)
    renameSync(site.path('new', name), site.path('new', 'restore-finished', name));
  expect(await numbers((await site.start('new')).client)).toEqual([1]);
});

/** Rewrites a log segment with valid checksums and a wrong last recorded hash. */
async function misrecord(site: Site, key: string): Promise<void> {
  const [store, codec] = [openServerStore(site.backups), await createServerCodec({})];
  const { header, body } = (await getObject<object>(store, key))!;
  const bytes = await codec.open(key, body);
  bytes[bytes.length - 1]! ^= 1;
  await putObject(store, key, header, await codec.seal(bytes));
}

test.each([
  ['fails its checksum', -2, (site: Site, key: string) => site.damage(key)],
  ['has no valid first line', -1, (site: Site, key: string) => site.damage(key, 40)],
  ['is missing', -2, (site: Site, key: string) => rmSync(join(site.backups, key))],
  ['produces the hash', -2, misrecord],
])(
  'a log segment that %s is named in the error, and the point before it can be restored',
  async (problem, at, spoil) => {
    const site = new Site();
    const { client: db } = await site.begin();
    const indexes = [await insert(db, 1), await insert(db, 2), await insert(db, 3)];
    const key = site.keys('log').at(at)!;
    await spoil(site, key);
    const { code, stderr } = await site.restore('new');
    const good = indexes.at(at - 1)!;
    expect(code).toBe(1);
    expect(stderr).toContain(`${key} ${problem}`);
    expect(stderr).toContain(`--index ${good}`);
    await site.restored('new', '--index', good);
    expect(await numbers((await site.start('new')).client)).toEqual([1, 2, 3].slice(0, at));
  },
);

test('a restore falls back from a corrupt full backup to an older one, but verification fails', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  const index = await insert(db, 1);
  await db.backups.create();
  const key = site.keys('parts').at(-1)!;
  site.damage(key);
  expect(await site.restored('new')).toMatchObject({
    index,
    warnings: [expect.stringContaining(key)],
  });
  await expect(db.backups.verify()).rejects.toThrow(key);
});

test('a point between two backups is rejected, and the error names the nearest ones', async () => {
  const site = new Site();
  const { client: db } = await site.begin({ continuous: false });
  const before = await insert(db, 1);
  await db.execute('DELETE FROM t');
  const after = await insert(db, 2);
  const { stderr } = await site.restore('new', '--index', before + 1);
  expect(stderr).toMatch(new RegExp(`nearest are index ${before} .* and index ${after} `));
  expect((await site.restore('new', '--at', '2001-01-01T00:00Z')).stderr).toContain(
    'the oldest is',
  );
  expect((await site.restored('new', '--index', before)).index).toBe(before);
});

test('an encrypted backup is restored only with the right key', async () => {
  const site = new Site();
  const [right, wrong] = [site.path('right.key'), site.path('wrong.key')];
  const { publicKey, fingerprint } = JSON.parse(
    (await runHere(['backup', 'keygen', right, '--json'])).stdout,
  );
  await runHere(['backup', 'keygen', wrong]);
  await expect(site.start('old', { publicKey, verifyEvery: '1h' })).rejects.toThrow(
    'needs privateKey',
  );
  const index = await insert((await site.begin({ publicKey })).client, 1);
  expect((await site.restore('new')).stderr).toContain(`${fingerprint}, no private key`);
  expect((await site.restore('new', '--key', wrong)).stderr).toContain(`${fingerprint}, not to`);
  expect((await site.restore('new', '--key', 'AGE-SECRET-KEY-1XYZ')).stderr).not.toContain('1XYZ');
  expect((await site.restored('new', '--key', right)).index).toBe(index);
});

test('restoreIfEmpty restores a cluster after repeated losses, and never picks an unrelated one', async () => {
  const site = new Site();
  let node = await site.begin({ restoreIfEmpty: true });
  const index = await insert(node.client, 0);
  for (const n of [1, 2]) {
    await node.shutdown();
    node = await site.start(`life${n}`, { restoreIfEmpty: true });
    await insert(node.client, n);
  }
  expect(await numbers(node.client)).toEqual([0, 1, 2]);
  await node.client.backups.restore({ index });
  await node.shutdown();

  await (await site.startBeside('stray')).client.backups.flush();
  await expect(site.start('new', { restoreIfEmpty: true })).rejects.toThrow('several clusters');
  await site.restored('new', '--cluster', node.service.status().clusterId);
  expect(await numbers((await site.start('new')).client)).toEqual([0]);
});

test.skipIf(!canMount())(
  'a restore fails cleanly on a disk that is too small or fills up (needs user namespaces)',
  async () => {
    ensureBuilt();
    const site = new Site();
    const { client: db } = await site.begin();
    const grow = () => db.batch('INSERT INTO t (n) VALUES (randomblob(1000000));'.repeat(3));
    await grow();
    await db.backups.create();
    await grow();
    await db.backups.flush();
    const disk = await mountSmallDisk(site.path('disk'), 2);
    onTestFinished(() => disk.close());
    const inside = (...words: string[]) =>
      spawnSync(disk.through[0]!, [...disk.through.slice(1), ...words], { encoding: 'utf8' });
    const restore = () =>
      inside(
        process.execPath,
        COMMAND,
        'restore',
        '--from',
        site.backups,
        '--data-dir',
        site.path('disk'),
      );
    expect(restore()).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/needs [\d.]+ MiB/),
    });
    disk.resize(5);
    expect(restore()).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/needs [\d.]+ MB/),
    });
    expect(inside('find', site.path('disk'), '-size', '+1k').stdout).toBe('');
    disk.resize(100);
    expect(restore().stdout).toContain('matches the recorded hash');
  },
);
