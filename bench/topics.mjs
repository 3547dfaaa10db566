/**
 * What topics cost, and how fast they are: writes per second beside 1,000 listeners of another topic, and events that 1,000 listeners get
 * per second, each over a WebSocket of its own; how soon all of them go on after the leader's death; events that a group handles.
 * Three processes; clients ask the leader.
 *
 *     npm run build && node bench/topics.mjs [--seconds 4]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../dist/node/client.js';
import { startThree } from './three-nodes.mjs';

const at = process.argv.indexOf('--seconds');
const seconds = at < 0 ? 4 : Number(process.argv[at + 1]);
const LISTENERS = 1000;
const OUTSTANDING = 16;

const cluster = await startThree();
const client = connect(cluster.urls, { timeoutMs: 60_000 });
await client.execute('CREATE TABLE t (a)');

/** How often per second `count` grows while `run` is called, so many times at once. */
async function rate(what, run, outstanding = OUTSTANDING, count = undefined) {
  let calls = 0;
  const before = count?.() ?? 0;
  const from = performance.now();
  const until = from + seconds * 1000;
  const work = async (_, worker) => {
    for (; performance.now() < until; calls++) await run(worker);
  };
  await Promise.all(Array.from({ length: outstanding }, work));
  const done = count === undefined ? calls : count() - before;
  const perSecond = Math.round((done / (performance.now() - from)) * 1000);
  process.stdout.write(`${what.padEnd(40)} ${perSecond.toLocaleString('en')}/s\n`);
}

const insert = () => client.execute('INSERT INTO t VALUES (1)');
const notify = (topic) => () => client.notify(topic, { id: 7 });

/** Listens with clients of its own until they are closed. */
async function listen(topic, heard) {
  const clients = Array.from({ length: LISTENERS }, () => connect(cluster.urls));
  await Promise.all(clients.map((one) => one.ready({ timeoutMs: 60_000 })));
  for (const one of clients) {
    const loop = async () => {
      for await (const { value } of one.listen(topic)) heard(value);
    };
    // It ends with its client.
    loop().catch(() => {});
  }
  await sleep(2000);
  return () => Promise.all(clients.map((one) => one.close()));
}

try {
  await rate('warm up', insert);
  await rate('INSERT', insert);
  await rate('notify', notify('busy'));
  const members = Array.from({ length: OUTSTANDING }, () => client.consume('busy', 'group'));
  await rate(`events to a group of ${OUTSTANDING}`, (worker) => members[worker].next());
  await Promise.all(members.map((member) => member.return()));
  let end = await listen('quiet', () => {});
  await rate(`INSERT beside ${LISTENERS} listeners`, insert);
  await rate(`notify beside ${LISTENERS} listeners`, notify('busy'));
  await end();
  let heard = 0;
  let wentOn = 0;
  end = await listen('heard', (value) => (value === 'after' ? wentOn++ : heard++));
  await rate(
    'one event at a time to all of them',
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
  while (wentOn < LISTENERS) await sleep(10);
  const ms = Math.round(performance.now() - killedAt);
  process.stdout.write(`${"all go on after the leader's death".padEnd(40)} ${ms} ms\n`);
  await end();
} finally {
  await client.close();
  await cluster.end();
}
