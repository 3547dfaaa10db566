/**
 * Measures startup on data directories written by release 0.1: the median time from process start
 * to the first linearizable read.
 *
 *     npm run build && node bench/upgrade-start.mjs [rounds]
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startNodes } from './cluster.mjs';

const rounds = Number(process.argv[2] ?? 5);
const ARCHIVE = join(import.meta.dirname, '../test/compat/upgrade/stored/2b30a75.tar.gz');
const STORED = {
  'one node, with a checkpoint': ['single'],
  'one node that was killed': ['killed'],
  'three nodes, with a slow command last in the log': ['cluster/1', 'cluster/2', 'cluster/3'],
};

async function canRead(url) {
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ sql: 'SELECT 1', timeoutMs: 1000 });
  const response = await fetch(`${url}/v1/query`, { method: 'POST', headers, body }).catch(
    () => null,
  );
  return response?.ok === true;
}

const folder = mkdtempSync(join(tmpdir(), 'quorlite-stored-'));
try {
  execFileSync('tar', ['-xzf', ARCHIVE, '-C', folder]);
  for (const [name, folders] of Object.entries(STORED)) {
    const seconds = [];
    for (let round = 0; round < rounds; round++) {
      const prepare = (data, id) =>
        cpSync(join(folder, folders[id - 1]), data, { recursive: true });
      const begun = performance.now();
      const nodes = await startNodes(
        folders.map((_, i) => i + 1),
        { prepare },
      );
      try {
        while (!(await canRead(nodes.urls[0]))) await sleep(20);
        seconds.push((performance.now() - begun) / 1000);
      } finally {
        await nodes.end();
      }
    }
    const median = seconds.sort((a, b) => a - b)[rounds >> 1];
    process.stdout.write(`${name.padEnd(52)} ${median.toFixed(1)} s\n`);
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
