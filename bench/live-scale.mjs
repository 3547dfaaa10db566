/**
 * Compares a node's CPU time per write under many live queries with that of release 0.5, which reruns every query of a
 * written table. Both nodes have the same data, and take turns. Exits with 1 if a ratio misses its goal.
 *
 *     npm run build && node bench/live-scale.mjs [adjacent] [scattered] [few] [scans] [polls] [--subscribers 5000] [--rounds 4]
 */
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { missedGoal, record } from './support/record.mjs';
import { releasedRoot } from './support/released.mjs';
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
const BUILDS = [join(import.meta.dirname, '..'), releasedRoot('0.5')];

/** `writes` are per round, for this build and for 0.5. Our mean depends on rare page splits, so it needs more writes. */
const CASES = {
  adjacent: {
    subscribers: SUBSCRIBERS,
    writes: [50, 1],
    goals: { update: 1 / 50, append: 1 / 10 },
  },
  scattered: {
    subscribers: SUBSCRIBERS,
    writes: [50, 1],
    goals: { update: 1 / 20, append: 1 / 10 },
  },
  few: { subscribers: 10, writes: [300, 300], goals: { update: 1.1 } },
  scans: { subscribers: 50, writes: [100, 100], sql: SCAN, goals: { update: 1.1 } },
};

function start(build) {
  return startStepProcess(new URL('live/node.mjs', import.meta.url), build);
}

function report(name, [ours, base], goal) {
  const ratio = ours.ms / base.ms;
  record(name, { ms: ours.ms, baseMs: base.ms, runs: ours.runs, ratio, goal });
  const [now, then] = [ours, base].map(
    ({ ms, runs }) => `${ms.toFixed(2)} ms, ${runs.toFixed(1)} runs`,
  );
  console.log(`${name}: ${now}; 0.5: ${then}; ratio ${ratio.toFixed(3)}, goal ${goal ?? 'none'}`);
  if (ratio > goal) missedGoal();
}

async function measureWrites(name, nodes) {
  const { subscribers, writes, goals, sql = INDEXED } = CASES[name];
  for (const [at, { call }] of nodes.entries()) {
    await call('fill', subscribers, name === 'scattered' ? name : 'adjacent');
    await call('subscribe', sql);
    await call('write', 'update', writes[at]);
  }
  for (const [kind, goal] of Object.entries(goals)) {
    const means = nodes.map(() => ({ ms: 0, runs: 0 }));
    for (let round = 0; round < ROUNDS; round++) {
      for (const [at, { call }] of nodes.entries()) {
        const { ms, runs } = await call('write', kind, writes[at]);
        means[at].ms += ms / (ROUNDS * writes[at]);
        means[at].runs += runs / (ROUNDS * writes[at]);
      }
    }
    report(`${name} ${kind}`, means, goal);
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
  const nodes = await Promise.all(BUILDS.map(start));
  if (name === 'polls') report(name, await Promise.all(nodes.map(measurePolls)));
  else await measureWrites(name, nodes);
  for (const node of nodes) await node.stop();
}
