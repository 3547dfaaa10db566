/** Nodes whose code for operators comes later, as in pages. */
import { expect, test } from 'vitest';
import { founded, others } from '../../test/kit/founded.ts';
import type { ClusterStatus } from './contract.ts';
import type { Seldom } from './operators.ts';
import * as seldom from './operators-late.ts';

test('a transfer waits for the code, and the log can be read when it is here', async () => {
  let come: (code: Seldom) => void = () => {};
  const loading = new Promise<Seldom>((resolve) => {
    come = resolve;
  });
  const cluster = founded(1, { seldom: () => loading });
  const leader = cluster.leader()!.id;
  const [follower] = others(cluster, leader);
  const { service } = cluster.member(follower!);
  expect(() => service.log!({ limit: 1 })).toThrow('still loading');
  const answers: (ClusterStatus | null)[] = [];
  service.admin({ op: 'transfer', to: follower }, 5000, (_, status) => answers.push(status));
  cluster.world.run(100);
  expect(answers).toEqual([]);
  come(seldom);
  for (let i = 0; i < 50 && answers.length === 0; i++) {
    // The leader loads it, too, when it is asked.
    await new Promise(setImmediate);
    cluster.world.run(100);
  }
  expect(answers.map((status) => status?.leader)).toEqual([follower]);
  expect(service.log!({ limit: 1 }).entries).toHaveLength(1);
});

test('who asks for what does not come is told so', async () => {
  const cluster = founded(1, { seldom: () => Promise.reject(new Error('no network')) });
  const { service } = cluster.member(1);
  const error = await new Promise((resolve) => {
    service.admin({ op: 'removeMember', id: 3 }, 5000, resolve);
  });
  expect(error).toMatchObject({
    outcome: 'not-applied',
    message: expect.stringContaining('no network'),
  });
});
