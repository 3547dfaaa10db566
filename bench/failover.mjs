/**
 * Measures failover: repeatedly kills the leader of three nodes and reports the longest gap between
 * the writes of one client. With `--freeze`, the leader gets SIGSTOP instead. Like a lost machine, it
 * then sends nothing and closes no connection.
 *
 *     npm run build && node bench/failover.mjs [--rounds 24] [--freeze]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../dist/node/client.js';
import { startThree } from './support/cluster.mjs';
import { record } from './support/record.mjs';

const at = process.argv.indexOf('--rounds');
const rounds = at < 0 ? 24 : Number(process.argv[at + 1]);
const freezes = process.argv.includes('--freeze');
/** Delay between two writes. */
const PAUSE_MS = 2;
const STEADY_MS = 1500;

const cluster = await startThree();
const db = connect(cluster.urls, { timeoutMs: 30_000 });
await db.execute('CREATE TABLE t (a)');

async function leader() {
  for (;;) {
    const { members } = await db.cluster.status();
    const found = members.find(({ role }) => role === 'leader');
    if (found) return found.id;
    await sleep(50);
  }
}

/** Kills the leader under load. Returns the longest gap between writes after the kill, in ms. */
async function measureFailover() {
  const id = await leader();
  let killed = Number.POSITIVE_INFINITY;
  let longest = 0;
  let writes = true;
  const writer = (async () => {
    let last = performance.now();
    while (writes) {
      await db.execute('INSERT INTO t VALUES (1)');
      const now = performance.now();
      if (now > killed) longest = Math.max(longest, now - Math.max(last, killed));
      last = now;
      await sleep(PAUSE_MS);
    }
  })();
  await sleep(STEADY_MS);
  killed = performance.now();
  process.kill(cluster.pid(id), freezes ? 'SIGSTOP' : 'SIGKILL');
  await sleep(STEADY_MS);
  writes = false;
  await writer.finally(() => cluster.kill(id));
  cluster.start(id);
  await sleep(STEADY_MS);
  return Math.round(longest);
}

const pauses = [];
for (let round = 0; round < rounds; round++) pauses.push(await measureFailover());
pauses.sort((a, b) => a - b);
record('pause', { median: pauses[rounds >> 1], longest: pauses.at(-1) });
process.stdout.write(
  `ms without a write: median ${pauses[rounds >> 1]}, longest ${pauses.at(-1)} of ${rounds}\n`,
);
await db.close();
await cluster.end();
