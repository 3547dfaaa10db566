/**
 * Measures restores from a local directory, so without download time: into a new data directory,
 * into a running node after a small data loss, and into an empty running node. Also times
 * verification. The baseline unpacks the same objects into one synced file.
 *
 *     npm run build && node bench/restore.mjs [--mib 1024] [--writes 2000] [--encrypt]
 *
 * Requires disk space of about seven times the database size.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  closeSync,
  fsyncSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { connect } from 'quorlite';
import { freePort } from './support/free-port.mjs';
import { record } from './support/record.mjs';

const MAIN = fileURLToPath(new URL('../dist/node/quorlite.js', import.meta.url));
/** 8 MiB of rows that compress to about half. */
const FILL = `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 8192)
  INSERT INTO t (v) SELECT hex(randomblob(500)) FROM n`;
const PEAK =
  'data:text/javascript,process.on("exit",()=>console.log(process.resourceUsage().maxRSS))';

const { values } = parseArgs({
  options: {
    mib: { type: 'string', default: '1024' },
    writes: { type: 'string', default: '2000' },
    encrypt: { type: 'boolean' },
  },
});
const folder = mkdtempSync(join(tmpdir(), 'quorlite-restore-'));
const [backups, keyFile] = [join(folder, 'backups'), join(folder, 'key')];

/** Returns the command's output lines. The last line is its peak memory in KiB. */
function command(...words) {
  return execFileSync(process.execPath, ['--import', PEAK, MAIN, ...words], {
    encoding: 'utf8',
    stdio: 'pipe',
  })
    .trim()
    .split('\n');
}

async function withNode(name, flags, work) {
  const listen = `127.0.0.1:${await freePort()}`;
  const own = [
    '--exit-with-parent',
    '--data-dir',
    join(folder, name),
    '--listen',
    listen,
    '--log',
    'error',
  ];
  const child = spawn(process.execPath, [MAIN, 'serve', ...own, ...flags], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  await once(child.stdout, 'data');
  const db = connect(`http://${listen}`, { timeoutMs: 600_000 });
  try {
    await work(db);
  } finally {
    await db.close();
    child.kill('SIGKILL');
    await once(child, 'exit');
  }
}

async function timed(what, work) {
  const from = performance.now();
  const note = (await work()) ?? '';
  record(what.trim(), { seconds: (performance.now() - from) / 1000 });
  console.log(
    `${what.padEnd(34)}${((performance.now() - from) / 1000).toFixed(2).padStart(7)} s  ${note}`,
  );
}

function unpack() {
  const file = openSync(join(folder, 'floor'), 'w');
  for (const name of readdirSync(backups, { recursive: true })) {
    if (!/parts.+[\\/]\d{6}$/.test(name)) continue;
    const bytes = readFileSync(join(backups, name));
    writeSync(file, gunzipSync(bytes.subarray(bytes.indexOf(10) + 1)));
  }
  fsyncSync(file);
  closeSync(file);
}

/** Restores while polling the metrics to measure how long writes are paused. */
async function restoreLive(db, request) {
  let [isDone, pausedMs, slowestMs] = [false, 0, 0];
  const restoring = db.backups.restore(request).finally(() => (isDone = true));
  while (!isDone) {
    const from = performance.now();
    const metrics = await db.metrics();
    slowestMs = Math.max(slowestMs, performance.now() - from);
    await new Promise((resolve) => setTimeout(resolve, 10));
    if (metrics.some(({ name, value }) => name === 'quorlite_restoring' && value))
      pausedMs += performance.now() - from;
  }
  await restoring;
  return `writes paused ${pausedMs.toFixed(0)} ms, slowest response ${slowestMs.toFixed(0)} ms`;
}

async function measure(db) {
  await db.backups.flush();
  for (let id = 1; id <= Number(values.writes); id++)
    await db.execute('UPDATE t SET n = 1 WHERE id = ?', [id]);
  const { index } = await db.backups.flush();
  const source = ['--from', backups, ...(values.encrypt ? ['--key', keyFile] : [])];
  const peak = (...words) =>
    `${(command(...words, ...source).at(-1) / 1024).toFixed(0)} MiB of memory`;
  if (!values.encrypt) await timed('floor: unpack and sync', unpack);
  rmSync(join(folder, 'floor'), { force: true });
  await timed('restore into a folder', () => peak('restore', '--data-dir', join(folder, 'new')));
  await timed('  and start until a row is read', () =>
    withNode('new', [], (copy) => copy.queryOne('SELECT v FROM t WHERE id = 1')),
  );
  rmSync(join(folder, 'new'), { recursive: true });
  await timed('verify', () => peak('backup', 'verify'));
  const request = { index, key: values.encrypt ? readFileSync(keyFile, 'utf8') : undefined };
  await db.execute('DELETE FROM t WHERE id <= 1000');
  await timed('running node, 1,000 rows deleted', () => restoreLive(db, request));
  const { clusterId: cluster } = await db.status();
  await db.snapshot();
  // A cluster cannot bootstrap in a store that has backups.
  await withNode('empty', [], (empty) => empty.snapshot());
  await withNode('empty', ['--backup', `${backups},continuous=false,cron=off`], (empty) =>
    timed('running node that is empty', () => restoreLive(empty, { ...request, cluster })),
  );
}

try {
  await withNode('old', [], async (db) => {
    await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, n, v)');
    for (let mib = 0; mib < Number(values.mib); mib += 8)
      await db.execute(FILL, [], { slow: true });
    await db.snapshot();
  });
  const key = values.encrypt ? `,publicKey=${command('backup', 'keygen', keyFile)[0]}` : '';
  console.log(`${values.mib} MiB and ${values.writes} log entries${key && ', encrypted'}`);
  await withNode('old', ['--backup', backups + key], measure);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
