/**
 * Measures Drizzle's overhead over the plain client, in alternating rounds on three nodes.
 *
 *     node bench/drizzle.mjs [--calls 500] [--rounds 7] [--concurrency 1]
 */
import { parseArgs } from 'node:util';
import { eq, sql } from 'drizzle-orm';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
import { connect } from '../dist/node/client.js';
import { drizzle } from '../dist/node/drizzle.js';
import { startThree } from './support/cluster.mjs';

const DEFAULTS = { calls: '500', rounds: '7', concurrency: '1' };
const options = Object.fromEntries(
  Object.entries(DEFAULTS).map(([name, given]) => [name, { type: 'string', default: given }]),
);
const { values } = parseArgs({ options });
const [calls, rounds, concurrency] = Object.keys(DEFAULTS).map((name) => Number(values[name]));

const users = sqliteTable('users', { id: integer().primaryKey(), name: text(), age: integer() });
const INSERT = 'INSERT INTO users (name, age) VALUES (?, ?)';
const SELECT = 'SELECT id, name, age FROM users';

/** Each workload has up to three variants: plain, built by Drizzle per call, and prepared. */
function workloads(client) {
  const db = drizzle(client);
  const insert = (on, age) => on.insert(users).values({ name: 'ada', age });
  const one = (on, id) => on.select().from(users).where(eq(users.id, id));
  const page = (on) => on.select().from(users).limit(100);
  function through(build) {
    const prepared = build(db, sql.placeholder('i')).prepare();
    return [(i) => build(db, i), (i) => prepared.execute({ i })];
  }
  return {
    INSERT: [(i) => client.execute(INSERT, ['ada', i]), ...through(insert)],
    'one row': [(i) => client.query(`${SELECT} WHERE id = ?`, [i]), ...through(one)],
    '100 rows': [() => client.query(`${SELECT} LIMIT ?`, [100]), ...through(page)],
    transaction: [
      async (i) => {
        const tx = await client.begin({ mode: 'immediate' });
        await tx.query(`${SELECT} WHERE id = ?`, [i]);
        await tx.execute(INSERT, ['ada', i]);
        await tx.commit();
      },
      (i) => db.transaction((tx) => one(tx, i).then(() => insert(tx, i))),
    ],
  };
}

/** Microseconds per call. */
async function time(call) {
  let next = 1;
  async function loop() {
    while (next <= calls) await call(next++);
  }
  const start = performance.now();
  await Promise.all(Array.from({ length: concurrency }, loop));
  return ((performance.now() - start) * 1000) / calls;
}

function median(numbers) {
  return numbers.toSorted((a, b) => a - b)[numbers.length >> 1];
}

const cluster = await startThree();
const client = connect(cluster.urls);
try {
  await client.execute('CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, age INTEGER)');
  process.stdout.write('| | plain client | drizzle | drizzle, prepared |\n|---|---|---|---|\n');
  for (const [name, ways] of Object.entries(workloads(client))) {
    const times = ways.map(() => []);
    for (const way of ways) await time(way);
    for (let round = 0; round < rounds; round++) {
      for (const [i, way] of ways.entries()) times[i].push(await time(way));
    }
    const [plain, ...others] = times;
    const [built, prepared = ''] = others.map(
      (all) => `${median(all.map((one, i) => one / plain[i])).toFixed(2)}×`,
    );
    process.stdout.write(`| ${name} | ${median(plain).toFixed(0)} µs | ${built} | ${prepared} |\n`);
  }
} finally {
  await client.close();
  await cluster.end();
}
