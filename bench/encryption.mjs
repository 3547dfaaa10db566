/**
 * Measures a node with and without `encryptionKey`, in pairs: writes, cached reads, a restart, and
 * a scan after that restart. Prints medians, and the median ratio of each pair.
 *
 *     npm run build && node bench/encryption.mjs [--pairs 5] [--seconds 2] [--mib 128]
 *
 * The restart runs in a new process. The scan finds the files in the operating system's cache,
 * where decryption weighs most.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { startNode } from '../dist/node/index.js';
import { closedLoop, median } from './support/closed-loop.mjs';
import { freePort } from './support/free-port.mjs';
import { record } from './support/record.mjs';

const { values } = parseArgs({
  options: {
    pairs: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '2' },
    mib: { type: 'string', default: '128' },
    phase: { type: 'string' },
    options: { type: 'string' },
  },
});
const ROWS_PER_MIB = 1024;
const FILL = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS_PER_MIB})
  INSERT INTO big (body) SELECT printf('%.1000c', 'x') FROM n`;

async function rate(callers, call) {
  const during = (seconds) => {
    const end = performance.now() + seconds * 1000;
    return closedLoop(callers, call, (now) => now < end);
  };
  await during(values.seconds / 4);
  return (await during(values.seconds)).rate;
}

async function load(options) {
  const node = await startNode(options);
  const db = node.client;
  await db.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, name)');
  const insert = () => db.execute('INSERT INTO t (name) VALUES (?)', ['a name']);
  const read = () => db.query('SELECT name FROM t WHERE id = 1', [], { consistency: 'stale' });
  const results = {
    'writes/s, 1 caller': await rate(1, insert),
    'writes/s, 64 callers': await rate(64, insert),
    'cached reads/s': await rate(1, read),
  };
  await node.shutdown();
  return results;
}

/** Both directories get the same checkpoint and log. A shutdown takes a checkpoint only if it has time for one. */
async function fill(options) {
  const node = await startNode(options);
  await node.client.execute('CREATE TABLE big (body)');
  for (let mib = 0; mib < values.mib; mib++) await node.client.execute(FILL);
  await node.client.snapshot({ timeoutMs: 60_000 });
  for (let i = 0; i < 2000; i++) await node.client.execute("INSERT INTO big VALUES ('x')");
  await node.shutdown();
  return {};
}

async function restart(options) {
  const node = await startNode(options);
  await node.client.query('SELECT 1');
  const ready = performance.now();
  await node.client.query('SELECT max(length(body)) FROM big', [], { timeoutMs: 60_000 });
  const scanSeconds = (performance.now() - ready) / 1000;
  await node.shutdown();
  return { 'restart, ms': ready, 'cold scan, MiB/s': values.mib / scanSeconds };
}

function inProcess(phase, options) {
  const flags = ['--phase', phase, '--options', JSON.stringify(options)];
  const args = [fileURLToPath(import.meta.url), ...process.argv.slice(2), ...flags];
  return JSON.parse(execFileSync(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] }));
}

async function compare(directory) {
  const listen = `127.0.0.1:${await freePort()}`;
  const sides = [{}, { encryptionKey: randomBytes(32).toString('hex') }].map((key, at) => ({
    optionsFor: (name) => ({
      ...key,
      listen,
      log: 'error',
      dataDir: join(directory, `${name}-${at}`),
    }),
    runs: [],
  }));
  for (const { optionsFor } of sides) inProcess('fill', optionsFor('filled'));
  for (let pair = 0; pair < values.pairs; pair++) {
    for (const { optionsFor, runs } of pair % 2 === 0 ? sides : sides.toReversed()) {
      const loaded = inProcess('load', optionsFor(`load-${pair}`));
      runs.push({ ...loaded, ...inProcess('restart', optionsFor('filled')) });
    }
  }
  const [plain, encrypted] = sides.map(({ runs }) => runs);
  const rows = Object.keys(plain[0]).map((name) => ({
    name,
    plain: Math.round(median(plain.map((run) => run[name]))),
    encrypted: Math.round(median(encrypted.map((run) => run[name]))),
    ratio: median(plain.map((run, at) => encrypted[at][name] / run[name])).toFixed(2),
  }));
  for (const { name, ...row } of rows) record(name, { ...row, ratio: Number(row.ratio) });
  console.table(rows);
}

if (values.phase) {
  const results = await { load, fill, restart }[values.phase](JSON.parse(values.options));
  process.stdout.write(JSON.stringify(results));
} else {
  const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-bench-'));
  try {
    await compare(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
