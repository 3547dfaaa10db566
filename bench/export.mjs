/**
 * Measures exports in each format: rows per second, the node's longest event-loop pause and its
 * memory growth. Compares with `sqlite3` if it is installed. Requires Linux (`/proc`).
 *
 *     npm run build && node bench/export.mjs [--rows 2000000]
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { startNodes } from './support/cluster.mjs';

const { values } = parseArgs({ options: { rows: { type: 'string', default: '2000000' } } });
const rows = Number(values.rows);
const SLICE = 50_000;
const FILL = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?)
  INSERT INTO t (name, price, note) SELECT 'name ' || i, i / 100.0, hex(randomblob(36)) FROM n`;

const cluster = await startNodes([1], { watched: true });
const db = connect(cluster.urls, { timeoutMs: 120_000 });
const file = join(cluster.folder, 'table.db');
try {
  await db.settings.set({ maxPageCount: Math.max(262_144, Math.ceil(rows / 30)) });
  await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, price REAL, note TEXT)');
  for (let left = rows; left > 0; left -= SLICE) {
    await db.execute(FILL, [Math.min(left, SLICE)], { slow: true });
  }
  await db.snapshot();
  await measure('whole file', {}, file);
  await measure('file of a table', { tables: ['t'] }, file);
  for (const format of ['sql', 'csv', 'jsonl']) {
    await measure(format, { format, tables: ['t'] }, '/dev/null');
  }
  native('sqlite3 .dump', [file, '.dump']);
  native('sqlite3 -csv', ['-csv', file, 'SELECT * FROM t']);
} finally {
  await db.close();
  await cluster.end();
}

async function measure(name, options, path) {
  await cluster.longestPause(1);
  const before = residentMb();
  let most = before;
  const watch = setInterval(() => {
    most = Math.max(most, residentMb());
  }, 50);
  const began = performance.now();
  await writeFile(path, db.export(options)).finally(() => clearInterval(watch));
  const pause = (await cluster.longestPause(1)).toFixed(0);
  report(name, began, `, longest pause ${pause} ms, node from ${before} to at most ${most} MB`);
}

function native(name, args) {
  const began = performance.now();
  if (spawnSync('sqlite3', args, { stdio: 'ignore' }).status === 0) report(name, began, '');
}

function residentMb() {
  const status = readFileSync(`/proc/${cluster.pid(1)}/status`, 'utf8');
  return Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)[1]) / 1024);
}

function report(name, began, more) {
  const rate = Math.round(rows / (performance.now() - began)) * 1000;
  process.stdout.write(
    `${name.padEnd(16)}${rate.toLocaleString('en').padStart(11)} rows/s${more}\n`,
  );
}
