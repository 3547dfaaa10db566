/**
 * Measures tokens on one node: the cost of a cached check, throughput compared with the API secret,
 * and the latency of a light client during floods. Each flood runs in its own process. As a control
 * for CPU contention, floods also go "elsewhere": to a bare server or a second node.
 *
 *     npm run build && node bench/tokens.mjs [--seconds 3] [--only PATTERN] 2>/dev/null
 *
 * `--only` selects floods by name.
 */
import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { NodeGate } from '../dist/src/api/access/authentication.js';
import { DEFAULT_LIMITS } from '../dist/src/config/limits.js';
import { startNode } from '../dist/src/exports/index.js';
import { createNodePlatform } from '../dist/src/runtime/servers/platform.js';
import { closedLoop, median } from './support/closed-loop.mjs';
import { startNodes } from './support/cluster.mjs';

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '3' }, only: { type: 'string' } },
});
const SECRET = 'the-secret-of-this-bench';
const CHECKS = 100_000;
const ROUNDS = 5;
const SETTLE_MS = 400;
const BARE = `const server = http.createServer({ keepAliveTimeout: 600_000 }, (_, response) => response.writeHead(401).end());
  server.listen({ host: '127.0.0.1', port: 0, backlog: 4096 }, () => console.log(String(server.address().port)));`;
const read = (db) => db.query('SELECT a FROM t WHERE rowid = ?', [1]);
const write = (db) => db.execute('INSERT INTO t VALUES (?)', [1]);

function report(what, figures) {
  process.stdout.write(`${what.padEnd(50)} ${figures}\n`);
}

function loop(concurrency, call, parts = 1) {
  const until = performance.now() + (1000 * Number(values.seconds)) / parts;
  return closedLoop(concurrency, call, (now) => now < until);
}

async function checks() {
  const node = await startNode({ storage: 'memory', log: 'error' });
  const { token } = await node.client.tokens.create('app', { rights: ['read'], ttlMs: 3_600_000 });
  const gate = new NodeGate({
    service: node.service,
    platform: createNodePlatform(),
    limits: DEFAULT_LIMITS,
    secret: SECRET,
  });
  for (const [what, given] of Object.entries({ secret: SECRET, token })) {
    const times = [];
    for (let round = 0; round < 5; round++) {
      await gate.admit(given);
      // Each real request has its own string instance.
      const copies = JSON.parse(JSON.stringify(Array(CHECKS).fill(given)));
      const from = performance.now();
      for (const copy of copies) gate.admit(copy).needs('read');
      times.push(((performance.now() - from) * 1000) / CHECKS);
    }
    report(`check of a ${what}`, `${median(times).toFixed(2)} µs`);
  }
  await node.shutdown();
}

async function rates(urls, tokens) {
  for (const [what, token] of Object.entries(tokens)) {
    const db = connect(urls, { token });
    const [reads, writes] = [await loop(64, () => read(db)), await loop(64, () => write(db))];
    report(
      `${what}, concurrency 64`,
      `${reads.rate.toFixed(0)} reads/s, ${writes.rate.toFixed(0)} writes/s`,
    );
    await db.close();
  }
}

async function command(child, message) {
  child.send(message);
  return (await once(child, 'message'))[0];
}

/** Alternates between the floods and prints the medians. */
async function measureFloods(db, jobs) {
  const cases = [];
  for (const [what, job] of Object.entries(jobs)) {
    if (!new RegExp(values.only ?? '').test(what)) continue;
    const child = fork(new URL('tokens/floods.mjs', import.meta.url), [JSON.stringify(job)]);
    await once(child, 'message');
    cases.push({ what, child, rounds: [] });
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const { child, rounds } of cases) {
      await command(child, 'start');
      await sleep(SETTLE_MS);
      await command(child, 'count');
      const { p50, p99 } = await loop(1, () => write(db), ROUNDS);
      rounds.push({ p50, p99, floodRate: await command(child, 'count') });
      await command(child, 'stop');
    }
  }
  for (const { what, child, rounds } of cases) {
    child.kill();
    const [p50, p99, floodRate] = ['p50', 'p99', 'floodRate'].map((figure) =>
      median(rounds.map((round) => round[figure])),
    );
    report(
      `write during: ${what}`,
      `p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(1)} ms; flood: ${floodRate}/s`,
    );
  }
}

if (values.only === undefined) await checks();
const more = ['--secret-api', SECRET];
const nodes = [await startNodes([1], { more }), await startNodes([1], { more })];
const [url, otherUrl] = nodes.map(({ urls }) => urls[0]);
const admins = [url, otherUrl].map((one) => connect(one, { token: SECRET, timeoutMs: 30_000 }));
const bare = spawn(process.execPath, ['-e', BARE]);
try {
  const bareUrl = `http://127.0.0.1:${Number(await once(bare.stdout, 'data'))}`;
  const [token, otherToken] = await Promise.all(
    admins.map(async (admin) => {
      await admin.execute('CREATE TABLE t (a)');
      return (await admin.tokens.create('all', { rights: ['write'] })).token;
    }),
  );
  const onlyT = { rights: ['write'], tables: ['t'] };
  const { token: narrowed } = await admins[0].tokens.create('t', onlyT);
  await rates(url, { 'warm-up': narrowed });
  if (values.only === undefined) await rates(url, { secret: SECRET, token, narrowed });
  const modest = connect(url, { token: narrowed });
  const wrong = { wrongPerSecond: 10_000, sockets: 200 };
  await measureFloods(modest, {
    'no flood': {},
    'wrong tokens': { ...wrong, url },
    'wrong tokens on 4,000 sockets': { ...wrong, url, sockets: 4000 },
    'wrong tokens elsewhere': { ...wrong, url: bareUrl },
    "a token's flood": { url, token },
    "a token's flood elsewhere": { url: otherUrl, token: otherToken },
    "a token's stale reads": { url, token, reads: true },
    "the secret's flood": { url, token: SECRET },
  });
  await modest.close();
} finally {
  bare.kill('SIGKILL');
  for (const admin of admins) await admin.close();
  for (const { end } of nodes) await end();
}
