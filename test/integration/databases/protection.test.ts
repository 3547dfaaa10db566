/** A protected database cannot be deleted, replaced or moved, and the catalog keeps a record of its file. */
import { expect, test } from 'vitest';
import { commitConnection } from '../../../src/client/connection-commits.ts';
import type { Client } from '../../../src/client/contract.ts';
import {
  DELETE_AGED,
  type InternalDatabases,
  UPDATE_FILE,
} from '../../../src/client/modules/databases.ts';
import { Site } from '../../../src/tools/cli/move/site.ts';
import {
  type DatabaseFile,
  type DatabaseInfo,
  isDatabaseProtected,
} from '../../../src/wire/databases.ts';
import { PAUSE, SWITCH } from '../../../src/wire/modules/restore.ts';
import { zeroingPart } from '../../../src/wire/page-commit.ts';
import { PageCommitWriter } from '../../../src/wire/page-commit-writer.ts';
import { emptyFirstPage } from '../../../wasm/file-header.ts';
import { bytes } from '../../support/imports.ts';
import { SUMMARY } from '../../support/page-commits.ts';
import {
  ADD,
  codeOf,
  createNotes,
  NOTES,
  realSite,
  virtualSite,
  withTwoClusters,
} from './move-kit.ts';
import { withTenants } from './observers-kit.ts';

const WAIT = { timeoutMs: 20_000 };
const SECRET = 'the secret of this test';
const FILE: DatabaseFile = {
  path: 'data/app.db',
  root: '/srv/app',
  prefix: '',
  mode: 0o600,
  modifiedAt: 1_700_000_000_000,
};

/** What a driver sends for a declared file. */
function declare(
  db: Client,
  info: Pick<DatabaseInfo, 'name' | 'id'>,
  file: DatabaseFile = FILE,
): Promise<DatabaseInfo> {
  return (db.databases as InternalDatabases)[UPDATE_FILE](info, { file, protects: true }, WAIT);
}

async function expectRefusal(call: Promise<unknown>): Promise<void> {
  await expect(call).rejects.toSatisfy(isDatabaseProtected);
  await expect(call).rejects.toMatchObject({
    outcome: 'not-applied',
    retryable: false,
    hint: expect.stringContaining('databases unprotect'),
  });
}

async function fileOf(db: Client): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of db.export()) chunks.push(chunk.slice());
  return Buffer.concat(chunks);
}

test('every way of deleting or replacing fails, and observers agree', async () => {
  const seed = await fileOf(await createNotes((await realSite(SECRET)).db, 'seed'));
  const { db, alice, deviceOf, expectEqual } = await withTenants();
  const device = await deviceOf('alice');
  await alice.execute(ADD, ['kept']);
  const info = await db.databases.protect('alice');
  const site = new Site('source', alice, 'alice', WAIT);
  await expectRefusal(db.databases.delete('alice'));
  await expectRefusal(alice.import(seed, { pages: true, existing: 'replace' }));
  await expectRefusal(alice.import(seed, { existing: 'replace' }));
  await expectRefusal(site.step(PAUSE));
  await expectRefusal(site.step(SWITCH, 0, 'hash', 0));
  expect(await (db.databases as InternalDatabases)[DELETE_AGED](info, 0, WAIT)).toBe(false);
  expect(await alice.queryColumn(NOTES)).toEqual(['kept']);
  expect(await alice.queryColumn('SELECT name FROM sqlite_schema')).toEqual(['notes']);
  await expectEqual(device, 'alice');

  await db.databases.unprotect('alice');
  await alice.import(seed, { pages: true, existing: 'replace' });
  expect(await db.databases.delete('alice')).toBe(true);
});

test('the first import, SQL, cleaning, page commits and forks are allowed', async () => {
  const { db } = await realSite(SECRET);
  const source = await createNotes(db, 'source');
  await source.execute('INSERT INTO filler VALUES (randomblob(200000))');
  await db.settings.set({ entryBytes: 131_072 });
  await declare(db, await db.databases.create('shop'));
  const shop = db.database('shop');
  await shop.import(await fileOf(source), { pages: true });
  await shop.import(bytes('CREATE TABLE more (a); INSERT INTO more VALUES (1);'));
  await shop.execute('DROP TABLE filler');
  await shop.execute('VACUUM');
  const { index } = await commitConnection(shop, zeroingPart([]), null, WAIT);
  const { hash } = (await new Site('source', db, 'shop', WAIT).describe()).database!;
  const edit = new PageCommitWriter({ index, pageCount: 3, hash }, 1, 65_536);
  edit.add(1, new Int32Array(emptyFirstPage().buffer), null);
  await commitConnection(shop, edit.takeLast(0, SUMMARY)!, null, WAIT);
  expect(await shop.query('SELECT * FROM sqlite_schema')).toEqual([]);
  expect(await db.databases.fork('shop', 'fork')).not.toHaveProperty('file');
  expect(await db.databases.delete('fork')).toBe(true);
});

test('a pages token protects only its own database, and only once', async () => {
  const { db, connectTo, http, cli } = await realSite(SECRET);
  const shop = await db.databases.create('shop');
  const other = await db.databases.create('other');
  async function clientWith(right: 'pages' | 'write'): Promise<Client> {
    const { token } = await db.tokens.create(right, { rights: [right], databases: ['shop'] });
    return connectTo('', token);
  }
  const [driver, writer] = [await clientWith('pages'), await clientWith('write')];
  expect(await codeOf(writer.databases.protect('shop'))).toBe('FORBIDDEN');
  expect(await codeOf(declare(writer, shop))).toBe('FORBIDDEN');
  for (const name of ['other', 'main', 'missing']) {
    expect(await codeOf(driver.databases.protect(name))).toBe('NOT_FOUND');
    expect(await codeOf(declare(driver, { ...shop, name }))).toBe('NOT_FOUND');
    expect(await driver.databases.list({ prefix: name, limit: 1 })).toEqual([]);
  }
  expect(await codeOf(declare(driver, other))).toBe('NOT_FOUND');
  for (const invalid of [{ path: 'я'.repeat(2048) }, { mode: Number.NaN }])
    expect(await codeOf(declare(driver, shop, { ...FILE, ...invalid }))).toBe('BAD_REQUEST');

  expect(await driver.databases.protect('shop')).toMatchObject({ protected: true });
  await declare(driver, shop);
  expect(await writer.databases.list()).toEqual([{ ...shop, protected: true, file: FILE }]);
  expect((await cli('databases', 'list')).stdout).toMatch(/shop .* protected/);
  expect(await codeOf(driver.databases.unprotect('shop'))).toBe('FORBIDDEN');
  expect((await cli('databases', 'unprotect', 'shop')).stdout).toMatch(/^shop is unprotected/);
  expect(await codeOf(driver.databases.protect('shop'))).toBe('FORBIDDEN');
  for (const client of [driver, db])
    expect(await declare(client, shop)).toMatchObject({ protected: false });
  expect((await cli('databases', 'protect', 'other')).stdout).toBe('other is protected\n');
  for (const method of ['PUT', 'DELETE']) {
    const { text } = await http('/v1/databases/shop/protection', undefined, { method });
    expect(JSON.parse(text)).toMatchObject({ protected: method === 'PUT' });
  }

  await db.databases.delete('shop');
  const successor = await db.databases.create('shop');
  for (const info of [shop, successor])
    expect(await codeOf(declare(driver, info))).toBe('NOT_FOUND');
});

test('protection and file records survive a checkpoint, also those of main', async () => {
  const { cluster, db, expectAgreement } = virtualSite(1);
  const { id } = await db.databases.create('shop');
  await db.databases.setReadOnly('shop', true);
  await declare(db, { name: 'shop', id });
  await declare(db, { name: 'main', id: 0 });
  await expectRefusal(new Site('source', db, 'main', WAIT).step(PAUSE));
  for (const { id, process } of cluster.members) {
    await cluster.embedded(id).ready();
    await cluster.embedded(id).snapshot();
    process.crash();
    process.restart();
  }
  const declared = { protected: true, file: FILE };
  expect(await db.databases.list()).toMatchObject([declared, declared]);
  await expectRefusal(new Site('source', db, 'main', WAIT).step(PAUSE));
  await expectRefusal(db.databases.delete('shop'));
  await expectAgreement();
});

test('protection stops a move until its pause, and the file record moves along', async () => {
  const { from, to, move, moveUntil } = withTwoClusters(1);
  const shop = await createNotes(from.db, 'shop');
  const resume = await moveUntil('shop', 'pause');
  await declare(from.db, { name: 'shop', id: 1 });
  await expectRefusal(resume());
  await expectRefusal(move('shop'));
  await shop.execute(ADD, ['still here']);
  await from.db.databases.unprotect('shop');
  const finish = await moveUntil('shop', 'commit');
  expect(await codeOf(from.db.databases.protect('shop'))).toBe('CONFLICT');
  await finish();
  const [moved] = await to.db.databases.list({ prefix: 'shop' });
  expect(moved!.file).toEqual(FILE);
  expect(await declare(to.db, moved!)).toMatchObject({ protected: true });
});
