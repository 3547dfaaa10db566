/**
 * Topics on three real processes, with many, slow and vanishing listeners, and with consumer group
 * members that are killed.
 */
import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startApp } from '../../support/app-process.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

const LISTENERS = ciOrCampaign(300, 1000);
const LONG = { timeout: 120_000 };

let cluster: ProcessCluster;
const clients: Client[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.create(3);
});
// The tests share a cluster. This restarts the nodes that the previous test has killed.
beforeEach(async () => {
  cluster.printOutputOnFailure();
  await cluster.start();
});
afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())));
afterAll(() => cluster?.dispose());

function opened(urls: readonly string[] = cluster.urls): Client {
  clients.push(patientClient(urls));
  return clients.at(-1)!;
}

test('many listeners on the leader get every event once across its crash', LONG, async () => {
  const leader = await cluster.leader();
  const publisher = opened();
  const heard = Array.from({ length: LISTENERS }, (): number[] => []);
  const listening = heard.map(async (numbers, i) => {
    const client = opened([leader.url, ...cluster.urls]);
    // Clients that do more than listen follow the leader.
    if (i % 2 === 0) await client.ready();
    for await (const { value } of client.listen<number>('numbers', { after: 0 })) {
      if (value < 0) break;
      numbers.push(value);
    }
  });
  const sent: number[] = [];
  async function publishUntilAllHear(): Promise<void> {
    for (
      const before = sent.length;
      heard.some(({ length }) => length <= before);
      await sleep(50)
    ) {
      await publisher.notify('numbers', sent.push(sent.length + 1));
    }
  }
  await publishUntilAllHear();
  await leader.stop('SIGKILL');
  await publishUntilAllHear();
  await publisher.notify('numbers', -1);
  await Promise.all(listening);
  expect(new Set(heard.map(String))).toEqual(new Set([String(sent)]));
  for (const { output } of cluster.nodes) expect(output).not.toContain('too many clients');
});

test(
  'slow and frozen listeners block no other client, and vanished ones leak nothing',
  LONG,
  async () => {
    const { url } = await cluster.leader();
    const db = opened([url]);
    await db.settings.set({ topicBytes: 1024 * 1024 });
    await db.notify('t', 'first');
    const listen = `try { for await (const { id } of db.listen('t', { after: 0 })) say('heard') } catch ({ code }) { say(code) }`;
    const frozen = startApp([url], listen);
    await frozen.says('heard');
    frozen.signal('SIGSTOP');
    const crawler: Socket = connectTcp(Number(new URL(url).port), '127.0.0.1');
    onTestFinished(() => void crawler.destroy());
    crawler.write(`GET /v1/topics/t/events?after=0 HTTP/1.1\r\nhost: ${new URL(url).host}\r\n\r\n`);
    await once(crawler, 'readable');
    const crawling = setInterval(() => crawler.read(1), 1000).unref();
    const quick = db.listen<string>('t', { after: 0 });
    await quick.next();
    // More than the socket buffers can hold.
    for (let i = 0; i < 50; i++) {
      const { index } = await db.notify('t', 'x'.repeat(400_000));
      expect((await quick.next()).value.index).toBe(index);
    }
    clearInterval(crawling);
    let text = '';
    for await (const chunk of crawler) {
      text = text.slice(-20) + chunk;
      if (text.includes('INDEX_GONE')) break;
    }
    expect(text.includes('INDEX_GONE')).toBe(true);
    frozen.signal('SIGCONT');
    await frozen.says('INDEX_GONE');

    const requests = async (): Promise<number> => {
      const pages = await Promise.all(
        cluster.urls.map(async (at) => (await fetch(`${at}/metrics`)).text()),
      );
      return pages.reduce(
        (sum, page) => sum + Number(/^quorlite_client_requests\S* (\d+)/m.exec(page)![1]),
        0,
      );
    };
    const vanishing = startApp([url], `for (let i = 0; i < 100; i++) db.listen('quiet').next()`);
    await eventually(async () => (await requests()) === 100);
    vanishing.signal('SIGKILL');
    await expect.poll(requests, { timeout: 15_000 }).toBe(0);
  },
);

test(
  'each event of a group takes effect once while members and the leader are killed',
  LONG,
  async () => {
    const db = opened();
    await db.execute('CREATE TABLE done (n, attempt)');
    const numbers = [...Array(200).keys()];
    await db.txn(numbers.map((notify) => ({ topic: 'jobs', notify })));
    const member = (work: string) =>
      startApp(
        cluster.urls,
        `for await (const event of db.consume('jobs', 'g', { ttlMs: 1500 })) { say('took'); ${work} }`,
      );
    const stuck = member('await new Promise(() => {})');
    await stuck.says('took');
    const work = `await db.txn([event.receipt, { sql: 'INSERT INTO done VALUES (?, ?)', params: [event.value, event.attempt] }])
    .catch((error) => { if (error.code !== 'LOCK_LOST') throw error });`;
    const members = [member(work), member(work), member(work)];
    await Promise.any(members.map((one) => one.says('took')));
    for (const victim of [stuck, members[0]!]) victim.signal('SIGKILL');
    await (await cluster.leader()).stop('SIGKILL');
    await expect
      .poll(() => db.groups(), { timeout: 90_000 })
      .toMatchObject([{ waiting: 0, taken: 0, gaps: 0 }]);
    const done = await db.query<{ n: number; attempt: number }>('SELECT * FROM done ORDER BY n');
    expect(done.map(({ n }) => n)).toEqual(numbers);
    expect(done[0]!.attempt).toBeGreaterThan(1);
  },
);
