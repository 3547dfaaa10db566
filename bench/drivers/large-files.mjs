/** The sections of `drivers.mjs` that run whole processes on a large file, as a single node. */
import { execFileSync } from 'node:child_process';
import { closeSync, copyFileSync, fsyncSync, openSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { report, scratch } from '../network/kit.mjs';
import { median } from '../support/closed-loop.mjs';
import { createTable, fillTable, ROWS_PER_MB, UPDATE } from './table.mjs';

const NATIVE = createRequire(
  new URL('../../test/compat/drop-in/drivers/', import.meta.url),
).resolve('better-sqlite3');
/** For the node, and again for the application's thread. */
const CACHE_MIB = 32;
const PROGRAM = `const db = new (require(process.argv[1]))('app.db');
  db.exec(process.argv[2]);
  db.close();
  console.log(process.resourceUsage().maxRSS / 1024)`;

/** Returns the process's peak memory in MiB. */
function run(driver, cwd, sql, env) {
  const variables = { ...process.env, QUORLITE_REPLICATED_FILES: 'app.db', ...env };
  const options = { cwd, env: variables, stdio: 'pipe' };
  return Number(execFileSync(process.execPath, ['-e', PROGRAM, driver, sql], options));
}

function withFile(megabytes) {
  const directory = scratch();
  run(NATIVE, directory, `${createTable('t')}; ${fillTable(megabytes * ROWS_PER_MB)}`);
  return directory;
}

function msOf(work) {
  const start = performance.now();
  work();
  return performance.now() - start;
}

export function firstStart(driver, rounds) {
  const source = join(withFile(100), 'app.db');
  const pairs = Array.from({ length: rounds }, () => {
    const directory = scratch();
    const copyMs = msOf(() => {
      copyFileSync(source, join(directory, 'app.db'));
      const file = openSync(join(directory, 'app.db'));
      fsyncSync(file);
      closeSync(file);
    });
    const startMs = msOf(() => run(driver, directory, 'SELECT * FROM t WHERE id = 1'));
    rmSync(directory, { recursive: true });
    return { copyMs, startMs };
  });
  const middle = (of) => median(pairs.map(of));
  const detail = `${Math.round(middle((pair) => pair.startMs))} against ${Math.round(middle((pair) => pair.copyMs))} ms`;
  const ratio = middle(({ startMs, copyMs }) => startMs / copyMs);
  report('one node', 'first start / synced copy', ratio, { max: 10, detail });
}

export function peakMemory(driver, megabytes) {
  const env = { QUORLITE_LIMITS: `pageCacheBytes=${CACHE_MIB}MiB` };
  const idle = run(driver, scratch(), 'CREATE TABLE t (a)', env);
  const directory = withFile(megabytes);
  for (const [what, sql] of [
    ['import', 'SELECT * FROM t WHERE id = 1'],
    ['UPDATE', UPDATE],
    ['CREATE INDEX', 'CREATE INDEX t_b ON t (substr(b, 1, 20), a)'],
    ['VACUUM', 'VACUUM'],
  ]) {
    let peak;
    const ms = msOf(() => {
      peak = run(driver, directory, sql, env);
    });
    const detail = `${Math.round(peak)} MiB in all, ${Math.round(idle)} when empty; ${(ms / 1000).toFixed(1)} s`;
    const beyond = Math.round(peak - idle - 2 * CACHE_MIB);
    report('one node', `${what}, MiB beyond the page caches`, beyond, { max: 256, detail });
  }
}
