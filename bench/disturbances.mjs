/**
 * Measures write latency during checkpoints and restarts, on three nodes.
 *
 *     npm run build && node bench/disturbances.mjs [checkpoint] [restart] [--rounds 5] [--mib 16]
 *       [--checkout OTHER]
 *
 * - `checkpoint`: p99 before and while all nodes checkpoint `--mib` of changed pages.
 * - `restart`: the slowest write between the signal and the node becoming ready again.
 * - `--checkout`: runs the nodes from another built checkout.
 */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { endAll } from './peers/processes.mjs';
import { serve, token } from './peers/quorlite.mjs';
import { CREATE, INSERT, nextRow } from './peers/workload.mjs';
import { closedLoop, median } from './support/closed-loop.mjs';

const CONCURRENCY = 16;
const WARM_UP_MS = 3000;
const STEADY_MS = 500;
const PAGES_PER_MIB = 256;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    mib: { type: 'string', default: '16' },
    checkout: { type: 'string', default: resolve(import.meta.dirname, '..') },
  },
});

async function writeDuring(work) {
  let running = true;
  const insert = () => db.execute(INSERT, nextRow());
  const [seen] = await Promise.all([
    closedLoop(CONCURRENCY, insert, () => running),
    work.finally(() => {
      running = false;
    }),
  ]);
  return seen;
}

async function checkpoint() {
  const each = urls.map((url) => connect(url, { token, followLeader: false }));
  const onAll = () => Promise.all(each.map((node) => node.snapshot()));
  await db.execute('CREATE TABLE pages (round, filler)');
  const many = Array.from({ length: PAGES_PER_MIB }, () => [0]);
  for (let mib = 0; mib < Number(flags.mib); mib++) {
    await db.txn([{ sql: 'INSERT INTO pages VALUES (?, zeroblob(4000))', many }]);
  }
  await onAll();
  const rounds = [];
  for (let round = 1; round <= Number(flags.rounds); round++) {
    await db.execute('UPDATE pages SET round = ?', [round], { slow: true });
    await sleep(STEADY_MS);
    const without = (await writeDuring(sleep(2 * STEADY_MS))).p99;
    const started = performance.now();
    const during = (await writeDuring(onAll())).p99;
    rounds.push({ without, during, ratio: during / without, ms: performance.now() - started });
  }
  const of = (key) => median(rounds.map((round) => round[key])).toFixed(1);
  process.stdout.write(
    `checkpoint of ${of('ms')} ms: p99 ${of('during')} ms, without ${of('without')} ms, ratio ${of('ratio')}\n`,
  );
  for (const node of each) await node.close();
}

async function restart() {
  for (const signal of ['SIGTERM', 'SIGKILL']) {
    for (const role of ['follower', 'leader']) {
      const longest = [];
      for (let round = 0; round < Number(flags.rounds); round++) {
        const { leader } = await db.cluster.status();
        const id = role === 'leader' ? leader : (leader % 3) + 1;
        const work = cluster.restart(id, signal).then(() => sleep(STEADY_MS));
        longest.push(Math.round((await writeDuring(work)).max));
      }
      process.stdout.write(
        `restart, ${signal} to a ${role}: longest write ${longest.join(', ')} ms\n`,
      );
    }
  }
}

const PARTS = { checkpoint, restart };
const unknown = positionals.find((name) => !Object.hasOwn(PARTS, name));
if (unknown) throw new Error(`unknown part ${unknown}; known: checkpoint, restart`);
const cluster = await serve(resolve(flags.checkout), [1, 2, 3]);
const urls = Object.values(cluster.nodes);
const db = connect(urls, { token });
await db.execute(CREATE);
await writeDuring(sleep(WARM_UP_MS));
for (const name of positionals.length > 0 ? positionals : Object.keys(PARTS)) await PARTS[name]();
await db.close();
endAll();
