/** What callers see during a long write, in virtual time: default timeouts, cancellation, and reads at a busy follower. */

import { afterEach, beforeEach, expect, test } from 'vitest';
import { TokenTable } from '../../../src/api/access/credentials/token-table.ts';
import { RESEND_MS } from '../../../src/api/stream/limits.ts';
import type { Client } from '../../../src/client/contract.ts';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import { FEATURES } from '../../../src/features/apply.ts';
import type { Node } from '../../../src/node/node.ts';
import type { OpenApplyThread } from '../../../src/node/replica/apply-thread.ts';
import { inProcessThread } from '../../../src/state-machine/database/offload-worker.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { SECRET } from '../../support/access.ts';
import { others } from '../../support/cluster-setup.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { MANY_STEPS } from '../../support/expensive-sql.ts';
import { keepDriving, ServedCluster } from '../../support/virtual-clients.ts';
import { VirtualDevice } from '../../support/virtual-devices.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const LONG = `INSERT INTO t ${MANY_STEPS}`;
const SHORT = "INSERT INTO t VALUES ('short')";
const VALUES = 'SELECT v FROM t ORDER BY rowid';
/** Longer than the default timeout, and than a node trusts its tokens without progress. */
const LONG_MS = 14_000;

let cluster: ServedCluster;
let stop: () => Promise<void>;
let leaderId: number;
let followerId: number;
let leader: Client;
let follower: Client;
/** Virtual duration of a trial run, and the time that a follower needs after it. */
let trialMs: number;
let applyMs: number;
/** The same for an ordinary entry in a thread, such as the first attempt of a long write. */
let attemptMs: number;

const openApplyThread: OpenApplyThread = ({ timers }) => {
  const thread = inProcessThread(engineUnderTest(), FEATURES, null);
  let cancel = (): void => {};
  return {
    ...thread,
    run(work, store, done, progress) {
      const isFollower = timers === cluster.member(followerId).process.platform.timers;
      const ownTrialMs = trialMs + (isFollower ? applyMs : 0);
      const ms = progress ? ownTrialMs : work.long ? applyMs : attemptMs;
      thread.run(work, store, (...result) => {
        const timer = timers.after(ms, () => done(...result));
        cancel = () => {
          timers.cancel(timer);
          store.abort();
        };
      });
    },
    cancel: () => cancel(),
  };
};

const sleep = (ms: number) => new Promise<void>((done) => cluster.world.after(ms, done));
const inside = (id: number) => cluster.member(id).service.inside as Node;
const remote = (id: number, options: object = {}) =>
  cluster.connect([id], { followLeader: false, ...options });
const isTrying = () => inside(leaderId).replica.proposals.longWrite !== null;

/** The outcome is unknown unless the caller's own node ran the trial. */
const expectFailure = async (call: Promise<unknown>, code: string) =>
  expect(await call.catch((error) => error)).toMatchObject({ code });

async function observerOf(id: number): Promise<Client> {
  const { service, process } = new VirtualObserver(cluster, { nodes: [id] });
  const client = createEmbeddedClient(service, { platform: process.platform });
  await client.ready();
  return client;
}

beforeEach(async () => {
  [trialMs, applyMs, attemptMs] = [LONG_MS, 1, 1];
  cluster = new ServedCluster(1, { openApplyThread });
  leaderId = cluster.elect().id;
  followerId = others(cluster, leaderId)[0]!;
  stop = keepDriving(cluster.world);
  [leader, follower] = [cluster.embedded(leaderId), cluster.embedded(followerId)];
  await leader.settings.set({ softSteps: 100, hardSteps: hardStepLimit(100), slowSteps: 4000 });
  await follower.execute('CREATE TABLE t (v)');
});
afterEach(() => stop());

test('default timeouts outlast the trial and the apply, for the writer and for those that wait', async () => {
  applyMs = LONG_MS;
  const clients = [
    leader,
    follower,
    remote(leaderId),
    remote(followerId),
    await observerOf(followerId),
  ];
  const { term } = await leader.status();
  const long = remote(followerId).execute(LONG);
  await sleep(500);
  const waiting = clients.map((client) => client.execute(SHORT));
  const callback = follower.transaction(async (tx) => {
    await tx.query(VALUES);
    tx.execute(SHORT);
  });
  const interactive = remote(followerId)
    .begin({ mode: 'immediate' })
    .then(async (tx) => {
      await tx.execute(SHORT);
      return tx.commit();
    });
  await sleep(LONG_MS - 2000);
  // The follower has not filled the leader's queue with copies.
  expect(inside(leaderId).replica.proposals.pending).toBeLessThanOrEqual(clients.length + 3);
  expect(await follower.status()).toMatchObject({ longWrite: true });
  expect(await long).toMatchObject({ rowsAffected: 1 });
  await Promise.all([...waiting, callback, interactive]);
  expect(await follower.queryColumn(VALUES)).toEqual(['long', ...Array(7).fill('short')]);
  await sleep(500);
  expect(await follower.status()).toMatchObject({ term, leader: leaderId });
  expect(await follower.status()).not.toHaveProperty('longWrite');
});

test('the first use of volatile caches waits for a long write, and no client changes its node', async () => {
  [trialMs, applyMs] = [4000, 4000];
  const clients = [remote(leaderId), remote(followerId)];
  const long = leader.execute(LONG);
  await sleep(trialMs + 500);
  await Promise.all(clients.map((db) => db.cache('c', { volatile: true }).set('key', 1)));
  await long;
  const accepted = [...cluster.servers.values()].map((server) => server.stats().accepted);
  expect(accepted.sort()).toEqual([0, 1, 1]);
});

test('default timeouts fire when the cluster becomes unavailable during a long write', async () => {
  trialMs = 10 * LONG_MS;
  const writes = [follower.execute(LONG), sleep(500).then(() => remote(followerId).execute(SHORT))];
  const codes = writes.map((write) => write.catch(({ code }) => code));
  await sleep(2000);
  for (const id of others(cluster, followerId)) cluster.member(id).process.kill();
  const late = sleep(LONG_MS).then(() => 'still waiting');
  for (const code of codes)
    expect(await Promise.race([code, late])).toMatch(/^(NO_QUORUM|TIMEOUT)$/);
});

test.each<[string, () => Client | Promise<Client>]>([
  ['an embedded follower', () => follower],
  ['a client of the leader', () => remote(leaderId)],
  ['a client of a follower', () => remote(followerId)],
  ['an observer', () => observerOf(followerId)],
])('an explicit timeout or an abort at %s cancels the trial', async (_, open) => {
  const client = await open();
  await expectFailure(client.execute(LONG, [], { timeoutMs: 1500 }), 'TIMEOUT');
  await sleep(500);
  expect(isTrying()).toBe(false);

  const controller = new AbortController();
  const aborted = expectFailure(client.execute(LONG, [], { signal: controller.signal }), 'ABORTED');
  await sleep(500);
  // A writer that gives up is withdrawn from the leader's queue.
  await expectFailure(client.execute(SHORT, [], { timeoutMs: 500 }), 'TIMEOUT');
  await sleep(500);
  expect(isTrying()).toBe(true);
  controller.abort();
  await aborted;
  await sleep(500);
  expect(isTrying()).toBe(false);
  await client.execute(SHORT);
  expect(await leader.queryColumn(VALUES)).toEqual(['short']);
});

test("a client's own timeout is explicit, and a client that disappears cancels its trial", async () => {
  await expectFailure(remote(followerId, { timeoutMs: 1000 }).execute(LONG), 'TIMEOUT');
  await sleep(500);
  remote(followerId)
    .execute(LONG)
    .catch(() => {});
  await sleep(1000);
  expect(isTrying()).toBe(true);
  cluster.world.processes.at(-1)!.kill();
  await sleep(RESEND_MS + 1000);
  expect(isTrying()).toBe(false);
  expect(await leader.queryColumn(VALUES)).toEqual([]);
});

test('a timeout at a follower during the first attempt prevents the trial', async () => {
  attemptMs = 2000;
  await expectFailure(follower.execute(LONG, [], { timeoutMs: 500 }), 'TIMEOUT');
  expect(inside(leaderId).replica.applying).toBe(true);
  await follower.execute(SHORT);
  expect(await leader.queryColumn(VALUES)).toEqual(['short']);
});

test.each([
  ['the leader', () => leaderId],
  ['a follower', () => followerId],
])('a write whose connection to %s breaks before it becomes long is applied', async (_, id) => {
  trialMs = 4000;
  const client = remote(id());
  await client.execute(SHORT);
  const { process } = cluster.member(id());
  const { name } = cluster.world.processes.at(-1)!;
  const { network } = cluster.world;
  const leaderName = cluster.member(leaderId).process.name;
  const peers = others(cluster, leaderId).map((peer) => cluster.member(peer).process.name);
  // The first attempt stays uncommitted until the connection has broken.
  for (const peer of peers) network.clog(leaderName, peer);
  const long = client.execute(LONG);
  await sleep(50);
  network.reset(name, process.name);
  network.isolate(name);
  await sleep(50);
  for (const peer of peers) network.unclog(leaderName, peer);
  await sleep(3000);
  expect(isTrying()).toBe(false);
  network.healAll();
  expect(await long).toMatchObject({ rowsAffected: 1 });
  expect(await leader.queryColumn(VALUES)).toEqual(['short', 'long']);
});

test('a client whose node dies gets the result through another node', async () => {
  trialMs = 4000;
  const long = remote(followerId).execute(LONG);
  await sleep(1000);
  cluster.member(followerId).process.kill();
  expect(await long).toMatchObject({ rowsAffected: 1 });
  expect(await leader.queryColumn(VALUES)).toEqual(['long']);
});

test('a follower that applies a long entry serves current reads and module calls, and stays ready', async () => {
  [trialMs, applyMs] = [100, 3 * LONG_MS];
  const observer = await observerOf(followerId);
  const { service, process } = cluster.member(followerId);
  const table = new TokenTable(service, service.inside!, process.platform);
  const checkTokens = () => new Promise((done) => table.catchUp(done));
  const { index } = await leader.execute(LONG);
  await sleep(LONG_MS);
  const quick = { timeoutMs: 2000 };
  const session = { ...quick, consistency: 'session' } as const;

  expect(await follower.queryColumn(VALUES, [], session)).toEqual([]);
  for (const client of [follower, remote(followerId), observer]) {
    expect(await client.queryColumn(VALUES, [], { ...session, minIndex: index })).toEqual(['long']);
    // Session reads never go back.
    expect(await client.queryColumn(VALUES, [], session)).toEqual(['long']);
    expect(await client.query('SELECT v, ? AS b FROM t', [2n ** 60n], quick)).toEqual([
      { v: 'long', b: 2n ** 60n },
    ]);
    await expectCode(client.query('SELECT nothing_like_it FROM t', [], quick), 'SQL_ERROR');
    let rows = 0;
    const many =
      'WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000) SELECT i FROM n, t';
    for await (const { i } of client.stream(many, [], quick)) expect(i).toBe(++rows);
    expect(rows).toBe(1000);
    for await (const _ of client.stream(many, [], quick)) break;
  }
  await follower.counter('c').add(1, quick);
  expect(await follower.counter('c').get(session)).toBe(1);
  // The leader's result is returned instead of a timeout.
  expect(await follower.execute(SHORT, [], quick)).toMatchObject({ rowsAffected: 1 });
  expect(await follower.queryColumn(VALUES, [], session)).toEqual(['long', 'short']);
  expect(inside(leaderId).replica.reads.streams.size).toBe(0);

  expect(table.isTrusted).toBe(false);
  expect(await checkTokens()).toBeNull();
  await leader.tokens.create('new', { rights: ['read'] });
  expect(await checkTokens()).toMatchObject({ code: 'NOT_READY' });

  expect(await follower.queryColumn(VALUES, [], { consistency: 'stale' })).toEqual([]);
  expect(service.readiness().ok).toBe(true);
  const { members, leader: current } = await leader.status();
  expect([current, ...members.map(({ reachable }) => reachable)]).toEqual([
    leaderId,
    true,
    true,
    true,
  ]);
  // An export needs the local pages, so it waits.
  for await (const chunk of follower.export()) expect(chunk.length).toBeGreaterThan(0);
  expect(await follower.queryColumn(VALUES, [], { consistency: 'stale' })).toEqual([
    'long',
    'short',
  ]);
});

test("a write that was abandoned after a long one does not use up its token's sessions", async () => {
  await stop();
  cluster = new ServedCluster(1, { openApplyThread, token: SECRET });
  const { id } = cluster.elect();
  stop = keepDriving(cluster.world);
  const admin = cluster.embedded(id);
  await admin.settings.set({ softSteps: 100, hardSteps: hardStepLimit(100), slowSteps: 4000 });
  await admin.execute('CREATE TABLE t (v)');
  const limits = { sessions: 1 };
  const { token } = await admin.tokens.create('page', { rights: ['write'], limits });
  const gone = remote(id, { token });
  const writes = [LONG, SHORT].map((sql) => gone.execute(sql, [], { timeoutMs: 1000 }));
  await Promise.all(writes.map((write) => expectFailure(write, 'TIMEOUT')));
  await remote(id, { token }).execute(SHORT);
  expect(await admin.queryColumn(VALUES)).toEqual(['short']);
});

test('a long upload is not restarted by a lost connection, and is applied once and in order', async () => {
  await leader.execute('CREATE TABLE steps (n)');
  await leader.execute('CREATE TABLE uploaded (id TEXT PRIMARY KEY)');
  const device = new VirtualDevice(cluster);
  const { client } = await device.ready();
  await device.disconnect();
  await leader.execute(`CREATE TRIGGER long AFTER INSERT ON uploaded WHEN new.id = 'long'
    BEGIN INSERT INTO steps SELECT * FROM (${MANY_STEPS}); END`);
  await client.execute("INSERT INTO uploaded VALUES ('long')");
  device.reconnect();
  while (!isTrying()) await sleep(10);
  const trial = inside(leaderId).replica.proposals.longWrite;
  const { confirmed } = await client.execute("INSERT INTO uploaded VALUES ('after')");
  for (const { process } of cluster.members)
    cluster.world.network.reset(device.process.name, process.name);
  await sleep(RESEND_MS + 2000);
  expect(inside(leaderId).replica.proposals.longWrite).toBe(trial);
  await confirmed;
  expect(await leader.queryColumn('SELECT id FROM uploaded ORDER BY rowid')).toEqual([
    'long',
    'after',
  ]);
  expect(device.node.sync.status().rejected).toBe(0);
});
