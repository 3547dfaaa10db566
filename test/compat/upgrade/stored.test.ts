/** Data directories and backups that earlier releases wrote: each opens, with everything that it held then. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startNode } from '../../../src/exports/index.ts';
import { ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { MAIN, patientClient } from '../../support/process-cluster.ts';
import { NEWEST_RELEASE, RELEASED_LEVELS, RELEASES } from '../../support/released.ts';
import { unpack } from '../../support/stored-archives.ts';
import { expectDatabasesKept } from './databases.ts';
import {
  expectRows,
  plain,
  type Queries,
  restoreBackup,
  runDriver,
  SECRET_API,
  startOn,
  startProcessesOn,
} from './stored-data.ts';

/** The expected content of one data directory. Release 0.1 has only `sql`. */
interface Expected {
  readonly sql: Queries;
  readonly kept?: { readonly token: string; readonly feedAfter: number };
  readonly features?: { readonly [name: string]: unknown };
  readonly level3?: {
    readonly kept: { readonly editor: string };
    /** Queries, and the state of other features under lower-case names. */
    readonly found: Queries;
  };
}

/** The state of the modules, in the form of `expected.json`. */
async function featuresOf(client: Client, feedAfter: number): Promise<object> {
  const cache = client.cache('json');
  const long = (await cache.get('long')) as string;
  const date = new Date('2026-01-02T03:04:05.678Z');
  const lock = await client.lock('fence');
  await lock.release();
  const topic = [];
  for await (const { value } of client.listen('orders', { after: 0 }))
    if (topic.push(value) === 3) break;
  const feed = [];
  for await (const { changes } of client.changes({ after: feedAfter }))
    if (feed.push(changes) === 2) break;
  return {
    counters: [await client.counter('hits').get(), String(await client.counter('big').get())],
    cache: [
      await cache.get('ü k'),
      [...((await client.cache('bytes').get('b')) as Uint8Array)],
      createHash('sha1').update(long).digest('hex'),
    ],
    topic,
    groups: (await client.groups()).map(({ waiting }) => waiting),
    feed,
    fed: await client.query('SELECT * FROM fed'),
    date: await client.query('SELECT id FROM fed WHERE v = ?', [date]),
    webhooks: (await client.webhooks.list()).map(({ name, tables }) => [name, tables]),
    tokens: (await client.tokens.list()).map(({ name }) => name),
    fenceGrew: lock.token > 1,
  };
}

async function expectLevel3(client: Client, { level3 }: Expected): Promise<void> {
  if (level3 === undefined) return;
  const { settings, editor, structured, webhook, ...queries } = level3.found;
  await expectRows(client, queries);
  expect(await client.settings.get()).toMatchObject(settings!);
  const cache = client.cache('structured', { encoding: 'structured' });
  expect(await cache.get('s')).toEqual({
    at: new Date(0),
    set: new Set([2n ** 62n]),
    map: new Map([['a', NaN]]),
    floats: Float32Array.of(1.5),
  });
}

/** Releases 0.4 and 0.5 have directories and a backup of their own below, which CI opens. */
const IN_CI = RELEASES.filter((release) => ![4, 5].includes(RELEASED_LEVELS[release]!));

describe.each(ciOrCampaign(IN_CI, RELEASES))('data stored by %s', (release) => {
  const isFirst = RELEASED_LEVELS[release] === 1;
  let folder: string;

  beforeAll(() => {
    ensureBuilt();
    folder = unpack(release);
  });

  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  function expectedOf(name: string): Expected {
    const all = JSON.parse(readFileSync(join(folder, 'expected.json'), 'utf8'));
    return isFirst ? { sql: all } : all[name];
  }

  const cases: [string, string, string[]][] = [
    ['one node, with a checkpoint', 'single', ['']],
    ['one node that was killed', 'killed', ['']],
  ];
  if (ciOrCampaign(release === NEWEST_RELEASE, true))
    cases.push(['three nodes, with a slow command behind everything', 'cluster', ['1', '2', '3']]);

  test.each(cases)('%s', { timeout: 120_000 }, async (_, name, nodes) => {
    const { sql, kept, features, level3 } = expectedOf(name);
    const directories = nodes.map((node) => join(folder, name, node));
    const [client, urls] = await (nodes.length > 1
      ? startProcessesOn(directories)
      : startOn(directories[0]!));
    await expectRows(client, sql);
    if (kept === undefined) return;
    expect(await featuresOf(client, kept.feedAfter)).toEqual(features);
    const reader = patientClient(urls, { token: kept.token });
    onTestFinished(() => reader.close());
    expect(await reader.query('SELECT * FROM fed')).toHaveLength(3);
    await expect(reader.query('SELECT * FROM people')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    if (level3 === undefined) return;
    await expectLevel3(client, expectedOf(name));
    const webhooks = await client.webhooks.list();
    expect(webhooks.map(({ maxBodyBytes }) => maxBodyBytes)).toEqual(level3.found['webhook']);
    const { rights, begin, limits } = (await client.tokens.list())[0]!;
    expect([rights, begin, limits?.writeSteps]).toEqual(level3.found['editor']);
    const editor = patientClient(urls, { token: level3.kept.editor });
    onTestFinished(() => editor.close());
    const inserted = await editor.execute("INSERT INTO tickets (who) VALUES ('upgraded')");
    expect(inserted.lastInsertRowid).toBe(
      Number(level3.found['SELECT * FROM sqlite_sequence']![0]!['seq']) + 1,
    );
  });

  // Release 0.3 is the last one without named databases.
  if (ciOrCampaign(RELEASED_LEVELS[release] === 3, true))
    test('it can be forked, and its tokens open only main', { timeout: 120_000 }, async () => {
      const { sql, kept } = expectedOf('single');
      const [client, urls, cluster] = await startProcessesOn([join(folder, 'single')]);
      await expectDatabasesKept(cluster, client);
      const fork = client.database('forked');
      for (const db of [client, fork]) {
        await db.execute('DROP TABLE own');
        await expectRows(db, sql);
      }
      if (kept === undefined) return;
      expect(await fork.counter('hits').get()).toBe(41);
      const reader = patientClient(urls, { token: kept.token });
      onTestFinished(() => reader.close());
      expect(await reader.query('SELECT * FROM fed')).toHaveLength(3);
      await expect(reader.database('forked').query('SELECT * FROM fed')).rejects.toMatchObject({
        code: 'NOT_FOUND',
      });
    });

  if (isFirst) return;

  test('the log of an encrypted backup replays to the hash that the release recorded', {
    timeout: 120_000,
  }, async () => {
    const [client] = await startOn(restoreBackup(folder, 45));
    await expectRows(client, expectedOf('single').sql);
    expect([await client.counter('hits').get(), await client.cache('json').get('ü k')]).toEqual([
      41,
      { user: 'ada', n: [1, 2] },
    ]);
    await expectLevel3(client, expectedOf('single'));
  });

  if (RELEASED_LEVELS[release] === 2) return;

  test('a log that switches its engine', { timeout: 120_000 }, async () => {
    const [client] = await startOn(join(folder, 'switched'), { extraEngines: ['sqljs'] });
    expect((await client.cluster.status()).engines?.current).toMatch(/^sqlite\//);
    await expectRows(client, {
      'SELECT v FROM t': [{ v: 'on sqljs' }],
      "SELECT v FROM f('sqlite')": [{ v: 'on sqlite' }],
    });
  });

  test('a device of the API secret uploads each unsent write once, and keeps its rejected one', {
    timeout: 120_000,
  }, async () => {
    const { rows, rejected } = expectedOf('device') as unknown as Queries;
    const todos = { 'SELECT * FROM todos ORDER BY id': rows! };
    const [client, urls] = await startOn(join(folder, 'killed'));
    let isSignedIn = false;
    const device = await startNode({
      observe: urls,
      offline: true,
      dataDir: join(folder, 'device'),
      log: 'silent',
      user: 'ann',
      token() {
        if (!isSignedIn) throw new Error('not signed in');
        return SECRET_API;
      },
    });
    onTestFinished(() => device.shutdown());
    const { sync } = device.client;
    const statementsOf = (writes: Awaited<ReturnType<typeof sync.pending>>) =>
      writes.map(({ statements }) =>
        statements.map(({ sql, params }) => [
          sql,
          Array.isArray(params) ? params.map(plain) : params,
        ]),
      );
    // The API secret names no user, so only the cluster can show that the rows are this caller's.
    await expect(device.client.query('SELECT 1', [], { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'NOT_READY',
    });
    isSignedIn = true;
    await expect.poll(() => sync.status()).toMatchObject({ pending: 0, held: null });
    expect(statementsOf(await sync.rejected())).toEqual(rejected);
    await expectRows(client, todos);
    await expectRows(device.client, todos);
  });
});

describe('named databases and drivers of release 0.4', { timeout: 120_000 }, () => {
  const ORDERS = 'SELECT count(*) AS n, sha256(group_concat(item)) AS h FROM orders';
  let unpacked: string;
  let folder: string;

  beforeAll(() => {
    ensureBuilt();
    unpacked = unpack('d56d9884');
    folder = join(unpacked, 'level4');
  });

  afterAll(() => rmSync(unpacked, { recursive: true, force: true }));

  function expectedOf(name: string) {
    const all = JSON.parse(readFileSync(join(folder, 'expected.json'), 'utf8'));
    if (name.startsWith('driver')) return all[name];
    const { names, lease, acme, 'acme.preview': preview, gone, ...queries } = all[name].all;
    return { ...all[name].kept, names, lease, acme, preview, gone, queries };
  }

  test.each(['single', 'killed', 'backups'])('%s', async (name) => {
    const isBackup = name === 'backups';
    const { token, stale, names, lease, acme, preview, gone, queries } = expectedOf(
      isBackup ? 'single' : name,
    );
    const [client, urls] = await startOn(isBackup ? restoreBackup(folder, 20) : join(folder, name));
    const databases = await client.databases.list();
    expect(
      databases.map(({ name, limits }) => [
        name,
        limits.maxBytes ?? null,
        limits.writeSteps ?? null,
      ]),
    ).toEqual(names);
    expect(await client.settings.get()).toMatchObject({ readLeaseMs: lease });
    await expectRows(client.database('app.db'), queries);
    expect(await client.database('gone').query('SELECT * FROM sqlite_schema')).toEqual(gone);

    const [tenant, former] = [token, stale].map((one) => patientClient(urls, { token: one }));
    onTestFinished(async () => void (await Promise.all([tenant!.close(), former!.close()])));
    for (const [database, [orders, visits, cached]] of [
      ['acme', acme],
      ['acme.preview', preview],
    ]) {
      const db = tenant!.database(database);
      await expectRows(db, { [ORDERS]: orders });
      expect(await db.counter('visits').get()).toBe(visits);
      expect((await db.cache('c').get('k')) ?? null).toEqual(cached);
    }
    // This token is for an earlier database of the same name.
    await expect(former!.database('gone').query('SELECT 1')).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  test.each(['driver', 'driver-killed'])('the working directory %s', async (name) => {
    const program = `
      const found = ${JSON.stringify(Object.keys(expectedOf('single').queries))}.map((sql) => db.prepare(sql).all());
      const { lastInsertRowid } = db.prepare("INSERT INTO parent (name) VALUES ('upgraded')").run();
      console.log(JSON.stringify([found, lastInsertRowid]));`;
    const output = await runDriver(join(folder, name), program);
    expect(output).toEqual([JSON.parse(expectedOf(name)), 301]);
  });
});

describe('sequences, moves, encryption and mirrors of release 0.5', { timeout: 120_000 }, () => {
  interface Orders {
    readonly rows: Queries[string];
    /** The highest id that the sequence has returned. Its row was deleted. */
    readonly deleted: number;
    readonly fence: number;
  }
  const NOTES = 'SELECT id FROM notes ORDER BY id';
  const APPLICATION = `
    db.function('twice', { deterministic: true }, (n) => 2 * n);
    const found = [
      'SELECT count(*), sum(length(v)) FROM t',
      'SELECT v FROM t INDEXED BY doubled WHERE twice(n) = 14',
      "SELECT body FROM f WHERE f MATCH 'search'",
      'SELECT count(*) FROM f',
      'PRAGMA integrity_check',
    ].map((sql) => db.prepare(sql).raw().all());
    const { lastInsertRowid } = db.prepare("INSERT INTO t (v) VALUES ('upgraded')").run();
    db.close();
    console.log(JSON.stringify([found, lastInsertRowid]));`;
  let unpacked: string;
  let folder: string;
  let expected: Record<'main' | 'moved' | 'rotating', Orders> & {
    readonly keys: { readonly old: string; readonly current: string };
    readonly app: string;
  };

  beforeAll(() => {
    ensureBuilt();
    unpacked = unpack('4ece1772');
    folder = join(unpacked, 'level5');
    expected = JSON.parse(readFileSync(join(folder, 'expected.json'), 'utf8'));
  });

  afterAll(() => rmSync(unpacked, { recursive: true, force: true }));

  /** Neither an id nor a fencing token is used again. */
  async function expectOrders(db: Client, { rows, deleted, fence }: Orders): Promise<void> {
    await expectRows(db, { 'SELECT * FROM orders': rows });
    const inserted = await db.execute("INSERT INTO orders (item) VALUES ('upgraded')");
    expect(inserted.lastInsertRowid).toBeGreaterThan(deleted);
    const lock = await db.lock('fence');
    await lock.release();
    expect(lock.token).toBeGreaterThan(fence);
  }

  /** Returns whether the mirror shows the application's new row in plain text. */
  async function expectApplication(name: string, variables: object = {}): Promise<boolean> {
    const output = await runDriver(join(folder, name), APPLICATION, variables);
    expect(output).toEqual([JSON.parse(expected.app), 301]);
    return readFileSync(join(folder, name, 'app.db')).includes('upgraded');
  }

  test('the source of a move, and a driver that is its client', async () => {
    const [client, urls] = await startOn(join(folder, 'source'));
    await expectOrders(client, expected.main);
    await expect(client.database('moved').query(NOTES)).rejects.toMatchObject({ code: 'MOVED' });
    const variables = { QUORLITE_URL: urls[0], QUORLITE_TOKEN: SECRET_API };
    expect(await expectApplication('client', variables)).toBe(true);
    expect(await client.database('app.db').queryValue('SELECT max(n) FROM t')).toBe(301);
  });

  test('its backup replays to the hash that the release recorded', async () => {
    const [client] = await startOn(restoreBackup(folder, 61));
    await expectOrders(client, expected.main);
    expect(await client.database('app.db').queryValue('SELECT max(n) FROM t')).toBe(300);
  });

  test('the encrypted target of the move', async () => {
    const [client] = await startOn(join(folder, 'target'), {
      encryptionKey: expected.keys.current,
    });
    await expectOrders(client.database('moved'), expected.moved);
  });

  test('an interrupted change of the key finishes', async () => {
    const [client, urls] = await startOn(join(folder, 'rotating'), {
      encryptionKey: expected.keys.current,
      previousEncryptionKeys: [expected.keys.old],
    });
    await expectOrders(client, expected.rotating);
    const compact = [MAIN, 'compact', '--skip-vacuum', '--token', SECRET_API, urls[0]!];
    await promisify(execFile)(process.execPath, compact);
    expect((await client.status()).encryption).toMatchObject({ changing: false, oldKeyBytes: 0 });
  });

  test('an encrypted device uploads its unsent write', async () => {
    const [client, urls] = await startOn(join(folder, 'source'));
    const before = await client.queryColumn(NOTES);
    const device = await startNode({
      observe: urls,
      offline: true,
      dataDir: join(folder, 'device'),
      encryptionKey: expected.keys.current,
      log: 'silent',
      token: SECRET_API,
    });
    onTestFinished(() => device.shutdown());
    await expect.poll(() => client.queryColumn(NOTES)).toEqual([...before, 'unsent']);
    await expect.poll(() => device.sync.status()).toMatchObject({ pending: 0, rejected: 0 });
    expect(await device.client.queryColumn(NOTES)).toEqual([...before, 'unsent']);
  });

  test.each(['driver', 'driver-killed'])('the working directory %s', async (name) => {
    expect(await expectApplication(name)).toBe(true);
  });

  test('an encrypted working directory', async () => {
    const variables = { QUORLITE_ENCRYPTION_KEY: expected.keys.current };
    expect(await expectApplication('driver-encrypted', variables)).toBe(false);
  });
});
