/**
 * What tokens cost: a check after the first, reads and writes beside those of the API secret, and what a modest client notices of
 * wrong tokens and of a flood. One node; whoever disturbs it is a process of its own.
 *
 *     npm run build && node bench/tokens.mjs [--seconds 3] 2>/dev/null
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { NodeGate } from '../dist/src/api/access/gate.js';
import { DEFAULT_LIMITS } from '../dist/src/config/limits.js';
import { startNode } from '../dist/src/exports/index.js';
import { createNodePlatform } from '../dist/src/runtime/servers/platform.js';
import { closedLoop, median } from './closed-loop.mjs';
import { startNodes } from './three-nodes.mjs';

const { values } = parseArgs({ options: { seconds: { type: 'string', default: '3' } } });
const SECRET = 'the-secret-of-this-bench';
const CHECKS = 100_000;
const read = (db) => db.query('SELECT a FROM t WHERE rowid = ?', [1]);
const write = (db) => db.execute('INSERT INTO t VALUES (?)', [1]);

function say(what, figures) {
  process.stdout.write(`${what.padEnd(34)} ${figures}\n`);
}

function loop(outstanding, call) {
  const until = performance.now() + 1000 * Number(values.seconds);
  return closedLoop(outstanding, call, (now) => now < until);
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
      // Each request brings a string of its own.
      const copies = JSON.parse(JSON.stringify(Array(CHECKS).fill(given)));
      const from = performance.now();
      for (const copy of copies) gate.admit(copy).needs('read');
      times.push(((performance.now() - from) * 1000) / CHECKS);
    }
    say(`check of a ${what}`, `${median(times).toFixed(2)} µs`);
  }
  await node.shutdown();
}

async function rates(urls, tokens) {
  for (const [what, token] of Object.entries(tokens)) {
    const db = connect(urls, { token });
    const [reads, writes] = [await loop(64, () => read(db)), await loop(64, () => write(db))];
    say(
      `${what}, 64 outstanding`,
      `${reads.rate.toFixed(0)} reads/s, ${writes.rate.toFixed(0)} writes/s`,
    );
    await db.close();
  }
}

async function beside(what, db, job) {
  const child = fork(new URL('token-floods.mjs', import.meta.url), [JSON.stringify(job)]);
  await once(child, 'message');
  await sleep(job.url ? 2000 : 0);
  child.send('count');
  await once(child, 'message');
  const { rate: own, p50, p99 } = await loop(1, () => write(db));
  child.send('count');
  const [rate] = await once(child, 'message');
  child.kill();
  await once(child, 'exit');
  say(
    `a write beside ${what}`,
    `mean ${(1000 / own).toFixed(2)} ms, p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(2)} ms; those: ${rate}/s`,
  );
}

await checks();
const { urls, end } = await startNodes([1], { more: ['--secret-api', SECRET] });
const admin = connect(urls, { token: SECRET, timeoutMs: 30_000 });
try {
  await admin.execute('CREATE TABLE t (a)');
  const { token } = await admin.tokens.create('all', { rights: ['write'] });
  const { token: narrowed } = await admin.tokens.create('t', { rights: ['write'], tables: ['t'] });
  await rates(urls, { 'warm-up': narrowed, secret: SECRET, token, narrowed });
  const modest = connect(urls, { token: narrowed });
  await beside('nothing', modest, {});
  await beside('wrong tokens', modest, { url: urls[0], wrongPerSecond: 10_000 });
  await beside("a token's flood", modest, { url: urls[0], token });
  await beside("the secret's flood", modest, { url: urls[0], token: SECRET });
  await modest.close();
} finally {
  await admin.close();
  await end();
}
