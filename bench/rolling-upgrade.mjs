/**
 * Compares the slowest write during a rolling upgrade of three nodes with the slowest write under
 * the same load without restarts.
 *
 *     npm run build && node bench/rolling-upgrade.mjs [--from FOLDER]
 *
 * `--from` is the built checkout of the release to upgrade from. The default is this checkout.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '../dist/node/index.js';
import { freePort } from './support/free-port.mjs';

const CLIENTS = 4;
const QUIET_MS = 10_000;
const BETWEEN_MS = 2000;

const fromAt = process.argv.indexOf('--from');
const root = join(import.meta.dirname, '..');
const before = fromAt < 0 ? root : process.argv[fromAt + 1];
const folder = mkdtempSync(join(tmpdir(), 'quorlite-rolling-'));
const ports = [await freePort(), await freePort(), await freePort()];
const urls = ports.map((port) => `http://127.0.0.1:${port}`);
const nodes = urls.map((url, i) => `${i + 1}=${url}`).join(',');
const children = [];

function start(release, id) {
  const main = join(release, 'dist', 'node', 'quorlite.js');
  const data = join(folder, String(id));
  const args = ['serve', '--id', String(id), '--nodes', nodes, '--data-dir', data, '--log', 'warn'];
  const child = spawn(process.execPath, [main, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  children[id] = child;
  return new Promise((resolve, reject) => {
    child.stdout.setEncoding('utf8').on('data', (text) => text.includes('ready ') && resolve());
    child.once('exit', (code) => reject(new Error(`node ${id} exited with ${code}`)));
  });
}

function stop(id) {
  const ended = new Promise((resolve) => children[id].once('exit', resolve));
  children[id].kill('SIGTERM');
  return ended;
}

function pause(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Returns the slowest write (ms) and the write count while `during` runs. */
async function measure(during) {
  let stopped = false;
  let longest = 0;
  let writes = 0;
  const loops = Array.from({ length: CLIENTS }, async () => {
    const db = connect(urls);
    while (!stopped) {
      const begun = performance.now();
      await db.execute('INSERT INTO t (at) VALUES (?)', [begun]);
      longest = Math.max(longest, performance.now() - begun);
      writes++;
    }
    await db.close();
  });
  await during();
  stopped = true;
  await Promise.all(loops);
  return { longest, writes };
}

try {
  await Promise.all([1, 2, 3].map((id) => start(before, id)));
  const db = connect(urls);
  await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, at REAL)');
  await measure(() => pause(BETWEEN_MS));
  const quiet = await measure(() => pause(QUIET_MS));
  // Upgrade the leader last, as docs/guides/upgrade.md recommends.
  const { leader } = await db.cluster.status();
  await db.close();
  const rolling = await measure(async () => {
    for (const id of [...[1, 2, 3].filter((each) => each !== leader), leader]) {
      await stop(id);
      await start(root, id);
      await pause(BETWEEN_MS);
    }
  });
  for (const [name, { longest, writes }] of Object.entries({ quiet, rolling })) {
    process.stdout.write(`${name}: ${writes} writes, the longest ${longest.toFixed(1)} ms\n`);
  }
  process.stdout.write(`ratio ${(rolling.longest / quiet.longest).toFixed(1)}\n`);
} finally {
  await Promise.all([1, 2, 3].filter((id) => children[id]?.exitCode === null).map(stop));
  rmSync(folder, { recursive: true, force: true });
}
