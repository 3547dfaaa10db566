/** The vector index on whole nodes in virtual time: replication, recovery, restores and upgrades. */
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { FEATURES } from '../../../src/features/apply.ts';
import { inProcessThread } from '../../../src/state-machine/database/offload-worker.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { others, restartAll } from '../../support/cluster-setup.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { blobOf, vectorSource } from '../../support/vectors.ts';
import { drive, keepDriving, ServedCluster } from '../../support/virtual-clients.ts';
import { RestoringCluster } from '../../support/virtual-restores.ts';

const TABLE = 'CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(64))';
const INDEX = 'CREATE INDEX i ON t (libsql_vector_idx(e))';
const INSERT = 'INSERT INTO t (e) VALUES (?)';
const TOP = `SELECT id, distance FROM vector_top_k('i', ?, 5)`;

const next = vectorSource('clusters', 64);
const QUERY = blobOf(next());

async function fill(db: Client, rows: number): Promise<void> {
  await db.txn(Array.from({ length: rows }, () => ({ sql: INSERT, params: [blobOf(next())] })));
}

/** Returns the nearest rows, after checking them and the index against the table. */
async function nearest(db: Client): Promise<unknown> {
  const rows = await db.query(TOP, [QUERY]);
  const exact = 'SELECT id, vector_distance_cos(e, ?) distance FROM t ORDER BY 2, 1 LIMIT 5';
  expect(rows).toEqual(await db.query(exact, [QUERY]));
  expect(await db.query('PRAGMA integrity_check')).toEqual([{ integrity_check: 'ok' }]);
  return rows;
}

test('the index is equal on all nodes after replay, a snapshot and a restore', async () => {
  const cluster = new RestoringCluster(1, { checkpoint: { bytes: 30_000, ms: 60_000 } });
  const leader = cluster.elect().id;
  const behind = cluster.member(others(cluster, leader)[0]!);
  const db = cluster.embedded(leader);
  const run = <T>(work: Promise<T>): Promise<T> => drive(cluster.world, work);
  await run(db.txn([{ sql: TABLE }, { sql: INDEX }]));
  behind.process.kill();
  for (let round = 0; round < 6; round++) {
    await run(fill(db, 150));
    await run(db.execute(`DELETE FROM t WHERE id IN vector_top_k('i', ?, 3)`, [QUERY]));
    cluster.world.run(1000);
  }
  const expected = await run(nearest(db));
  const copy = await cluster.copy();
  behind.process.restart();
  cluster.opened(behind.id);
  cluster.converge();
  expect(await run(nearest(cluster.embedded(behind.id)))).toEqual(expected);

  await run(db.execute('UPDATE t SET e = ? WHERE id % 2', [QUERY]));
  expect(await run(nearest(db))).not.toEqual(expected);
  await run(cluster.restore(copy));
  restartAll(cluster);
  cluster.converge();
  for (const { id } of cluster.alive) {
    expect(await run(nearest(cluster.embedded(id)))).toEqual(expected);
  }
});

test('transactions, rollbacks and table rebuilds include the index', async () => {
  const cluster = new ServedCluster(2);
  const db = cluster.connect([cluster.elect().id]);
  const stop = keepDriving(cluster.world);
  onTestFinished(stop);
  await db.txn([{ sql: TABLE }, { sql: INDEX }]);
  await fill(db, 400);
  const before = await nearest(db);

  const wrong = db.txn([QUERY, blobOf([1])].map((e) => ({ sql: INSERT, params: [e] })));
  await expect(wrong).rejects.toMatchObject({ code: 'SQL_ERROR' });
  for (const end of ['rollback', 'commit'] as const) {
    expect(await nearest(db)).toEqual(before);
    const transaction = await db.begin();
    await transaction.execute(INSERT, [QUERY]);
    expect((await transaction.query(TOP, [QUERY]))[0]).toEqual({ id: 401, distance: 0 });
    await transaction[end]();
  }
  const after = await nearest(db);
  expect(after).not.toEqual(before);

  const rows = await db.query(`SELECT sql FROM sqlite_schema WHERE name = 'i'`);
  const rebuild = [
    'CREATE TABLE n (id INTEGER PRIMARY KEY, name TEXT, e F32_BLOB(64))',
    'INSERT INTO n (id, e) SELECT id, e FROM t',
    'DROP TABLE t',
    'ALTER TABLE n RENAME TO t',
    rows[0]!['sql'] as string,
  ];
  await db.txn(rebuild.map((sql) => ({ sql })));
  expect(await nearest(db)).toEqual(after);
  await stop();
  cluster.converge();
});

test('building an index beyond the ordinary budget becomes a long write', async () => {
  let longRuns = 0;
  const cluster = new ServedCluster(3, {
    openApplyThread({ timers }) {
      const thread = inProcessThread(engineUnderTest(), FEATURES, null);
      return {
        ...thread,
        run(work, store, done) {
          if (work.long !== null) longRuns++;
          thread.run(work, store, (...result) => timers.after(1, () => done(...result)));
        },
      };
    },
  });
  const { id } = cluster.elect();
  const db = cluster.embedded(id);
  const run = <T>(work: Promise<T>): Promise<T> => drive(cluster.world, work);
  await run(db.execute(TABLE));
  await run(fill(db, 100));
  // Parsing text is charged by its length.
  await run(db.execute(`UPDATE t SET e = vector_extract(e) || printf('%50000s', '')`));
  const patch = { softSteps: 100, hardSteps: hardStepLimit(100) };
  expect(cluster.write(id, { op: 'settings', patch }).ok).toBe(true);
  longRuns = 0;
  await run(db.execute(INDEX, [], { timeoutMs: 600_000 }));
  cluster.converge();
  expect(longRuns).toBeGreaterThan(0);
  await run(nearest(db));
});
