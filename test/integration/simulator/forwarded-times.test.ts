/** The times of a follower's transactions, while its clock or the log's date is ahead of the majority's clocks. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { others } from '../../support/cluster-setup.ts';
import { keepDriving, ServedCluster } from '../../support/virtual-clients.ts';

const INSERT = "INSERT INTO t VALUES (unixepoch('subsec') * 1000)";

let cluster: ServedCluster;
let stop: () => Promise<void>;
let leader: number;
let follower: number;
let db: Client;

const sleep = (ms: number) => new Promise<void>((done) => cluster.world.after(ms, done));
const processOf = (id: number) => cluster.member(id).process;

beforeEach(async () => {
  cluster = new ServedCluster(1);
  leader = cluster.elect().id;
  follower = others(cluster, leader)[0]!;
  stop = keepDriving(cluster.world);
  db = cluster.embedded(follower);
  await db.execute('CREATE TABLE t (at)');
});

afterEach(() => stop());

test.each(['concurrent', 'deferred'] as const)(
  'a clock that gains in small steps does not take the date along, in the mode %s',
  async (mode) => {
    for (let step = 0; step < 12; step++) {
      processOf(follower).clock.jumpWall(400);
      const tx = await db.begin({ mode });
      await tx.query('SELECT 1');
      await tx.execute(INSERT);
      await tx.commit();
    }
    const date = await cluster.embedded(leader).queryValue<number>('SELECT max(at) FROM t');
    expect(date - processOf(leader).platform.clock.wallMs()).toBeLessThan(1100);
  },
);

test('a slow holder of the lock keeps its times while the date stands still', async () => {
  for (const id of [1, 2, 3]) processOf(id).clock.jumpWall(-30_000);
  const tx = await db.begin({ mode: 'immediate' });
  const first = await tx.queryValue(`${INSERT} RETURNING at`);
  await sleep(3000);
  const second = await tx.queryValue(`${INSERT} RETURNING at`);
  await tx.commit();
  expect(await db.queryColumn('SELECT at FROM t')).toEqual([first, second]);
});
