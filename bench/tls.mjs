/**
 * Measures the write throughput cost of TLS, alternating between a plaintext and an encrypted
 * three-node cluster. The encrypted cluster is measured with a plaintext client and with a TLS
 * client.
 *
 *     node bench/tls.mjs [--rounds 9] [--seconds 2] [--sync durable] [--concurrency 64]
 */
import { randomBytes } from 'node:crypto';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/index.js';
import { closedLoop, median } from './support/closed-loop.mjs';
import { startNodes } from './support/cluster.mjs';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '9' },
    seconds: { type: 'string', default: '2' },
    sync: { type: 'string', default: 'durable' },
    concurrency: { type: 'string', default: '64' },
  },
});
const WARM_ROUNDS = 3;
const secret = randomBytes(24).toString('hex');
const tls = { auto: true, secret };
const more = ['--secret-raft', secret, '--sync', values.sync];

/** Creates the table and returns the leader's URL. */
async function prepare({ urls }, options) {
  const db = connect(urls, { timeoutMs: 60_000, ...options });
  await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, n INTEGER)');
  const { leader } = await db.cluster.status();
  await db.close();
  return urls[leader - 1];
}

async function rateOf(db) {
  const end = performance.now() + values.seconds * 1000;
  const write = () => db.execute('INSERT INTO t (name, n) VALUES (?, ?)', ['some name', 7]);
  return (await closedLoop(Number(values.concurrency), write, (now) => now < end)).rate;
}

const plain = await startNodes([1, 2, 3], { more });
// Nodes dial https:// URLs with TLS; `allowPlain` is for the client.
const secure = await startNodes([1, 2, 3], {
  scheme: 'https',
  more: [...more, '--tls', 'auto,allowPlain=true'],
});
try {
  const leader = await prepare(secure, { tls });
  const ways = [
    ['plain', await prepare(plain)],
    ['TLS between nodes', leader.replace('https', 'http')],
    ['TLS from the client too', leader, { tls }],
  ].map(([name, url, options]) => ({
    name,
    db: connect(url, { followLeader: false, ...options }),
    rates: [],
  }));
  for (let round = -WARM_ROUNDS; round < values.rounds; round++) {
    for (const { db, rates } of round % 2 ? ways.toReversed() : ways) {
      const rate = await rateOf(db);
      if (round >= 0) rates.push(rate);
    }
  }
  for (const { name, db, rates } of ways) {
    const costs = rates.map((rate, i) => Math.round(100 * (1 - rate / ways[0].rates[i])));
    const cost = `costs ${median(costs)} % (${Math.min(...costs)} to ${Math.max(...costs)})`;
    console.log(`${name.padEnd(24)} ${Math.round(median(rates))} writes/s, ${cost}`);
    await db.close();
  }
} finally {
  await Promise.all([plain.end(), secure.end()]);
}
