/** No stored byte of an encrypted node reveals its data. A run without a key shows that the search works. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { spool } from '../../../src/features/import-export/servers/import-files.ts';
import { replaceFile } from '../../../src/storage/file-io.ts';
import { inTemporaryFolder, type Source } from '../../../src/tools/cli/restore/source.ts';
import { FEATURES, fill, found } from '../../support/markers.ts';
import { Site } from '../../support/restores.ts';
import { storedMarkers } from '../../support/stored-markers.ts';

const KEY = 'a1'.repeat(32);

test('without a key, the search finds every marker', async () => {
  const all = [...FEATURES, 'fork', 'log', 'thread', 'topic'].sort();
  expect(await storedMarkers({})).toEqual({ running: all, crashed: all });
});

test('with a key, it finds none while the node runs or after a crash', async () => {
  expect(await storedMarkers({ QUORLITE_ENCRYPTION_KEY: KEY })).toEqual({
    running: [],
    crashed: [],
  });
});

test('restores, forks of the past and observers store no marker', async () => {
  const site = new Site();
  const limits = { pageCacheBytes: 256 * 1024 };
  const node = await site.start(
    'data',
    { publicKey: 'none' },
    { listen: '127.0.0.1:0', limits, encryptionKey: KEY },
  );
  const db = node.client;
  await db.backups.flush();
  const remove = await fill(db, node.url, 'x');
  const { index } = await db.backups.flush();
  await remove();
  await db.backups.restoreTables({ index, tables: ['imported'] });
  await db.databases.fork('main', 'past', { index });
  await db.backups.restore({ index });
  const observer = await site.start('observer', undefined, {
    observe: [node.url],
    limits,
    encryptionKey: 'b2'.repeat(32),
  });
  await observer.client.snapshot();
  expect(await observer.client.queryValue('SELECT name FROM imported')).toBe('zqximportqz');
  await site.restored('restored', '--encryption-key', KEY);
  await observer.shutdown();
  await node.shutdown();
  expect(found(site.backups, 'x')).toEqual(FEATURES);
  for (const name of ['data', 'observer', 'restored'])
    expect(found(site.path(name), 'x'), name).toEqual([]);
});

test('the temporary directory of a command that replays a backup is encrypted', async () => {
  await inTemporaryFolder({ watch: (work) => work } as Source, async ({ folder }) => {
    replaceFile(folder, 'checkpoint-1.data', Buffer.from('zqxrowqz'));
    expect(readdirSync(folder.label)).toEqual(['checkpoint-1.data']);
    expect(found(folder.label, 'x')).toEqual([]);
  });
});

test.runIf(process.platform === 'linux')(
  'the unlinked file of an import is encrypted',
  async () => {
    const chunks = [1, 100_000, 3, 7].map((count) => Buffer.from('zqxrowqz'.repeat(count)));
    const file = await spool(Readable.from(chunks), 'input');
    const stored = readdirSync('/proc/self/fd').flatMap((fd) => {
      const path = `/proc/self/fd/${fd}`;
      try {
        return readlinkSync(path).includes('quorlite-import-') ? [readFileSync(path)] : [];
      } catch {
        // The descriptor of the listing itself.
        return [];
      }
    });
    expect(stored.some((bytes) => bytes.length > file.size)).toBe(true);
    expect(stored.some((bytes) => bytes.includes('zqxrowqz'))).toBe(false);
    expect(Buffer.concat(chunks).equals(await file.read(0, file.size))).toBe(true);
    await file.close();
  },
);
