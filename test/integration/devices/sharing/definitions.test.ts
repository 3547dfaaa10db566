/** Definitions on real nodes: `act` from each client, backups, exports and the command line. */
import { writeFileSync } from 'node:fs';
import { Kysely } from 'kysely';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connectSql } from '../../../../src/exports/client-sql.ts';
import { connect, defineSharing, type NodeConfig } from '../../../../src/exports/index.ts';
import { QuorliteDialect } from '../../../../src/exports/kysely.ts';
import { inspectSharing } from '../../../../src/features/devices/sharing/client/share.ts';
import { ask, codeOf, SECRET } from '../../../support/access.ts';
import { nodeWith, scratch } from '../../../support/exports.ts';
import { bytes } from '../../../support/imports.ts';
import { Provider } from '../../../support/jwt-provider.ts';
import { Site } from '../../../support/restores.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../../support/sharing.ts';

const provider = new Provider();
const user = { token: provider.issue({ scope: 'quorlite:sync' }), timeoutMs: 60_000 };
let config: NodeConfig;
beforeAll(async () => {
  config = { listen: '127.0.0.1:0', secretApi: SECRET, jwt: await provider.listen() };
});
afterAll(() => provider.close());

function create({ url }: { url: string }, n: number): Promise<string> {
  return codeOf(connectSql(url, user).act('create', { group: groupKey('ada', n), name: 'Trip' }));
}

test('connect and connectSql call actions as their user, and an embedded client has none', async () => {
  const { client, url } = await new Site().start('node', undefined, config);
  const echo = {
    allow: 'self',
    args: { n: 'integer', at: 'text', bytes: { type: 'blob', optional: true } },
    run: [
      { sql: 'SELECT :user AS user, :n AS n, date(:at) AS day, :bytes AS bytes', returns: true },
    ],
  } as const;
  await client.batch(LISTS_SCHEMA);
  await client.share(defineSharing({ ...LISTS, actions: { ...LISTS.actions, echo } }));
  for (const db of [connect(url, user), connectSql(url, user)]) {
    onTestFinished(() => db.close());
    const args = { n: 2n ** 60n, bytes: Uint8Array.of(7) };
    const full = await db.act('echo', { ...args, at: '1970-01-01' });
    expect(full.rows).toEqual([{ ...args, user: 'ada', day: '1970-01-01' }]);
    const partial = await db.act('echo', { n: true, at: '', bytes: undefined });
    expect(partial.rows).toMatchObject([{ n: 1, bytes: null }]);
    expect(await codeOf(db.act('tick', { group: 'other', id: 'a' }))).toBe('FORBIDDEN');
    await expect(db.act('echo', { n: 1, at: new Date() as never })).rejects.toThrow('as a string');
    expect(await codeOf(db.act('missing', {}))).toBe('NOT_FOUND');
    expect(await codeOf(db.act('echo', [1] as never))).toBe('BAD_REQUEST');
  }
  expect(await codeOf(client.act('echo', { n: 1, at: '' }))).toBe('FORBIDDEN');
});

test('backups and exports keep the definition and the keys of deleted groups', async () => {
  const site = new Site();
  const node = await site.begin({}, config);
  const db = node.client;
  await db.batch(LISTS_SCHEMA);
  await db.share(LISTS);
  expect(await create(node, 1)).toBe('OK');
  const { index } = await db.execute('DELETE FROM lists');
  await db.backups.flush();

  await site.restored('restored');
  const copies = [await site.start('restored', undefined, config)];
  for (const format of ['sqlite', 'sql'] as const) {
    const copy = await site.start(format, undefined, config);
    await copy.client.import(db.export({ format }));
    copies.push(copy);
  }
  expect(await create(node, 2)).toBe('OK');
  await db.backups.restore({ index });
  for (const copy of [node, ...copies]) {
    expect(await copy.client.share(LISTS)).toMatchObject({ version: 1, changed: false });
    expect([await create(copy, 1), await create(copy, 2)]).toEqual(['FORBIDDEN', 'OK']);
  }
}, 120_000);

test('a restore into a running cluster keeps later rules, and users wait for their schema', async () => {
  const node = await new Site().begin({}, config);
  const db = node.client;
  await db.batch(LISTS_SCHEMA);
  await db.share(LISTS);
  const { index } = await db.execute('DELETE FROM lists');
  await db.share({ ...LISTS, version: 2, actions: {}, retired: Object.keys(LISTS.actions) });
  expect((await db.backups.restore({ index })).warnings).toEqual([
    expect.stringContaining('stays at version 2'),
  ]);
  expect(await create(node, 1)).toBe('NOT_FOUND');

  const migration = 'CREATE TABLE later (list TEXT NOT NULL PRIMARY KEY)';
  await db.execute(migration);
  const tables = { ...LISTS.tables, later: { group: 'list', columns: ['list'] } };
  await db.share({ ...LISTS, version: 3, tables });
  await db.backups.restore({ index });
  // A client would retry until its timeout.
  const args = { group: groupKey('ada', 1), name: 'Trip' };
  const response = await ask(node.url, user.token, '/v1/actions/create', { args });
  expect(await response.json()).toMatchObject({ code: 'NOT_READY' });
  await db.execute(migration);
  expect(await create(node, 1)).toBe('OK');
}, 120_000);

test('share refuses the modifiers of a local time zone', async () => {
  const { db } = await nodeWith(LISTS_SCHEMA);
  const share = (sql: string) =>
    db.share({ ...LISTS, actions: { day: { allow: 'self', run: [{ sql, returns: true }] } } });
  for (const sql of ["SELECT date('now', 'localtime')", "SELECT time(lower('12:00'), 'UTC')"])
    await expect(share(sql)).rejects.toThrow('action day: it runs in UTC');
  expect(await share("SELECT date('now', '+09:00'), lower('UTC'), 'localtime'")).toMatchObject({
    changed: true,
  });
});

test('an import replaces a definition only on request, and share replaces a malformed one', async () => {
  const { db } = await nodeWith(LISTS_SCHEMA);
  await db.share(LISTS);
  const dump = () =>
    bytes(`CREATE TABLE quorlite_sharing (version INTEGER, definition TEXT);
      INSERT INTO quorlite_sharing VALUES (2, '{"version":2}');`);
  expect(await codeOf(db.import(dump()))).toBe('CONFLICT');
  await db.import(dump(), { existing: 'append' });
  expect((await inspectSharing(db))!.definition).toEqual(LISTS);
  await db.import(dump(), { existing: 'replace' });
  expect((await inspectSharing(db))!.problems).toContain('sharing.actions must be an object');
  expect((await db.share({ ...LISTS, version: 3 })).changed).toBe(true);
});

test('migrate check, a rehearsal and doctor report a definition that no longer fits', async () => {
  const { db, cli, ok } = await nodeWith(LISTS_SCHEMA);
  await db.share(LISTS);
  await db.databases.fork('main', 'shop');
  const path = scratch();
  writeFileSync(path('1_first.sql'), LISTS_SCHEMA);
  await ok('migrate', 'check', '--dir', path());
  writeFileSync(path('2_drop.sql'), 'DROP INDEX items_list');
  const failure = { code: 1, stderr: expect.stringContaining('items.list needs an index') };
  expect(await cli('migrate', 'check', '--dir', path())).toMatchObject(failure);
  expect(await cli('migrate', 'up', '--rehearse', '--dir', path())).toMatchObject(failure);

  await db.database('shop').migrate(path());
  expect(await cli('migrate', 'check', '--dir', path(), '--database', 'shop')).toMatchObject(
    failure,
  );
  const { checks } = JSON.parse((await cli('doctor', '--json')).stdout);
  expect(checks.filter(({ name }: { name: string }) => name === 'sharing')).toMatchObject([
    { status: 'ok', detail: '1 valid definition' },
    { status: 'fail', detail: expect.stringContaining('shop cannot sync: items.list') },
  ]);
}, 120_000);

test('share, the CLI and doctor warn about a way across groups, and do not fail', async () => {
  const { db, cli, ok } = await nodeWith(LISTS_SCHEMA);
  const tick = { ...LISTS.actions.tick, unfenced: ['items'] };
  const definition = { ...LISTS, cascades: ['members'], actions: { tick } };
  const file = scratch()('sharing.json');
  writeFileSync(file, JSON.stringify(definition));
  const applied = await ok('sharing', 'apply', file);
  const { warnings = [] } = await db.share(definition);
  expect(warnings).toEqual([
    expect.stringContaining('unfenced'),
    expect.stringContaining('cascades'),
  ]);
  const shown = await ok('sharing', 'show');
  expect(shown).toContain('cascades: members');
  for (const text of [applied, shown])
    for (const warning of warnings) expect(text).toContain(`warning ${warning}`);
  const { checks } = JSON.parse((await cli('doctor', '--json')).stdout);
  expect(checks.filter(({ name }: { name: string }) => name === 'sharing')).toMatchObject([
    { status: 'ok' },
    ...warnings.map((warning) => ({ status: 'warn', detail: `in main, ${warning}` })),
  ]);
}, 120_000);

test('the tables of sharing are internal, like that of migrations', async () => {
  const { db, ok } = await nodeWith(LISTS_SCHEMA);
  await db.share(LISTS);
  const types = await ok('types');
  const kysely = new Kysely({ dialect: new QuorliteDialect(db) });
  const introspected = (await kysely.introspection.getTables()).map(({ name }) => name);
  for (const table of ['quorlite_migrations', 'quorlite_sharing', 'quorlite_groups']) {
    expect(types).not.toContain(table);
    expect(introspected).not.toContain(table);
    expect(await codeOf(db.query(`SELECT * FROM ${table}`))).toBe('OK');
    for (const verb of ['DELETE FROM', 'DROP TABLE'])
      expect(await codeOf(db.execute(`${verb} ${table}`))).toBe('SQL_NOT_ALLOWED');
  }
});
