/**
 * Live and cached queries on three real processes that are killed and paused. Results must be
 * consistent, never go back in time, and reach the final state.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { LiveQuery } from '../../../src/client/live/contract.ts';
import { ciOrCampaign, LOAD_PAUSE_MS } from '../../support/campaign.ts';
import { nextRows, resultsOf } from '../../support/live.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

const FOLLOWERS = ciOrCampaign(200, 1000);
const CLIENTS = 4;

interface Account {
  readonly id: number;
  readonly money: number;
  readonly moves: number;
}

/**
 * Maintains the accounts from the diffs alone, until no account is left. Returns the violations.
 */
async function follow(live: LiveQuery<Account>, first: readonly Account[]): Promise<string[]> {
  const accounts = new Map(first.map((row) => [row.id, row]));
  const sum = (name: keyof Account): number =>
    [...accounts.values()].reduce((total, row) => total + row[name], 0);
  for await (const rows of live) {
    const before = sum('moves');
    for (const { id } of rows.removed) accounts.delete(id);
    for (const row of rows.changed) accounts.set(row.id, row);
    if (accounts.size === 0) return before > 0 ? [] : ['saw no move'];
    const isRight =
      sum('money') === 0 &&
      sum('moves') > before &&
      rows.every((row) => accounts.get(row.id) === row);
    if (!isRight) return [JSON.stringify({ rows, before })];
  }
  return ['ended early'];
}

test('many live queries stay consistent while leaders are killed and paused', {
  timeout: 120_000,
}, async () => {
  const cluster = await ProcessCluster.create(3);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  const { urls } = cluster;
  const clients = Array.from({ length: CLIENTS + 2 }, (_, i) =>
    patientClient([urls[i % 3]!, ...urls]),
  );
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
  const writer = clients[CLIENTS]!;
  const reader = clients[CLIENTS + 1]!;
  await writer.batch(`CREATE TABLE bank (id INTEGER PRIMARY KEY, money DEFAULT 0, moves DEFAULT 0);
    INSERT INTO bank (id) VALUES (0), (1), (2), (3), (4)`);
  const all = Array.from({ length: FOLLOWERS }, (_, i) =>
    clients[i % CLIENTS]!.live<Account>(
      'SELECT * FROM bank WHERE ? ORDER BY money',
      [1 + (i % 25)],
      { key: 'id' },
    ),
  );
  const following = (await Promise.all(all.map(nextRows))).map((first, i) =>
    follow(all[i]!, first),
  );
  let isOver = false;
  const write = async (): Promise<void> => {
    const sql = 'UPDATE bank SET money = money + ?, moves = moves + 1 WHERE id = ?';
    for (let n = 1; !isOver; n++) {
      await writer.txn([
        { sql, params: [n, n % 5] },
        { sql, params: [-n, (n + 2) % 5] },
      ]);
      for (const _ of ['miss', 'hit']) {
        expect(
          await reader.query('SELECT sum(moves) / 2 AS n FROM bank', [], { cache: true }),
        ).toEqual([{ n }]);
      }
      await sleep(LOAD_PAUSE_MS);
    }
  };
  const disturb = async (): Promise<void> => {
    await sleep(500);
    const killed = await cluster.leader();
    await killed.stop('SIGKILL');
    await cluster.leader(killed);
    await killed.start();
    const paused = await cluster.leader();
    paused.signal('SIGSTOP');
    await sleep(4500);
    paused.signal('SIGCONT');
    await sleep(500);
    isOver = true;
  };
  await Promise.all([write(), disturb()]);
  await writer.execute('DELETE FROM bank');
  expect((await Promise.all(following)).flat()).toEqual([]);
  expect((await reader.queryCache.stats()).hits).toBeGreaterThan(0);
});

test('results stay current when writes and queries run in threads', {
  timeout: 120_000,
}, async () => {
  const cluster = await ProcessCluster.create(1);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  const db = patientClient(cluster.urls);
  onTestFinished(() => db.close());
  await db.execute('CREATE TABLE t (n)');
  const sql = 'SELECT count(DISTINCT n) AS n FROM t WHERE ?';
  const all = Array.from({ length: 8 }, (_, i) => resultsOf(db.live(sql, [i + 1])));
  const numbers =
    'WITH n(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM n LIMIT 50000) SELECT i FROM n';
  for (const n of [50_000, 100_000]) {
    const read = () => db.query(sql, [1], { cache: true });
    await Promise.all([db.execute(`INSERT INTO t ${numbers}`, [n], { slow: true }), read()]);
    expect(await read()).toEqual([{ n }]);
  }
  await eventually(() => all.every((results) => results.at(-1)?.[0]?.['n'] === 100_000));
  const inThread = (await db.metrics()).find(({ name }) => name.includes('entries_in_thread'));
  expect(inThread!.value).toBeGreaterThan(0);
});
