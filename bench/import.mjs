/**
 * Measures `quorlite import`: throughput, memory and the latency of concurrent writes. Rows have
 * about 100 bytes. `sqlite3` creates the inputs, and its time to load the dump is the baseline.
 * Memory is the peak RSS in the first half and in the whole run (Linux).
 *
 *     node bench/import.mjs [--rows 20000000] [--nodes 3] [--formats db,sql,csv] [--cache 256MiB]
 *       [--index]
 *
 * `--index` adds an index with unordered keys. `--cache` limits each node's page cache, which
 * otherwise grows to a quarter of the machine's memory.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { startNodes } from './support/cluster.mjs';
import { record } from './support/record.mjs';

const MAIN = fileURLToPath(new URL('../dist/node/quorlite.js', import.meta.url));
const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '2000000' },
    nodes: { type: 'string', default: '3' },
    formats: { type: 'string', default: 'db,sql,csv' },
    cache: { type: 'string', default: '256MiB' },
    index: { type: 'boolean', default: false },
  },
});
const rows = Number(values.rows);
const ids = Array.from({ length: Number(values.nodes) }, (_, at) => at + 1);
const folder = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-import-'));
const WRITE = {
  sql: '.output events.sql\n.dump',
  csv: '.headers on\n.mode csv\n.output events.csv\nSELECT * FROM events;',
};

try {
  sqlite3(
    'events.db',
    `CREATE TABLE events (id INTEGER PRIMARY KEY, user INTEGER, amount REAL, at TEXT, note TEXT);
    INSERT INTO events SELECT value, value * 7919 % 100003, value % 9973 / 100.0, datetime(1.7e9 + value, 'unixepoch'),
      'note ' || hex(randomblob(28)) FROM generate_series(1, ${rows});
    ${values.index ? 'CREATE INDEX by_user ON events (user);' : ''}`,
  );
  for (const format of values.formats.split(',')) {
    if (format in WRITE) sqlite3('events.db', WRITE[format]);
    print(`${format}: ${await measure(join(folder, `events.${format}`))}`);
    if (format === 'sql')
      print(
        `sqlite3 loads the dump at ${Math.round(rows / sqlite3('copy.db', '.read events.sql'))} rows/s`,
      );
    if (format in WRITE)
      for (const name of [`events.${format}`, 'copy.db'])
        rmSync(join(folder, name), { force: true });
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}

async function measure(file) {
  const cluster = await startNodes(ids, {
    watched: true,
    more: ['--limits', `pageCacheBytes=${values.cache}`],
  });
  const db = connect(cluster.urls, { timeoutMs: 60_000 });
  try {
    await db.execute('CREATE TABLE beside (a)');
    for (const id of ids) await cluster.longestPause(id);
    const began = performance.now();
    const command = spawn(process.execPath, [MAIN, 'import', file, ...cluster.urls, '--json'], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const ended = once(command, 'exit');
    const samples = [];
    while (command.exitCode === null && command.signalCode === null) {
      const sent = performance.now();
      await db.execute('INSERT INTO beside VALUES (1)');
      samples.push({
        ms: performance.now() - sent,
        command: megabytes(command.pid),
        node: megabytes(cluster.pid(1)),
        at: sent,
      });
      await sleep(20);
    }
    const seconds = (performance.now() - began) / 1000;
    const [code] = await ended;
    if (code !== 0 || (await db.queryOne('SELECT max(rowid) AS n FROM events')).n !== rows)
      throw new Error('the import failed');
    const waits = samples.map(({ ms }) => Math.round(ms)).sort((a, b) => a - b);
    const early = samples.filter(({ at }) => at < began + 500 * seconds);
    const memory = (who) =>
      [early, samples]
        .map((some) => some.reduce((most, sample) => Math.max(most, sample[who]), 0))
        .join(' → ');
    record(basename(file), { bytes: statSync(file).size, seconds });
    const pauses = await Promise.all(ids.map(cluster.longestPause));
    return [
      `${Math.round(statSync(file).size / 1e6)} MB in ${seconds.toFixed(1)} s, ${Math.round(rows / seconds)} rows/s`,
      `command ${memory('command')} MB, node ${memory('node')} MB`,
      `concurrent writes: p50 ${waits[waits.length >> 1]}, p99 ${waits[Math.floor(waits.length * 0.99)]}, max ${waits.at(-1)} ms`,
      `longest event-loop pause ${Math.round(Math.max(...pauses))} ms`,
    ].join('; ');
  } finally {
    await db.close();
    await cluster.end();
  }
}

/** Runs a script and returns its duration in seconds. */
function sqlite3(file, input) {
  const began = performance.now();
  execFileSync('sqlite3', ['-bail', file], { cwd: folder, input });
  return (performance.now() - began) / 1000;
}

function megabytes(pid) {
  const path = `/proc/${pid}/status`;
  return existsSync(path)
    ? Math.round((/VmRSS:\s*(\d+)/.exec(readFileSync(path, 'utf8'))?.[1] ?? 0) / 1024)
    : 0;
}

function print(line) {
  process.stdout.write(`${line}\n`);
}
