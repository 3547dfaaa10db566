/**
 * Measures a node's CPU time per write under many live queries, and how many of them a write reruns.
 *
 *     npm run build && node bench/live-scale.mjs [adjacent] [scattered] [few] [scans] [polls] [--subscribers 5000] [--rounds 4]
 */
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { record } from './support/record.mjs';
import { startStepProcess } from './support/step-process.mjs';

const INDEXED = 'SELECT id, n, text FROM posts WHERE room = ? ORDER BY id DESC LIMIT 20';
const SCAN = 'SELECT sum(n) FROM posts NOT INDEXED WHERE room = ?';
const POLL_MS = 5000;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    subscribers: { type: 'string', default: '5000' },
    rounds: { type: 'string', default: '4' },
  },
});
const SUBSCRIBERS = Number(flags.subscribers);
const ROUNDS = Number(flags.rounds);

/** `writes` are per round. The mean depends on rare page splits, so it needs many of them. */
const CASES = {
  adjacent: { subscribers: SUBSCRIBERS, writes: 50, kinds: ['update', 'append'] },
  scattered: { subscribers: SUBSCRIBERS, writes: 50, kinds: ['update', 'append'] },
  few: { subscribers: 10, writes: 300, kinds: ['update'] },
  scans: { subscribers: 50, writes: 100, kinds: ['update'], sql: SCAN },
};

function report(name, { ms, runs }) {
  record(name, { ms, runs });
  console.log(`${name}: ${ms.toFixed(2)} ms, ${runs.toFixed(1)} runs`);
}

async function measureWrites(name, { call }) {
  const { subscribers, writes, kinds, sql = INDEXED } = CASES[name];
  await call('fill', subscribers, name === 'scattered' ? name : 'adjacent');
  await call('subscribe', sql);
  await call('write', 'update', writes);
  const count = ROUNDS * writes;
  for (const kind of kinds) {
    const { ms, runs } = await call('write', kind, count);
    report(`${name} ${kind}`, { ms: ms / count, runs: runs / count });
  }
}

/** Returns the node's CPU time and runs per second, while 1,000 remote subscribers wait. */
async function measurePolls({ call }) {
  const url = await call('fill', 1000, 'adjacent');
  const clients = [0, 1].map(() => connect(url, { timeoutMs: 120_000 }));
  for (let room = 0; room < 1000; room++) {
    const live = clients[room % 2].live(INDEXED, [room]);
    await live.next();
    // It ends when its client closes.
    live.next().catch(() => {});
  }
  await call('rest', POLL_MS);
  const { ms, runs } = await call('rest', POLL_MS);
  await Promise.all(clients.map((client) => client.close()));
  return { ms: (1000 * ms) / POLL_MS, runs: (1000 * runs) / POLL_MS };
}

for (const name of positionals.length > 0 ? positionals : [...Object.keys(CASES), 'polls']) {
  const node = await startStepProcess(new URL('live/node.mjs', import.meta.url));
  if (name === 'polls') report(name, await measurePolls(node));
  else await measureWrites(name, node);
  await node.stop();
}
