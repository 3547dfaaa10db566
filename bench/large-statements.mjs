/**
 * Runs statements that touch a whole large table, with default settings and no flags. Reports each
 * one's time beside the `sqlite3` program on the same file, the nodes' peak memory, and the size of
 * the data directory after `quorlite compact`. Requires Linux (`/proc`) and `sqlite3`.
 *
 *     npm run build && node bench/large-statements.mjs [--rows 10000000] [--row-bytes 200]
 *       [--memory-mib 1024] [--cgroup DIR] [--nodes 3] [--only REGEXP] [--json]
 *
 * `--cgroup` names a memory cgroup that the user may write to, for example the one of
 * `systemd-run --user --scope -p Delegate=yes`. Each node then runs in a child of it that is limited
 * to `--memory-mib`. Without it, nodes get the page cache that they would choose under that limit,
 * and their peak resident memory is compared with it.
 *
 * With `--nodes 3`, a follower is killed while it applies each statement. It must catch up and reach
 * the same pages. The time is then that of the first response.
 *
 * The exit status is 1 if a result is wrong or a target is missed.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { MAIN, startNodes } from './support/cluster.mjs';
import { missedGoal, record } from './support/record.mjs';

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '10000000' },
    'row-bytes': { type: 'string', default: '200' },
    'memory-mib': { type: 'string', default: '1024' },
    cgroup: { type: 'string' },
    nodes: { type: 'string', default: '1' },
    only: { type: 'string', default: '' },
    json: { type: 'boolean', default: false },
  },
});
const MIB = 1024 * 1024;
const rows = Number(values.rows);
const memoryBytes = Number(values['memory-mib']) * MIB;
const ids = Array.from({ length: Number(values.nodes) }, (_, i) => i + 1);

/** The targets: time as a multiple of `sqlite3`, and disk use after compaction. */
const RATIO_MAX = 3;
const allowedDiskBytes = (liveBytes) => 1.5 * liveBytes + 64e6;
/** A shorter statement is dominated by the start of a thread. */
const RATED_FROM_MS = 1000;

const COLUMNS =
  'id INTEGER PRIMARY KEY, k INTEGER, category INTEGER, n INTEGER, name TEXT, note TEXT';
/** The other columns take about 40 bytes. */
const NOTE_BYTES = Math.max(1, Number(values['row-bytes']) - 40);
const FILL_ROWS = 100_000;
const FILL = `WITH RECURSIVE s (i) AS (SELECT ?1 UNION ALL SELECT i + 1 FROM s LIMIT ?2)
  INSERT INTO t SELECT i, i * 2654435761 % 4294967296, i % 1000, 0, 'name ' || i,
    printf('%0${NOTE_BYTES}d', i), i FROM s`;
const CHECK = 'SELECT count(*), sum(k % 1000), sum(n), sum(length(note)) FROM t';

/** In order; each runs on the result of those before it. */
const STATEMENTS = {
  'CREATE INDEX': 'CREATE INDEX t_k ON t (k)',
  ANALYZE: 'ANALYZE',
  'UPDATE, all rows': 'UPDATE t SET n = n + 1',
  'UPDATE, indexed column': 'UPDATE t SET k = k * 31 % 4294967296 WHERE id % 10 = 0',
  'UPDATE, no row': "UPDATE t SET n = 0 WHERE name = 'none'",
  'INSERT … GROUP BY': 'INSERT INTO totals SELECT category, count(*), sum(n) FROM t GROUP BY 1',
  'DROP COLUMN': 'ALTER TABLE t DROP COLUMN old',
  'table rebuild': `CREATE TABLE rebuilt (${COLUMNS}, CHECK (n >= 0));
    INSERT INTO rebuilt SELECT id, k, category, n, name, note FROM t;
    DROP TABLE t; ALTER TABLE rebuilt RENAME TO t; CREATE INDEX t_k ON t (k)`,
  VACUUM: 'VACUUM',
  'CREATE TABLE AS': 'CREATE TABLE copy AS SELECT * FROM t',
  'DROP TABLE': 'DROP TABLE IF EXISTS copy',
  'INSERT, a tenth': 'INSERT INTO kept SELECT id, note FROM t WHERE id % 10 = 0',
  'DELETE, all rows': 'DELETE FROM t',
};

const cgroups = values.cgroup === undefined ? [] : ids.map(createCgroup);
const cluster = await startNodes(ids, {
  more: cgroups.length > 0 ? [] : ['--limits', `pageCacheBytes=${memoryBytes / 4}`],
  cgroupOf: (id) => cgroups[id - 1],
});
const db = connect(cluster.urls);
const file = join(cluster.folder, 'same.db');
const problems = [];
const missedTargets = [];
try {
  await fill();
  await writeFile(file, db.export());
  const fileBytes = statSync(file).size;
  const statements = [];
  for (const [name, sql] of Object.entries(STATEMENTS)) {
    if (!new RegExp(values.only).test(name)) continue;
    if (name === 'DELETE, all rows') await compareRows();
    statements.push(await measure(name, sql));
    if (!values.json) console.error(JSON.stringify(statements.at(-1)));
  }
  await compareRows();
  const disk = await compact();
  const summary = {
    rows,
    'database, MB': Math.round(fileBytes / 1e6),
    ...disk,
    problems,
    missedTargets,
  };
  if (values.json) console.log(JSON.stringify({ ...summary, statements }));
  else {
    console.table(statements);
    console.log(summary);
  }
  process.exitCode = problems.length > 0 ? 1 : 0;
  if (missedTargets.length > 0) missedGoal();
} finally {
  await db.close();
  await cluster.end();
  for (const path of cgroups) rmdirSync(path);
}

/** Works with both versions of cgroups. */
function createCgroup(id) {
  const path = join(values.cgroup, `quorlite-bench-${process.pid}-${id}`);
  mkdirSync(path);
  const limit = ['memory.max', 'memory.limit_in_bytes'].find((it) => existsSync(join(path, it)));
  if (limit === undefined) {
    rmdirSync(path);
    throw new Error(`the memory controller is not enabled for children of ${values.cgroup}`);
  }
  writeFileSync(join(path, limit), String(memoryBytes));
  return path;
}

async function fill() {
  await db.batch(`CREATE TABLE t (${COLUMNS}, old INTEGER);
    CREATE TABLE totals (category INTEGER, count INTEGER, n INTEGER);
    CREATE TABLE kept (id INTEGER PRIMARY KEY, note TEXT)`);
  for (let done = 0; done < rows; done += FILL_ROWS) {
    await db.execute(FILL, [done + 1, Math.min(FILL_ROWS, rows - done)], { slow: true });
  }
  await settle();
}

async function measure(name, sql) {
  const script = sql.includes(';');
  const nativeMs = await timed(() => sqlite3(script ? `BEGIN; ${sql}; COMMIT` : sql));
  // Resets the kernel's record of the peak.
  for (const id of ids) writeFileSync(`/proc/${cluster.pid(id)}/clear_refs`, '5');
  const cpuBefore = cpuMsOf(1);
  const ms = await timed(() => (script ? db.batch(sql) : db.execute(sql)));
  const cpuMs = cpuMsOf(1) - cpuBefore;
  if (ids.length > 1) await killFollower(ms / 3);
  await settle();
  const peakBytes = Math.max(...ids.map(peakBytesOf));
  if (peakBytes > memoryBytes) missedTargets.push(`${name}: too much memory`);
  if (ids.length === 1 && ms > Math.max(RATED_FROM_MS, RATIO_MAX * nativeMs)) {
    missedTargets.push(`${name}: more than ${RATIO_MAX} times the time of sqlite3`);
  }
  record(name, { ms, nativeMs });
  return {
    name,
    'Quorlite, ms': Math.round(ms),
    'sqlite3, ms': Math.round(nativeMs),
    ratio: Math.round((10 * ms) / nativeMs) / 10,
    'CPU of node 1, ms': cpuMs,
    'peak RSS, MiB': Math.round(peakBytes / MIB),
  };
}

/** Followers start to apply a statement when the leader responds. */
async function killFollower(afterMs) {
  const { id } = (await members()).find(({ role }) => role !== 'leader');
  await sleep(afterMs);
  await cluster.kill(id);
  cluster.start(id);
}

async function members() {
  return (await db.cluster.status()).members;
}

/**
 * Waits until every node has applied all entries and written a checkpoint, so that this work does
 * not slow down the next measurement.
 */
async function settle() {
  const { index } = await db.execute('DELETE FROM totals WHERE 0');
  for (const url of cluster.urls) {
    while (!((await appliedIndex(url)) >= index)) await sleep(100);
    await request(`${url}/v1/snapshot`, 'POST');
  }
}

/** Undefined while the node is starting. */
function appliedIndex(url) {
  return request(`${url}/v1/cluster`).then(
    async (response) => (await response.json()).index,
    () => undefined,
  );
}

async function request(url, method = 'GET') {
  const response = await fetch(url, { method });
  if (!response.ok) throw new Error(`${url}: ${await response.text()}`);
  return response;
}

async function compareRows() {
  const [row] = await db.query(CHECK, [], { timeoutMs: 3_600_000 });
  const found = Object.values(row).join('|');
  if (found !== sqlite3(CHECK)) problems.push(`the rows differ from those of sqlite3: ${found}`);
  if (ids.length === 1) return;
  // The leader may refresh the planner statistics between two exports.
  let exports;
  do {
    exports = [];
    for (const url of cluster.urls) exports.push(await hashExport(url));
    if (!values.json) console.error(JSON.stringify({ exports }));
  } while (exports.some(({ index }) => index !== exports[0].index));
  if (exports.some(({ hash }) => hash !== exports[0].hash)) {
    problems.push('the nodes have different pages');
  }
}

async function hashExport(url) {
  const { headers, body } = await request(`${url}/v1/export`);
  const hash = createHash('sha256');
  for await (const bytes of body) hash.update(bytes);
  return { index: headers.get('quorlite-index'), hash: hash.digest('hex') };
}

async function compact() {
  const ms = await timed(() => {
    const args = [MAIN, 'compact', ...cluster.urls];
    execFileSync(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] });
  });
  sqlite3('VACUUM');
  const liveBytes = statSync(file).size;
  const diskBytes = Math.max(...ids.map((id) => bytesIn(join(cluster.folder, `node-${id}`))));
  if (diskBytes > allowedDiskBytes(liveBytes))
    missedTargets.push('the data directory is too large');
  return {
    'compact, ms': Math.round(ms),
    'live data afterwards, MB': Math.round(liveBytes / 1e6),
    'data directory afterwards, MB': Math.round(diskBytes / 1e6),
  };
}

function sqlite3(sql) {
  const args = ['-cmd', 'PRAGMA secure_delete = ON', file, sql];
  // The first line is the result of the PRAGMA.
  return execFileSync('sqlite3', args, { encoding: 'utf8' }).split('\n')[1];
}

async function timed(work) {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

function cpuMsOf(id) {
  const fields = readFileSync(`/proc/${cluster.pid(id)}/stat`, 'utf8')
    .split(') ')[1]
    .split(' ');
  // User and system time, in ticks of 10 ms.
  return 10 * (Number(fields[11]) + Number(fields[12]));
}

function peakBytesOf(id) {
  const status = readFileSync(`/proc/${cluster.pid(id)}/status`, 'utf8');
  return 1024 * Number(/VmHWM:\s+(\d+)/.exec(status)[1]);
}

function bytesIn(directory) {
  return readdirSync(directory).reduce(
    (sum, name) => sum + statSync(join(directory, name)).size,
    0,
  );
}
