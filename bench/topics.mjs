/**
 * Measures topics on three nodes: write throughput with 1,000 idle listeners, fan-out to 1,000
 * listeners with one WebSocket each, their recovery time after failover, and consumer group
 * throughput.
 *
 *     npm run build && node bench/topics.mjs [--seconds 4]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../dist/node/client.js';
import { startThree } from './support/cluster.mjs';

const at = process.argv.indexOf('--seconds');
const seconds = at < 0 ? 4 : Number(process.argv[at + 1]);
const LISTENERS = 1000;
const CONCURRENCY = 16;

const cluster = await startThree();
const client = connect(cluster.urls, { timeoutMs: 60_000 });
await client.execute('CREATE TABLE t (a)');

/** Prints calls of `run` per second, or the growth of `count` per second if it is given. */
async function rate(what, run, concurrency = CONCURRENCY, count = undefined) {
  let calls = 0;
  const before = count?.() ?? 0;
  const from = performance.now();
  const until = from + seconds * 1000;
  const work = async (_, worker) => {
    for (; performance.now() < until; calls++) await run(worker);
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  const done = count === undefined ? calls : count() - before;
  const perSecond = Math.round((done / (performance.now() - from)) * 1000);
  process.stdout.write(`${what.padEnd(40)} ${perSecond.toLocaleString('en')}/s\n`);
}

const insert = () => client.execute('INSERT INTO t VALUES (1)');
const notify = (topic) => () => client.notify(topic, { id: 7 });

/** Starts the listeners, and returns a function that closes them. */
async function listen(topic, heard) {
  const clients = Array.from({ length: LISTENERS }, () => connect(cluster.urls));
  await Promise.all(clients.map((one) => one.ready({ timeoutMs: 60_000 })));
  for (const one of clients) {
    const loop = async () => {
      for await (const { value } of one.listen(topic)) heard(value);
    };
    // The loop rejects when its client closes.
    loop().catch(() => {});
  }
  await sleep(2000);
  return () => Promise.all(clients.map((one) => one.close()));
}

try {
  await rate('warm up', insert);
  await rate('INSERT', insert);
  await rate('notify', notify('busy'));
  const members = Array.from({ length: CONCURRENCY }, () => client.consume('busy', 'group'));
  await rate(`events to a group of ${CONCURRENCY}`, (worker) => members[worker].next());
  await Promise.all(members.map((member) => member.return()));
  let end = await listen('quiet', () => {});
  await rate(`INSERT with ${LISTENERS} listeners`, insert);
  await rate(`notify with ${LISTENERS} listeners`, notify('busy'));
  await end();
  let heard = 0;
  let resumed = 0;
  end = await listen('heard', (value) => (value === 'after' ? resumed++ : heard++));
  await rate(
    'sequential events to all listeners',
    async () => {
      const all = heard + LISTENERS;
      await notify('heard')();
      while (heard < all) await sleep(1);
    },
    1,
    () => heard,
  );
  await rate(`events to ${LISTENERS} listeners`, notify('heard'), 4, () => heard);
  await cluster.kill((await client.status()).leader);
  const killedAt = performance.now();
  await client.notify('heard', 'after');
  while (resumed < LISTENERS) await sleep(10);
  const ms = Math.round(performance.now() - killedAt);
  process.stdout.write(`${'all listeners resume after failover'.padEnd(40)} ${ms} ms\n`);
  await end();
} finally {
  await client.close();
  await cluster.end();
}
