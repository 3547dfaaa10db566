/**
 * Measures the latency added by `quorlite proxy`, alternating between direct and proxied calls to
 * the leader. A bare TCP relay shows the cost of any extra hop on this machine.
 *
 *     node bench/proxy.mjs [--ms 4000] [--warm 20000]
 *
 * `--ms` is the duration and `--warm` the number of warm-up calls, per workload and route.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/index.js';
import { closedLoop, median } from './support/closed-loop.mjs';
import { startThree } from './support/cluster.mjs';

const MAIN = fileURLToPath(new URL('../dist/node/quorlite.js', import.meta.url));
const GOAL_US = 150;
const ROUNDS = 7;
const { values } = parseArgs({
  options: { ms: { type: 'string', default: '4000' }, warm: { type: 'string', default: '20000' } },
});
const agent = new Agent({ keepAlive: true });
const READ = 'SELECT v FROM t WHERE id = 1';
const WRITE = 'UPDATE t SET v = v + 1 WHERE id = 1';
const CALLS = {
  'WebSocket, stale read': ({ db }) => db.query(READ, [], { consistency: 'stale' }),
  'WebSocket, write': ({ db }) => db.execute(WRITE),
  'HTTP, stale read': ({ url }) => post(`${url}/v1/query`, { sql: READ, consistency: 'stale' }),
  'HTTP, write': ({ url }) => post(`${url}/v1/execute`, { sql: WRITE }),
};

const RELAY = `const options = { host: '127.0.0.1', port: Number(process.argv[1]), noDelay: true };
  const server = net.createServer(options, (near) => stream.pipeline(near, net.connect(options), near, () => {}));
  server.listen(0, options.host, () => console.log(String(server.address().port)));`;

async function post(url, body) {
  const headers = { 'content-type': 'application/json' };
  const sent = request(url, { method: 'POST', agent, headers }).end(JSON.stringify(body));
  const [response] = await once(sent, 'response');
  if (response.statusCode !== 200) throw new Error(`${url} returned ${response.statusCode}`);
  await once(response.resume(), 'end');
}

/** Unoptimized code takes three times as long, and proxied reads pass through more processes. */
function warmUp(call) {
  let left = Number(values.warm);
  return closedLoop(32, call, () => left-- > 0);
}

/** Returns the median for each route. */
async function compare(ways, call, concurrency, figure) {
  const seen = ways.map(() => []);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [i, way] of ways.entries()) {
      const end = performance.now() + Number(values.ms) / ROUNDS;
      const result = await closedLoop(
        concurrency,
        () => call(way),
        (now) => now < end,
      );
      seen[i].push(result[figure]);
    }
  }
  return seen.map(median);
}

const cluster = await startThree();
const db = connect(cluster.urls);
await db.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 0)');
const flags = ['--listen', '127.0.0.1:0', '--log', 'error', '--json'];
const proxy = spawn(process.execPath, [MAIN, 'proxy', ...cluster.urls, ...flags], {
  stdio: ['ignore', 'pipe', 'inherit'],
});
const { leaderUrl } = await db.cluster.status();
const relay = spawn(process.execPath, ['-e', RELAY, new URL(leaderUrl).port]);
try {
  const relayUrl = `http://127.0.0.1:${Number(await once(relay.stdout, 'data'))}`;
  const { url } = JSON.parse(await once(proxy.stdout, 'data')).ready;
  const ways = [
    { url: leaderUrl, db },
    { url, db: connect(url) },
    { url: relayUrl, db: connect(relayUrl) },
  ];
  for (const [name, call] of Object.entries(CALLS)) {
    for (const way of ways) await warmUp(() => call(way));
    const rates = (await compare(ways.slice(0, 2), call, 64, 'rate')).map(Math.round);
    const [direct, through, relayed] = (await compare(ways, call, 1, 'p50')).map((ms) =>
      Math.round(ms * 1000),
    );
    const added = `${through - direct} µs added (goal: under ${GOAL_US}; bare TCP relay: ${relayed - direct})`;
    const busy = `concurrency 64: ${rates.join(' → ')} per second`;
    process.stdout.write(`${name.padEnd(22)} ${direct} → ${through} µs, ${added}; ${busy}\n`);
  }
  await Promise.all(ways.map((way) => way.db.close()));
} finally {
  agent.destroy();
  relay.kill('SIGKILL');
  proxy.kill('SIGKILL');
  await cluster.end();
}
