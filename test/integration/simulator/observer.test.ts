/** Observers of virtual clusters: real nodes, real feeds, virtual time. */
import { describe, expect, test } from 'vitest';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import type { ByteWriter } from '../../../src/wire/bytes.ts';
import { Op, writeOperation } from '../../../src/wire/operation.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { drive, ServedCluster, type ServedClusterOptions } from '../../support/virtual-clients.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const CREATE = 'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT, r INT DEFAULT (random()))';
/** Checkpoints are taken when a test asks for them. */
const ON_DEMAND = { checkpoint: { bytes: 1e9, ms: 1e9 } };

function started(seed: number, options: ServedClusterOptions = {}): ServedCluster {
  const cluster = new ServedCluster(seed, options);
  const leader = cluster.elect();
  cluster.execute(leader.id, CREATE);
  return cluster;
}

function fill(cluster: ServedCluster, count: number, bytes = 10): void {
  const { id } = cluster.elect();
  for (let i = 0; i < count; i++) {
    cluster.execute(id, 'INSERT INTO t (v) VALUES (hex(randomblob(?)))', [bytes]);
  }
}

/** Forgets the log up to now on all nodes: two checkpoints keep it back to the first one. */
function compact(cluster: ServedCluster): void {
  for (let round = 0; round < 2; round++) {
    cluster.converge();
    for (const { service } of cluster.alive) {
      let done = false;
      service.checkpoint((error) => {
        if (error) throw error;
        done = true;
      });
      cluster.until(() => done, 5000, 'no checkpoint');
    }
    fill(cluster, 1);
  }
}

/** The node that feeds, by its process. */
function feederOf(cluster: ServedCluster, observer: VirtualObserver): number {
  cluster.until(() => observer.service.observing().feeder !== null, 10_000, 'nobody feeds');
  return Number(/n(\d)/.exec(observer.service.observing().feeder!)![1]);
}

function counters(observer: VirtualObserver) {
  return observer.service.observing().counters;
}

describe('replication', () => {
  test('an observer replicates from the first entry, reads locally and forwards writes', () => {
    const cluster = started(1);
    const observer = new VirtualObserver(cluster);
    fill(cluster, 5);
    observer.converge();
    expect(observer.rows('SELECT count(*) FROM t')).toEqual([[5]]);
    const written = observer.write({ op: 'execute', sql: "INSERT INTO t (v) VALUES ('mine')" });
    expect(written.ok).toBe(true);
    expect(observer.rows("SELECT count(*) FROM t WHERE v = 'mine'", 'session')).toEqual([[1]]);
    expect(observer.rows('SELECT count(*) FROM t', 'linearizable')).toEqual([[6]]);
    expect(counters(observer).snapshots).toBe(0);
    observer.converge();
  });

  test('an observer starts from a snapshot during writes', () => {
    const cluster = started(2, ON_DEMAND);
    fill(cluster, 30, 2000);
    compact(cluster);
    cluster.world.network.setAllPaths({ bytesPerMs: 200 });
    const observer = new VirtualObserver(cluster);
    fill(cluster, 30, 300);
    observer.converge();
    expect(counters(observer).snapshots).toBe(1);
    expect(observer.rows('SELECT count(*) FROM t')).toEqual(
      cluster.rows(1, 'SELECT count(*) FROM t'),
    );
  });

  test('reads wait for the first data, and time out with NOT_READY', () => {
    const cluster = started(3);
    cluster.world.network.isolate('observer3');
    const observer = new VirtualObserver(cluster);
    cluster.world.network.isolate(observer.process.name);
    const refused = observer.query('SELECT 1', 'stale', 500);
    expect(refused).toBeInstanceOf(QuorliteError);
    expect((refused as QuorliteError).code).toBe('NOT_READY');
    cluster.world.network.healAll();
    expect(observer.rows('SELECT count(*) FROM t')).toEqual([[0]]);
  });

  test('a read with maxLagMs succeeds while the observer replicates, and fails otherwise', () => {
    const cluster = started(4);
    const observer = new VirtualObserver(cluster);
    observer.converge();
    const fresh = observer.query('SELECT count(*) FROM t', { maxLagMs: 3000 });
    expect(fresh).toMatchObject({ rows: [[0]] });
    expect((fresh as { lagMs: number }).lagMs).toBeLessThanOrEqual(3000);
    cluster.world.network.isolate(observer.process.name);
    cluster.world.run(10_000);
    expect(observer.query('SELECT count(*) FROM t', { maxLagMs: 3000 })).toMatchObject({
      code: 'NOT_READY',
    });
    const stale = observer.query('SELECT count(*) FROM t', 'stale') as { lagMs: number };
    expect(stale.lagMs).toBeGreaterThan(9_000);
  });

  test('rejected, retried and failed writes do not make an observer diverge', () => {
    const cluster = started(5);
    const observer = new VirtualObserver(cluster);
    const { service } = cluster.opened(1);
    const write = (session: number, sequence: number, sql: string): void => {
      const bytes = new Uint8Array([1, 0, sql.length, ...new TextEncoder().encode(sql), 0]);
      const request = { ...writeOf(bytes), session: { id: session, sequence, acknowledged: 0 } };
      service.write({ ...request, timeoutMs: 5000 }, () => {});
    };
    cluster.write(1, { op: 'openSession', session: 77 });
    for (let round = 0; round < 20; round++) {
      for (const session of [77, 78]) {
        write(session, 1 + (round % 7), 'INSERT INTO t(v) VALUES(random())');
        write(session, 20 + round, 'INSERT OR FAIL INTO t(id) VALUES(999),(1)');
      }
      cluster.world.run(round % 3);
    }
    cluster.world.run(1000);
    fill(cluster, 1);
    observer.converge();
    expect(counters(observer)).toMatchObject({ snapshots: 0, repairs: 0 });
  });

  test('listeners are notified only of the requested tables', () => {
    const cluster = started(6);
    cluster.execute(1, 'CREATE TABLE other (x)');
    const observer = new VirtualObserver(cluster);
    observer.converge();
    const heard: string[] = [];
    observer.service.onApplied(({ index, tables }) => heard.push(`${index}: ${tables}`), ['t']);
    cluster.execute(1, 'INSERT INTO other VALUES (1)');
    observer.converge();
    cluster.world.run(100);
    expect(heard).toEqual([]);
    const { index } = cluster.execute(1, "INSERT INTO t (v) VALUES ('x')");
    observer.converge();
    cluster.world.run(100);
    expect(heard).toEqual([`${index}: t`]);
  });
});

describe('faults', () => {
  test.each(ciOrCampaign([11], [11, 12, 13]))(
    'if the source node dies, the observer resumes from another, seed %i',
    (seed) => {
      const cluster = started(seed);
      const observer = new VirtualObserver(cluster, { nodes: [1] });
      fill(cluster, 3);
      observer.converge();
      const feeder = feederOf(cluster, observer);
      cluster.member(feeder).process.kill();
      fill(cluster, 3);
      observer.converge();
      expect(feederOf(cluster, observer)).not.toBe(feeder);
      expect(counters(observer).snapshots).toBe(0);
    },
  );

  test('writes and linearizable reads continue after the leader dies', () => {
    const cluster = started(14);
    const observer = new VirtualObserver(cluster);
    observer.converge();
    cluster.elect().process.kill();
    const outcome = observer.write({ op: 'execute', sql: "INSERT INTO t (v) VALUES ('after')" });
    expect(outcome.ok).toBe(true);
    expect(observer.rows('SELECT v FROM t', 'session')).toEqual([['after']]);
    expect(observer.rows('SELECT v FROM t', 'linearizable')).toEqual([['after']]);
    observer.converge();
  });

  test('the observer leaves an isolated source node', () => {
    const cluster = started(15);
    const observer = new VirtualObserver(cluster);
    observer.converge();
    const feeder = feederOf(cluster, observer);
    for (const id of [1, 2, 3].filter((one) => one !== feeder)) {
      cluster.world.network.cut(`n${id}`, `n${feeder}`);
      cluster.world.network.cut(`n${feeder}`, `n${id}`);
    }
    cluster.world.run(20_000);
    expect(feederOf(cluster, observer)).not.toBe(feeder);
    const other = [1, 2, 3].find((id) => id !== feeder)!;
    cluster.execute(other, "INSERT INTO t (v) VALUES ('there')");
    cluster.until(() => observer.rows('SELECT v FROM t').length === 1, 5000, 'nothing comes in');
  });

  test('a stopping source node notifies the observer', () => {
    const cluster = started(16);
    const observer = new VirtualObserver(cluster);
    observer.converge();
    const feeder = feederOf(cluster, observer);
    let closed = false;
    cluster.servers.get(feeder)!.close(() => {
      closed = true;
    });
    cluster.until(() => closed, 500, 'the feed keeps the server open');
    fill(cluster, 2);
    observer.converge();
  });

  test('a paused observer catches up from the log while the log is retained', () => {
    const cluster = started(17);
    const observer = new VirtualObserver(cluster);
    observer.converge();
    observer.process.pause();
    fill(cluster, 20);
    cluster.world.run(60_000);
    observer.process.resume();
    observer.converge();
    expect(counters(observer).snapshots).toBe(0);
  });

  test('an observer behind the compacted log receives only the changed pages', () => {
    const cluster = started(18, ON_DEMAND);
    fill(cluster, 60, 2000);
    const observer = new VirtualObserver(cluster, { checkpointMs: 500 });
    observer.converge();
    cluster.world.run(2000);
    observer.kill();
    fill(cluster, 3, 100);
    compact(cluster);
    cluster.world.run(60_000);
    observer.restart();
    observer.converge();
    const { snapshots, snapshotPages } = counters(observer);
    expect(snapshots).toBe(1);
    expect(snapshotPages).toBeGreaterThan(0);
    expect(snapshotPages).toBeLessThan(10);
    // The new state is stored as a delta checkpoint.
    observer.restart();
    observer.converge();
    expect(counters(observer).snapshots).toBe(0);
  });

  test('a value that ends in a zero page, which snapshots omit, can be read and changed', () => {
    const cluster = started(31, ON_DEMAND);
    cluster.execute(1, 'INSERT INTO t (id, r) VALUES (1000, zeroblob(20000))');
    compact(cluster);
    const observer = new VirtualObserver(cluster);
    observer.converge();
    expect(counters(observer).snapshots).toBe(1);
    expect(observer.rows('SELECT r FROM t WHERE id = 1000')).toEqual([[new Uint8Array(20_000)]]);
    cluster.execute(1, "UPDATE t SET v = 'changed' WHERE id = 1000");
    observer.converge();
  });

  test('a transaction reads a table that the observer does not have yet', async () => {
    const cluster = started(32);
    cluster.converge();
    const observer = new VirtualObserver(cluster, { wakeMs: 60_000 });
    observer.rows('SELECT * FROM t', 'session');
    cluster.execute(1, 'CREATE TABLE late (n)');
    expect(observer.query('SELECT * FROM late')).toMatchObject({ code: 'SQL_ERROR' });
    const db = createEmbeddedClient(observer.service, { platform: observer.process.platform });
    const read: unknown[] = [];
    const done = db.transaction(async (tx) => {
      read.push((await tx.queryOne('SELECT count(*) AS n FROM late'))['n']);
      if (read.length === 1) await db.execute('INSERT INTO late VALUES (1)');
      tx.execute("INSERT INTO t (v) VALUES ('last')");
    });
    await drive(cluster.world, done);
    expect(read).toEqual([0, 1]);
  });

  test("a write that fails when applied reports its entry's index", async () => {
    const cluster = started(33);
    const observer = new VirtualObserver(cluster, { wakeMs: 60_000 });
    const sql = 'INSERT OR FAIL INTO t (id) VALUES (1), (1)';
    const operation = (out: ByteWriter) => writeOperation(out, { op: 'execute', sql });
    const { service } = observer;
    const answer = new Promise((done) =>
      service.write({ code: Op.execute, operation, timeoutMs: 10_000 }, done),
    );
    const outcome = await drive(cluster.world, answer);
    expect(outcome).toMatchObject({ ok: false, index: cluster.converge().index });
  });

  test('a setting that was reset and a table that was dropped are gone after a snapshot', () => {
    const cluster = started(19, ON_DEMAND);
    cluster.write(1, { op: 'settings', patch: { resultRows: 77 } });
    cluster.execute(1, 'CREATE TABLE gone (x)');
    const observer = new VirtualObserver(cluster, { checkpointMs: 500 });
    observer.converge();
    expect(observer.service.settings()['resultRows']).toBe(77);
    cluster.world.run(2000);
    observer.kill();
    cluster.write(1, { op: 'settings', patch: { resultRows: 100_000 } });
    cluster.execute(1, 'DROP TABLE gone');
    compact(cluster);
    cluster.world.run(10_000);
    observer.restart();
    observer.converge();
    expect(counters(observer).snapshots).toBe(1);
    expect(observer.service.settings()['resultRows']).toBe(100_000);
    observer.restart();
    observer.converge();
    expect(observer.service.settings()['resultRows']).toBe(100_000);
  });

  test('a killed observer restarts from its checkpoint, even without the cluster', () => {
    const cluster = started(20);
    const observer = new VirtualObserver(cluster, { checkpointMs: 1000 });
    fill(cluster, 4);
    observer.converge();
    cluster.world.run(3000);
    observer.kill();
    fill(cluster, 4);
    cluster.world.network.isolate(observer.process.name);
    observer.restart();
    expect(observer.rows('SELECT count(*) FROM t')).toEqual([[4]]);
    cluster.world.network.healAll();
    observer.converge();
    expect(observer.rows('SELECT count(*) FROM t')).toEqual([[8]]);
    expect(counters(observer).snapshots).toBe(0);
  });

  test('an observer killed during a snapshot restarts the snapshot', () => {
    const cluster = started(21, ON_DEMAND);
    fill(cluster, 60, 3000);
    compact(cluster);
    cluster.world.network.setAllPaths({ bytesPerMs: 100 });
    const observer = new VirtualObserver(cluster);
    cluster.until(() => counters(observer).snapshotPages > 20, 20_000, 'no pages');
    expect(counters(observer).snapshots).toBe(0);
    observer.kill();
    observer.restart();
    expect(observer.service.databaseHash().index).toBe(0);
    observer.converge();
  });

  test.each(ciOrCampaign([22], [22, 23, 24]))(
    'a snapshot completes if the source node dies during it, seed %i',
    (seed) => {
      const cluster = started(seed, ON_DEMAND);
      fill(cluster, 60, 3000);
      compact(cluster);
      cluster.world.network.setAllPaths({ bytesPerMs: 100 });
      const observer = new VirtualObserver(cluster);
      cluster.until(() => counters(observer).snapshotPages > 20, 20_000, 'no pages');
      cluster.member(feederOf(cluster, observer)).process.kill();
      observer.converge(60_000);
      expect(counters(observer)).toMatchObject({ snapshots: 1, repairs: 0 });
    },
  );

  test('the observer converges after its source node is wiped', () => {
    const cluster = started(25);
    const observer = new VirtualObserver(cluster, { nodes: [2] });
    fill(cluster, 4);
    observer.converge();
    const { process } = cluster.member(feederOf(cluster, observer));
    process.kill();
    process.wipe();
    process.restart();
    fill(cluster, 4);
    observer.converge(60_000);
  });

  test('an observer that finds another cluster at its addresses logs that and starts over', () => {
    const cluster = started(26);
    const said: string[] = [];
    const say = (message: string): void => void said.push(message);
    const logger = { debug: say, info: say, warn: say, error: say };
    const observer = new VirtualObserver(cluster, { checkpointMs: 500, logger });
    fill(cluster, 9);
    observer.converge();
    cluster.world.run(2000);
    const before = observer.service.observing().history;
    for (const { process } of cluster.members) process.kill();
    for (const { process } of cluster.members) {
      process.wipe();
      process.restart();
    }
    cluster.elect(60_000);
    cluster.execute(1, 'CREATE TABLE another (x)');
    observer.converge(60_000);
    expect(observer.service.observing().history).not.toBe(before);
    expect(observer.rows('SELECT name FROM sqlite_schema')).toEqual([['another']]);
    expect(said.some((message) => message.startsWith('CLUSTER_MISMATCH'))).toBe(true);
    // Also when it was away meanwhile.
    observer.write({ op: 'execute', sql: 'INSERT INTO another VALUES (1)' });
    observer.converge();
    observer.restart();
    observer.converge();
  });

  test('a repeated connection failure is logged once', () => {
    const cluster = started(29);
    const said: string[] = [];
    const say = (message: string): void => void said.push(message);
    const logger = { debug: say, info: say, warn: say, error: say };
    const observer = new VirtualObserver(cluster, { token: 'a token nobody knows', logger });
    cluster.world.run(20_000);
    expect(observer.service.readiness().ok).toBe(false);
    expect(said.filter((message) => message === 'lost connection to source node')).toHaveLength(1);
  });

  test('a node limits its number of observers', () => {
    const cluster = started(27, { streamLimits: { observers: 1 } });
    const observers = [1, 2, 3].map(() => new VirtualObserver(cluster));
    for (const observer of observers) observer.converge();
    expect(new Set(observers.map((one) => feederOf(cluster, one))).size).toBe(3);
    const fourth = new VirtualObserver(cluster);
    cluster.world.run(5000);
    expect(fourth.service.readiness().ok).toBe(false);
    expect(fourth.service.readiness().reasons.join()).toMatch(/too many observers/);
  });

  test('a slow observer blocks nothing: it gets entries at its own pace, then a snapshot', () => {
    const cluster = started(28, ON_DEMAND);
    const observer = new VirtualObserver(cluster);
    observer.converge();
    observer.process.pause();
    // More than its in-flight limit.
    fill(cluster, 40, 60_000);
    for (const server of cluster.servers.values()) {
      expect(server.stats().observers).toBeLessThanOrEqual(1);
    }
    compact(cluster);
    observer.process.resume();
    observer.converge(60_000);
  });
});

describe('an observer never receives', () => {
  test('sessions, idempotency keys or their owners, in entries or snapshots', () => {
    const cluster = started(30, ON_DEMAND);
    const secrets = ['name-of-a-token', 'key-of-somebody'];
    const keyed = (number: number): void => {
      let answered = false;
      const key = { scope: secrets[0]!, key: `${secrets[1]}${number}`, hash: new Uint8Array(16) };
      const operation = new Uint8Array([1, 0, 8, ...new TextEncoder().encode('SELECT 1'), 0]);
      cluster.opened(1).service.write({ code: Op.execute, operation, key, timeoutMs: 5000 }, () => {
        answered = true;
      });
      cluster.until(() => answered, 5000, 'no answer');
    };
    keyed(1);
    compact(cluster);
    const received: string[] = [];
    const decoder = new TextDecoder('latin1');
    const onMessage = (bytes: Uint8Array): void => void received.push(decoder.decode(bytes));
    const observer = new VirtualObserver(cluster, { onMessage });
    observer.converge();
    expect(counters(observer).snapshots).toBe(1);
    for (let i = 2; i < 9; i++) keyed(i);
    fill(cluster, 2);
    observer.converge();
    const all = received.join('\n');
    expect(all).toContain('randomblob');
    for (const secret of [...secrets, 'sessions', 'keys']) expect(all).not.toContain(secret);
    // Its files contain none of these secrets either.
    const folder = observer.process.disk.folder('data');
    for (const name of folder.list()) {
      const file = folder.open(name, { create: false });
      const bytes = new Uint8Array(file.size());
      file.read(bytes, 0);
      for (const secret of secrets) expect(decoder.decode(bytes)).not.toContain(secret);
    }
  });
});

describe('hibernation', () => {
  test('entries wait for the next wake-up, or for a read that needs fresh data', () => {
    const cluster = started(40);
    const observer = new VirtualObserver(cluster, { wakeMs: 30_000 });
    const { index } = cluster.execute(cluster.elect().id, "INSERT INTO t (v) VALUES ('first')");
    const isHere = (): boolean => observer.service.databaseHash().index >= index;
    cluster.until(isHere, 40_000, 'nothing comes in');
    cluster.world.run(35_000);
    // The first entry after a long pause wakes it, and later ones wait.
    fill(cluster, 1);
    cluster.world.run(1000);
    fill(cluster, 3);
    cluster.world.run(5000);
    expect(observer.rows('SELECT count(*) FROM t')).toEqual([[2]]);
    expect(observer.rows('SELECT count(*) FROM t', 'session')).toEqual([[5]]);
    fill(cluster, 1);
    cluster.world.run(2000);
    expect(observer.query('SELECT count(*) FROM t', { maxLagMs: 1000 })).toMatchObject({
      rows: [[6]],
    });
    fill(cluster, 1);
    cluster.world.run(5000);
    expect(observer.rows('SELECT count(*) FROM t')).toEqual([[6]]);
    cluster.world.run(31_000);
    expect(observer.rows('SELECT count(*) FROM t')).toEqual([[7]]);
  });
});
