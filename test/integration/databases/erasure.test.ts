/** Erasure on real files: every byte of the data directories and backups is searched for markers. */
import { expect, test } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import { runHere } from '../../support/cli.ts';
import { FEATURES, fill, found } from '../../support/markers.ts';
import { Site } from '../../support/restores.ts';

const LISTEN = { listen: '127.0.0.1:0', limits: { pageCacheBytes: 256 * 1024 } };

async function cli(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runHere(args);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

test('a deleted database leaves the backups with a new full backup, and the data directory with compact', async () => {
  const site = new Site();
  const { client: db, url } = await site.start('data', {}, LISTEN);
  await db.settings.set({ changeMs: 3_600_000 });
  await db.backups.flush();
  for (const name of ['leaves', 'stays']) {
    await db.databases.create(name);
    await fill(db.database(name), `${url}/databases/${name}`, name);
  }
  await db.database('leaves').notify('news', 'zqleavestopicqz');
  await db.backups.create();
  await db.databases.fork('leaves', 'copy');
  await db.databases.delete('leaves');
  const all = [...FEATURES, 'topic'].sort();
  expect([found(site.path('data'), 'leaves'), found(site.backups, 'leaves')]).toEqual([all, all]);
  expect(await cli('compact', '--skip-vacuum', '--skip-backup', url)).toMatch(/forked .*: copy\n/);

  await db.databases.delete('copy');
  await cli('backup', 'create', url);
  expect(await cli('backup', 'delete', '--before', '0s ago', url)).not.toContain('--force');
  expect(found(site.backups, 'leaves')).toEqual([]);
  await cli('compact', '--skip-vacuum', url);
  expect([found(site.path('data'), 'leaves'), found(site.backups, 'leaves')]).toEqual([[], []]);
  expect(found(site.path('data'), 'stays')).toEqual(
    expect.arrayContaining(['cache', 'key', 'row']),
  );
  expect(await db.backups.verify()).toMatchObject({ warnings: [] });
  expect(
    await cli('compact', '--skip-vacuum', '--skip-backup', '--database', 'stays', url),
  ).toContain('change feed');
});

test.each(['main', 'shop'])(
  'compact erases what was deleted in %s, also on an observer',
  async (name) => {
    const site = new Site();
    const node = await site.start('data', {}, LISTEN);
    if (name !== 'main') await node.client.databases.create(name);
    const [db, url] = [node.client.database(name), `${node.url}/databases/${name}`];
    // The first backup then has the log of all later writes.
    await node.client.backups.flush();
    const remove = await fill(db, url, 'x');
    const observer = await site.start('observer', undefined, {
      observe: [url],
      limits: LISTEN.limits,
    });
    await node.client.backups.create();
    await remove();
    await node.client.backups.flush();
    expect([found(site.path('data'), 'x'), found(site.backups, 'x')]).toEqual([FEATURES, FEATURES]);
    await observer.client.snapshot();
    expect(found(site.path('observer'), 'x')).toEqual(
      expect.arrayContaining(['cache', 'row', 'word']),
    );

    await cli('compact', '--skip-vacuum', '--skip-backup', url);
    expect(found(site.path('data'), 'x')).toContain('word');
    const { retained } = JSON.parse(await cli('compact', '--json', url));
    expect(retained.map(({ kind }: { kind: string }) => kind)).toEqual([
      ...(name === 'main' ? [] : ['other-databases']),
      'backups',
      'copies',
    ]);
    expect(found(site.path('data'), 'x')).toEqual([]);
    await cli('backup', 'delete', '--before', '0s ago', node.url);
    expect(found(site.backups, 'x')).toEqual([]);
    await expect.poll(() => found(site.path('observer'), 'x')).toEqual([]);
    expect(await observer.client.queryValue("SELECT count(*) FROM notes ('stays')")).toBe(1);
    await node.client.databases.fork(
      name,
      'past',
      await node.client.backups.flush().then(({ index }) => ({ index })),
    );
    expect(await node.client.database('past').queryValue('SELECT count(*) FROM people')).toBe(1500);
    expect(await db.cache('people').get('stays')).toBe('stays');

    await observer.shutdown();
    expect(await cli('compact', '--skip-vacuum', '--skip-backup', url)).toMatch(
      /observers were not reached.*127\.0\.0\.1\n/,
    );
  },
);

test('compact drops the samples of a driver, and names a virtual table that only a driver can clean', async () => {
  const site = new Site();
  const { client: db, url } = await site.start('data', undefined, LISTEN);
  const source = db.database((await db.databases.create('source')).name);
  await source.batch(`CREATE TABLE zqlite_stat4 (tbl, idx, neq, nlt, ndlt, sample);
    INSERT INTO zqlite_stat4 (sample) VALUES ('zqxsampleqz'); CREATE VIRTUAL TABLE boxes USING rtree (id, a, b)`);
  // Only the drivers' build of SQLite creates this table.
  const file = Buffer.concat(await collect(source.export())).toString('latin1');
  await db.import(
    Buffer.from(
      file.replaceAll('zqlite_', 'sqlite_').replace('USING rtree', 'USING other'),
      'latin1',
    ),
    { pages: true },
  );
  await db.databases.delete('source');
  await cli('compact', '--skip-vacuum', url);
  expect(found(site.path('data'), 'x')).toEqual(['sample']);
  expect(await runHere(['compact', url])).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('"boxes"'),
  });
  expect(found(site.path('data'), 'x')).toEqual([]);
});
