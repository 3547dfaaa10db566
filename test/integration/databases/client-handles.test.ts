/** Database handles and URLs: the catalog, ordering, failover, deletion and lifetime. */

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { provideImporter } from '../../../src/client/importer.ts';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { withDecoding } from '../../../src/client/with-decoding.ts';
import { connectRqlite } from '../../../src/features/compat/rqlite/client/connect.ts';
import type { Node } from '../../../src/node/node.ts';
import { connect } from '../../../src/runtime/connect.ts';
import { tracingWith } from '../../../src/tracing/tracing.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { createAskedApi } from '../../support/api-by-path.ts';
import { collect, expectCode, failure, join } from '../../support/conformance/client-support.ts';
import { connectByUrl, followerOf, serveDatabase } from '../../support/database-clients.ts';
import { runningCluster } from '../../support/running-cluster.ts';

const ALL = 'SELECT v FROM t';
const INSERT = 'INSERT INTO t VALUES (?)';

/** `main` and its fork `acme` have an empty table. `db` uses a follower. */
async function start(kind: string = 'remote') {
  const running = runningCluster(`handles, ${kind}`);
  const { cluster } = running;
  const follower = followerOf(cluster);
  const admin = cluster.embedded(cluster.leader()!.id);
  await admin.execute('CREATE TABLE t (v)');
  await admin.databases.fork('main', 'acme');
  serveDatabase(cluster, 'acme');
  const db =
    kind === 'embedded'
      ? cluster.embedded(follower)
      : cluster.connect([follower], { followLeader: false });
  const acme =
    kind === 'URL'
      ? connectByUrl(cluster, follower, 'acme', { followLeader: false })
      : db.database('acme');
  async function recreate(): Promise<void> {
    await admin.databases.delete('acme');
    await admin.databases.fork('main', 'acme');
  }
  /** Delays the leader's messages to the follower until the result is called. */
  function lag(): () => void {
    const path = [cluster.leader()!.process.name, cluster.member(follower).process.name] as const;
    cluster.world.network.clog(...path);
    return () => cluster.world.network.unclog(...path);
  }
  /** Keeps the follower as if behind a long write, so that it relies on the leader, until the result is called. */
  function stall(): () => void {
    const { replica } = cluster.member(follower).service.inside as Node;
    replica.awaitCheckpoint();
    const stalled = vi.spyOn(replica, 'isApplyStalled', 'get').mockReturnValue(true);
    return () => {
      stalled.mockRestore();
      replica.throttleApplying(0);
    };
  }
  return { ...running, follower, admin, db, acme, recreate, lag, stall };
}

describe.each(['embedded', 'remote'])('%s', (kind) => {
  test('the catalog is managed through any handle, and mistakes change nothing', async () => {
    const { db } = await start(kind);
    const missing = db.database('missing');
    await expectCode(missing.execute('CREATE TABLE u (v)'), 'NOT_FOUND');
    await expectCode(missing.query('SELECT 1'), 'NOT_FOUND');
    await expectCode(missing.ready(), 'NOT_FOUND');
    for (const name of ['', 'a/b', undefined])
      expect(() => db.database(name!)).toThrow(/database name/);
    const { databases } = missing;
    await databases.create('b', { limits: { locks: 3, counters: 2 } });
    await expectCode(databases.create('b'), 'CONFLICT');
    await expectCode(databases.setLimits('b', { locks: Number.NaN }), 'BAD_REQUEST');
    await expectCode(databases.fork('b', 'c', { time: '1h ago' } as never), 'BAD_REQUEST');
    await expectCode(databases.fork('b', 'c', { at: '1h ago' }), 'NOT_SUPPORTED');
    expect((await databases.setLimits('b', { counters: null })).limits).toEqual({ locks: 3 });
    expect(await databases.list({ after: 'acme', limit: 1 })).toMatchObject([{ name: 'b' }]);
    expect([await databases.delete('b'), await databases.delete('b')]).toEqual([true, false]);
    expect(await databases.list()).toMatchObject([{ name: 'acme' }, { name: 'main' }]);
  });

  test('writes keep their order and parameters while the node learns of their database', async () => {
    const { db, admin, lag, pass } = await start(kind);
    await db.counter('opens the session').add(1);
    const resume = lag();
    await admin.databases.fork('main', 'new');
    const abort = new AbortController();
    const dropped = failure(db.database('new').execute(INSERT, [-1], { signal: abort.signal }));
    const params = [0];
    const writes = [];
    for (; params[0]! < 40; params[0]!++) {
      writes.push(db.database('new').execute(INSERT, params));
      if (params[0] === 5) abort.abort();
      if (params[0] === 20) resume();
      await pass(1);
    }
    await Promise.all(writes);
    expect((await dropped).code).toBe('ABORTED');
    expect(await db.database('new').queryColumn(ALL)).toEqual([...writes.keys()]);
  });

  test('a read at a lagging node reaches the new database of the name', async () => {
    const { acme, lag, pass, recreate } = await start(kind);
    await acme.execute(INSERT, ['old']);
    const resume = lag();
    await recreate();
    const read = acme.query(ALL);
    await pass(20);
    resume();
    expect(await read).toEqual([]);
  });

  test.each<[string, (db: Client) => Promise<unknown>]>([
    ['query', (db) => db.query(ALL)],
    ['stream', (db) => collect(db.stream(ALL))],
    ['cache read', (db) => db.cache('c').keys()],
  ])('a %s behind a long write reaches the new database of the name', async (name, call) => {
    const { acme, stall, pass, recreate } = await start(kind);
    await acme.execute(INSERT, ['old']);
    await acme.cache('c').set('old', 1);
    const resume = stall();
    await recreate();
    await pass(500);
    const read = call(acme).catch((error) => error);
    await pass(500);
    resume();
    if (kind === 'embedded' && name === 'stream') {
      // The embedded client does not repeat a stream.
      expect(await read).toMatchObject({ code: 'NOT_READY', retryable: true });
      expect(await call(acme)).toEqual([]);
    } else expect(await read).toEqual([]);
  });

  test('a read behind a long write finds that its database was deleted', async () => {
    const { acme, admin, stall, pass } = await start(kind);
    await acme.execute(INSERT, ['old']);
    const resume = stall();
    await admin.databases.delete('acme');
    const read = failure(acme.query(ALL));
    await pass(500);
    resume();
    expect((await read).code).toBe('NOT_FOUND');
  });

  test('a write does not call its database missing if the node cannot confirm that', async () => {
    const { cluster, follower, acme, admin, lag, pass } = await start(kind);
    await acme.execute(INSERT, ['old']);
    const resume = lag();
    await admin.databases.delete('acme');
    const write = failure(acme.execute(INSERT, ['new']));
    await pass(20);
    const { replica } = cluster.member(follower).service.inside as Node;
    vi.spyOn(replica.reads, 'whenFresh').mockImplementation((_, done) => {
      done(new QuorliteError('NO_QUORUM', 'no leader'));
      return () => {};
    });
    resume();
    expect(await write).toMatchObject({ code: 'CONFLICT', outcome: 'not-applied' });
  });

  test.each(['deferred', 'immediate', 'concurrent', 'readonly'] as const)(
    'a transaction (%s) at a lagging leader does not call a recreated database missing',
    async (mode) => {
      const { cluster, follower, acme, pass, recreate } = await start(kind);
      await acme.execute(INSERT, ['old']);
      const { replica } = cluster.member(follower).service.inside as Node;
      replica.awaitCheckpoint();
      await recreate();
      await pass(100);
      const leader = cluster.leader()!.service.inside as Node;
      leader.replica.raft.transferLeadership(replica.raft.id);
      await pass(300);
      expect(replica.raft.role).toBe('leader');
      const transaction = failure(acme.transaction((tx) => tx.query(ALL), { mode }));
      await pass(20);
      replica.throttleApplying(0);
      expect(await transaction).toMatchObject({ code: 'CONFLICT', outcome: 'not-applied' });
      expect(await acme.transaction((tx) => tx.query(ALL), { mode })).toEqual([]);
    },
  );

  test('a transaction finds that its database was deleted', async () => {
    const { acme, admin, pass } = await start(kind);
    const tx = await acme.begin({ mode: 'immediate' });
    const waiter = failure(acme.begin({ mode: 'immediate' }));
    await pass(20);
    await admin.databases.delete('acme');
    expect((await waiter).code).toBe('NOT_FOUND');
    await expectCode(tx.query(ALL), 'NOT_FOUND');
  });

  test('handles share the query cache, but not its entries', async () => {
    const { db, admin, acme, recreate } = await start(kind);
    await acme.execute(INSERT, ['acme']);
    const cached = { cache: true, consistency: { maxLagMs: 60_000 } };
    expect(await acme.queryColumn(ALL, [], { cache: true })).toEqual(['acme']);
    expect(await db.queryColumn(ALL, [], cached)).toEqual([]);
    await acme.close();
    await expectCode(acme.query(ALL, [], cached), 'SHUTTING_DOWN');
    expect(await db.database('acme').queryColumn(ALL, [], cached)).toEqual(['acme']);
    expect(await db.queryCache.stats()).toMatchObject({ localHits: 1, entries: 2 });
    for (const expected of [[], ['main']]) {
      await recreate();
      expect(await db.database('acme').queryColumn(ALL, [], { cache: true })).toEqual(expected);
      await admin.execute(INSERT, ['main']);
    }
  });

  test.each(['handle', 'parent'])('closing the %s ends the work of the handle', async (which) => {
    const { db, acme, admin } = await start(kind);
    const own = await db.lock('key');
    await acme.lock('key');
    const live = acme.live(ALL);
    await live.next();
    const ended = [live, ...(which === 'handle' ? [acme.listen('topic')] : [])].map((one) =>
      failure(one.next()),
    );
    const tx = await acme.begin();
    await tx.execute(INSERT, [1]);
    await (which === 'handle' ? acme : db).close();
    for (const error of ended) expect((await error).code).toBe('SHUTTING_DOWN');
    expect(tx.isOpen).toBe(false);
    expect(await admin.database('acme').locks()).toEqual([]);
    expect(own.signal.aborted).toBe(which === 'parent');
    await expectCode(acme.query(ALL), 'SHUTTING_DOWN');
    if (which === 'handle') expect(await db.database('acme').query(ALL)).toEqual([]);
  });

  test('a handle that was used and never closed is collected', async () => {
    const { db, pass } = await start(kind);
    async function use(): Promise<WeakRef<object>> {
      const handle = db.database('acme');
      await handle.transaction((tx) => tx.execute(INSERT, [1]), { mode: 'immediate' });
      await (await handle.lock('key')).release();
      await handle.query(ALL, [], { cache: true });
      for await (const _ of handle.live(ALL)) break;
      return new WeakRef(handle);
    }
    const handle = await use();
    await pass(10);
    setFlagsFromString('--expose-gc');
    runInNewContext('gc')();
    expect(handle.deref()).toBeUndefined();
    await db.close();
  });
});

describe.each(['embedded', 'remote', 'URL'])('deletion, %s', (kind) => {
  test.each(['waiting', 'between polls'])('ends subscriptions that are %s', async (when) => {
    const { acme, admin, pass, recreate } = await start(kind);
    await admin.settings.set({ changeMs: 60_000 });
    await acme.txn([
      { sql: INSERT, params: [1] },
      { topic: 'topic', notify: 1 },
    ]);
    const all = [
      acme.live(ALL),
      acme.listen('topic', { after: 0 }),
      acme.consume('topic', 'group'),
      acme.changes({ after: 0 }),
    ];
    for (const one of all) await one.next();
    if (when === 'between polls') await recreate();
    await pass(200);
    const ended = all.map((one) => failure(one.next()));
    await pass(200);
    if (when === 'waiting') await recreate();
    for (const error of ended) expect((await error).code).toBe('NOT_FOUND');
    expect(await acme.groups()).toEqual([]);
  });

  test('does not end a live query that starts at a lagging node after the name was reused', async () => {
    const { acme, admin, lag, pass, recreate } = await start(kind);
    await acme.execute(INSERT, ['old']);
    const resume = lag();
    await recreate();
    const live = acme.live(ALL);
    const first = live.next();
    await pass(20);
    resume();
    expect([...(await first).value]).toEqual([]);
    await admin.database('acme').execute(INSERT, ['new']);
    expect([...(await live.next()).value]).toEqual([{ v: 'new' }]);
    await recreate();
    await pass(200);
    await expectCode(live.next(), 'NOT_FOUND');
  });

  /** Starts both kinds of subscription. */
  function subscribe(db: Client, options: { after?: string | number } = {}) {
    return [db.listen('topic', options), db.changes(options)] as const;
  }
  function publish(db: Client, value: string): Promise<unknown> {
    return db.txn([
      { sql: INSERT, params: [value] },
      { topic: 'topic', notify: value },
    ]);
  }

  test.each([{}, { after: 0 }])(
    'does not end subscriptions that start at a lagging node after the name was reused: %o',
    async (options) => {
      const { acme, admin, lag, pass, recreate } = await start(kind);
      await admin.settings.set({ changeMs: 60_000 });
      await acme.query(ALL);
      const resume = lag();
      await recreate();
      const [events, changes] = subscribe(acme, options);
      const first = Promise.all([events.next(), changes.next()]);
      await publish(admin.database('acme'), 'next');
      await pass(20);
      resume();
      expect(await first).toMatchObject([
        { value: { value: 'next' } },
        { value: { changes: [{ after: { v: 'next' } }] } },
      ]);
      await publish(acme, 'later');
      expect((await events.next()).value).toMatchObject({ value: 'later' });
      expect((await changes.next()).value).toMatchObject({ changes: [{ after: { v: 'later' } }] });
      await recreate();
      await pass(200);
      for (const one of [events, changes]) await expectCode(one.next(), 'NOT_FOUND');
    },
  );

  test.each(['started before the deletion', 'have a position in it', 'have received its events'])(
    'ends subscriptions at a lagging node that %s',
    async (how) => {
      const { acme, admin, lag, pass, recreate } = await start(kind);
      await admin.settings.set({ changeMs: 60_000 });
      const { index } = await acme.notify('other', 0);
      const receives = how.includes('received');
      if (receives) await publish(acme, 'old');
      await acme.query(ALL);
      const resume = lag();
      const isEarly = how.includes('before');
      if (!isEarly) await recreate();
      const all = subscribe(acme, isEarly ? {} : { after: receives ? 0 : index });
      if (receives) for (const one of all) await one.next();
      const ended = all.map((one) => failure(one.next()));
      await pass(20);
      if (isEarly) await recreate();
      await publish(admin.database('acme'), 'new');
      resume();
      for (const error of ended) expect((await error).code).toBe('NOT_FOUND');
    },
  );

  test('ends transactions and locks', async () => {
    const { acme, pass, recreate } = await start(kind);
    const lock = await acme.lock('key', { ttlMs: 1500 });
    const waiter = failure(acme.lock('key'));
    const tx = await acme.begin();
    await tx.execute(INSERT, [1]);
    await pass(100);
    await recreate();
    await pass(200);
    await acme.lock('key', { waitMs: 0 });
    await failure(tx.commit());
    expect((await waiter).code).toBe('NOT_FOUND');
    await pass(600);
    expect(lock.signal.aborted).toBe(true);
    expect(await acme.query(ALL)).toEqual([]);
  });

  test('keeps what a callback has read out of the next database', async () => {
    const { acme, pass, recreate } = await start(kind);
    await acme.execute(INSERT, ['old']);
    await acme.transaction(async (tx) => {
      const rows = await tx.query(ALL);
      if (rows.length > 0) await recreate();
      await pass(200);
      tx.execute(INSERT, [rows.length]);
    });
    expect(await acme.queryColumn(ALL)).toEqual([0]);
  });
});

test.each([
  ['recreated', 503],
  ['deleted', 404],
])(
  'an HTTP request at a lagging node whose database was %s gets status %i',
  async (how, status) => {
    const { cluster, follower, admin, acme, lag, pass, recreate } = await start();
    await acme.execute(INSERT, ['old']);
    const api = createAskedApi({
      service: cluster.member(follower).service,
      about: { version: '1' },
    });
    const resume = lag();
    await (how === 'deleted' ? admin.databases.delete('acme') : recreate());
    const paths = ['export', 'live?sql=SELECT+v+FROM+t', 'counters/c'];
    const responses = paths.map((path) => api.request(`/databases/acme/v1/${path}`));
    await pass(500);
    resume();
    for (const response of responses) expect((await response).status).toBe(status);
  },
);

test.each(['recreated', 'deleted'])(
  'a write is not applied again in a %s database',
  async (how) => {
    const { cluster, acme, admin, follower, pass, recreate } = await start();
    const path = [
      cluster.member(follower).process.name,
      cluster.world.processes.at(-1)!.name,
    ] as const;
    await acme.counter('opens the session').add(1);
    cluster.world.network.clog(...path);
    const write = acme.execute(INSERT, [1]);
    await pass(100);
    expect(await admin.database('acme').queryColumn(ALL)).toEqual([1]);
    await (how === 'deleted' ? admin.databases.delete('acme') : recreate());
    await pass(200);
    cluster.world.network.reset(...path);
    cluster.world.network.unclog(...path);
    if (how === 'deleted')
      expect(await failure(write)).toMatchObject({ code: 'NOT_FOUND', outcome: 'unknown' });
    else {
      expect(await failure(write)).toMatchObject({ code: 'RESULT_NOT_KEPT', outcome: 'unknown' });
      expect(await acme.query(ALL)).toEqual([]);
    }
  },
);

test('the database of a URL survives following the leader and a failover', async () => {
  const { cluster, follower, pass } = await start();
  const acme = connectByUrl(cluster, follower, 'acme');
  await acme.execute(INSERT, [1]);
  await pass(500);
  expect((await acme.status()).role).toBe('leader');
  await acme.execute(INSERT, [2]);
  // Only a node that the client has learned of remains.
  cluster.world.network.cut(
    cluster.world.processes.at(-1)!.name,
    cluster.member(follower).process.name,
  );
  cluster.leader()!.process.kill();
  await acme.execute(INSERT, [3]);
  expect(await acme.queryColumn(ALL)).toEqual([1, 2, 3]);
  expect(await acme.database('main').query(ALL)).toEqual([]);
});

test('URLs that select different databases are refused', () => {
  const clients = [
    ['http', connect],
    ['http', connectSql],
    ['rqlite', connectRqlite],
  ] as const;
  for (const [scheme, open] of clients) {
    const both = (one: string, other: string) => () =>
      open([`${scheme}://n1${one}`, `${scheme}://n2${other}`]);
    expect(both('/databases/a', '')).toThrow(/different databases/);
    expect(both('/databases/a', '/databases/b/')).toThrow(/different databases/);
    expect(both('/databases/main/', '')).not.toThrow();
  }
});

test('a list without a limit spans result pages', async () => {
  const { databases } = runningCluster('many', { size: 1 }).cluster.embedded(1);
  const names = Array.from({ length: 1002 }, (_, n) => `d${1000 + n}`);
  for (const name of names) await databases.create(name);
  expect((await databases.list({ prefix: 'd' })).map(({ name }) => name)).toEqual(names);
  expect(await databases.list({ limit: 1001 })).toHaveLength(1001);
});

test('handles inherit decoding', async () => {
  const acme: Client = withDecoding((await start()).db).database('acme');
  await acme.batch('CREATE TABLE flags (v BOOLEAN); INSERT INTO flags VALUES (1)');
  expect(await acme.queryValue('SELECT v FROM flags')).toBe(true);
});

test('an import goes to its database, whose size limit neither stops it nor changes the cluster settings', async () => {
  provideImporter(() => import('../../../src/features/import-export/import/import.ts'));
  const { db, acme } = await start();
  const csv = new TextEncoder().encode(`id,v\n${`1,${'x'.repeat(1000)}\n`.repeat(400)}`);
  const options = { format: 'csv', table: 'big', raiseLimits: true } as const;
  const settings = await db.settings.get();
  await db.databases.setLimits('acme', { maxBytes: 262_144 });
  await acme.import(csv, options);
  expect(await db.settings.get()).toEqual(settings);
  expect(await acme.queryValue('SELECT count(*) FROM big')).toBe(400);
  expect(await db.queryColumn('SELECT name FROM sqlite_schema')).toEqual(['t']);
});

test('spans name their database', async () => {
  const names: unknown[] = [];
  const tracing = tracingWith({
    start: () => ({
      traceparent: undefined,
      recording: true,
      end: (all) => names.push(all['db.namespace']),
    }),
  });
  const acme = connectByUrl((await start()).cluster, 1, 'acme', { tracing });
  await acme.execute(INSERT, [1]);
  expect(await acme.database('main').query(ALL)).toEqual([]);
  expect(names).toEqual(['acme', 'main']);
});

test('an interrupted export resumes in its database', async () => {
  const { cluster, acme, follower } = await start();
  const { process } = cluster.member(follower);
  await acme.execute('INSERT INTO t VALUES (randomblob(900000))');
  let resumptions = 0;
  process.listen(`ws://n${follower}:4001/v1/stream?node=${follower}`, (link, remote) => {
    resumptions++;
    return cluster.servers.get(follower)!.accept(link, remote);
  });
  const chunks: Uint8Array[] = [];
  for await (const chunk of acme.export()) {
    if (chunks.push(chunk) === 1)
      cluster.world.network.reset(process.name, cluster.world.processes.at(-1)!.name);
  }
  expect(resumptions).toBe(1);
  expect(join(chunks).length).toBeGreaterThan(900_000);
  expect(Buffer.compare(join(chunks), join(await collect(acme.export())))).toBe(0);
});
