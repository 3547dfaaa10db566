/**
 * One node of `live-scale.mjs`. Each message calls one of `STEPS`.
 * Its subscribers call the node's service directly and never time out, so the CPU time of a write includes no idle polls.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from '../../dist/node/index.js';
import { freePort } from '../support/free-port.mjs';

const ROWS_PER_ROOM = 20;
const HOUR_MS = 3_600_000;

const url = `http://127.0.0.1:${await freePort()}`;
// On a busy machine, a rerun may wait long for a reader thread.
const limits = { readDeadlineMs: 300_000 };
const node = await startNode({ id: 1, nodes: { 1: url }, storage: 'memory', log: 'error', limits });
const db = node.client;
let rooms = 0;
let results = 0;
let seed = 1;

function randomBelow(limit) {
  seed = (seed * 48_271) % 2_147_483_647;
  return seed % limit;
}

const WRITES = {
  update: () =>
    db.execute('UPDATE posts SET n = n + 1 WHERE id = ?', [randomBelow(rooms * ROWS_PER_ROOM)]),
  append: () =>
    db.execute('INSERT INTO posts VALUES (NULL, ?, 10, hex(randomblob(20)))', [randomBelow(rooms)]),
};

function subscribe(sql, room) {
  // One positional integer below 2^14, as `src/wire/value.ts` encodes it.
  const encoded = Uint8Array.of(1, 1, 1, ...(room < 128 ? [room] : [room | 128, room >> 7]));
  function poll(version) {
    const params = [sql, encoded, version, HOUR_MS];
    const next = {
      sql: 'query.live',
      call: true,
      params,
      consistency: 'stale',
      timeoutMs: HOUR_MS,
    };
    node.service.query(next, (error, result) => {
      if (error) {
        console.error(error);
        process.exit(1);
      }
      results++;
      queueMicrotask(() => poll(JSON.parse(result.rows[0][0]).version));
    });
  }
  poll('');
}

/** Reruns keep the event loop busy until the last one. */
async function untilIdle() {
  const before = performance.nodeTiming.idleTime;
  while (performance.nodeTiming.idleTime === before) await sleep(2);
}

function runCount() {
  return node.service.metrics().find(({ name }) => name === 'quorlite_live_query_runs_total').value;
}

async function measure(work) {
  const runsBefore = runCount();
  const cpuBefore = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(cpuBefore);
  return { ms: (user + system) / 1000, runs: runCount() - runsBefore };
}

const STEPS = {
  async fill(count, layout) {
    rooms = count;
    const room = layout === 'adjacent' ? `value / ${ROWS_PER_ROOM}` : `value * 7919 % ${rooms}`;
    await db.batch(
      `
      CREATE TABLE posts (id INTEGER PRIMARY KEY, room, n, text);
      CREATE INDEX posts_room ON posts (room);
      INSERT INTO posts SELECT value, ${room}, 10, hex(randomblob(20))
        FROM generate_series(0, ${rooms * ROWS_PER_ROOM - 1})`,
      { timeoutMs: 60_000 },
    );
    return url;
  },
  async subscribe(sql) {
    for (let room = 0; room < rooms; room++) subscribe(sql, room);
    while (results < rooms) await sleep(2);
  },
  write: (kind, count) =>
    measure(async () => {
      for (let done = 0; done < count; done++) {
        const before = results;
        await WRITES[kind]();
        // Each write changes one result.
        do await untilIdle();
        while (results === before);
      }
    }),
  rest: (ms) => measure(() => sleep(ms)),
};

process.on('message', async ([step, ...args]) => process.send([await STEPS[step](...args)]));
process.on('disconnect', () => process.exit());
process.send([]);
