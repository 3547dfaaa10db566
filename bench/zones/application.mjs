/** The application in one zone. It reads commands from stdin and writes their results to stdout, as lines of JSON. */
import { writeFileSync } from 'node:fs';
import process from 'node:process';
import { createInterface } from 'node:readline';
import pg from 'pg';
import { latenciesOf } from '../support/closed-loop.mjs';
import { fillStatements, loadsOf, rowCount, TOTALS_AGREE } from './shop.mjs';

const { id, port, nodes, dataDir, postgresPort, build, orm, cacheMib } = JSON.parse(
  process.argv[2],
);
const { startNode } = await import(`${build}/index.js`);
const { client } = await startNode({
  id,
  nodes,
  listen: `127.0.0.1:${port}`,
  dataDir,
  log: 'error',
  limits: cacheMib ? { pageCacheBytes: cacheMib * 2 ** 20 } : {},
});
await client.ready({ timeoutMs: 60_000 });
const pool = new pg.Pool({
  host: '127.0.0.1',
  port: postgresPort,
  user: 'bench',
  database: 'postgres',
  max: 16,
  idleTimeoutMillis: 0,
});

const { onQuorlite, onPostgres } = await import(`./${orm}.mjs`);
const rows = rowCount(cacheMib);
const sides = {
  quorlite: loadsOf(await onQuorlite(client, await import(`${build}/${orm}.js`)), rows),
  postgres: loadsOf(await onPostgres(pool), rows),
};
let profiler;

const COMMANDS = {
  async fill() {
    for (const sql of fillStatements('INTEGER PRIMARY KEY', cacheMib)) await client.batch(sql);
    for (const sql of fillStatements('serial PRIMARY KEY', cacheMib)) await pool.query(sql);
    await pool.query('ANALYZE');
  },
  async configure(readLeaseMs) {
    await client.settings.set({ readLeaseMs });
    const { leader } = await client.cluster.status();
    if (leader !== id) await client.cluster.transfer(id);
  },
  /** Without callers, it only measures the CPU time of its node. */
  async run({ side, load, callers, ms }) {
    const before = process.cpuUsage();
    const began = performance.now();
    const [latencies] = await Promise.all([
      latenciesOf(callers, sides[side][load], (now) => now < began + ms),
      new Promise((resolve) => setTimeout(resolve, ms)),
    ]);
    const rate = (latencies.length / (performance.now() - began)) * 1000;
    const after = process.cpuUsage();
    return { rate, latencies, cpuUs: after.user + after.system - before.user - before.system };
  },
  async checkTotals() {
    if (!(await client.queryValue(TOTALS_AGREE))) throw new Error("Quorlite's totals differ");
    if (!(await pool.query(TOTALS_AGREE)).rows[0].agree)
      throw new Error("PostgreSQL's totals differ");
  },
  async startProfile() {
    const { Session } = await import('node:inspector/promises');
    profiler = new Session();
    profiler.connect();
    await profiler.post('Profiler.enable');
    await profiler.post('Profiler.start');
  },
  async saveProfile(path) {
    const { profile } = await profiler.post('Profiler.stop');
    profiler.disconnect();
    writeFileSync(path, JSON.stringify(profile));
  },
};

console.log('"ready"');
for await (const line of createInterface({ input: process.stdin })) {
  const [command, argument] = JSON.parse(line);
  process.stdout.write(`${JSON.stringify((await COMMANDS[command](argument)) ?? null)}\n`);
}
process.exit();
