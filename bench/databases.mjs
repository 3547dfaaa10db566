/**
 * Measures a cluster with many databases (Linux).
 *
 *     npm run build && node bench/databases.mjs [idle] [fork] [writes] [memory] [neighbour] [--count 1000]
 *
 * - `idle`: memory, descriptors and restart of one node with `count` databases of 160 KB, and with one of their total size.
 * - `fork`: a fork of `--mib 1024` on one node, and a synced copy of a file of that size.
 * - `writes`: creates, and INSERTs into `main` and into 100 databases, on three nodes with `count` databases.
 *   `--ms 2000` is the duration of one run.
 * - `memory`: the growth of a follower while `count` new databases get a table and one row.
 * - `neighbour`: one client's failures and latency on three nodes, beside each workload of a tenant at its limits.
 *   `--only TEXT` selects workloads by name, and `--samples 400` sets the number of timed calls of each kind.
 *
 * `compare.mjs` compares a cluster that has only `main` with another checkout.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  copyFileSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import { connect } from '../dist/node/index.js';
import { NEIGHBOURS, TENANT_LIMITS } from './databases/neighbours.mjs';
import { closedLoop, median } from './support/closed-loop.mjs';
import { startNodes } from './support/cluster.mjs';
import { record } from './support/record.mjs';

const MIB = 2 ** 20;
const TABLE = 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)';
const INSERT = 'INSERT INTO t (v) VALUES (?)';
const READ = 'SELECT max(id) FROM t';
const SECRET = randomBytes(24).toString('hex');
const ROUNDS = 3;
const { values: flags, positionals } = parseArgs({
  options: {
    count: { type: 'string', default: '1000' },
    mib: { type: 'string', default: '1024' },
    ms: { type: 'string', default: '2000' },
    only: { type: 'string', default: '' },
    samples: { type: 'string', default: '400' },
  },
  allowPositionals: true,
});
const count = Number(flags.count);

function report(what, figures, recordedAs = what) {
  record(recordedAs, figures);
  const parts = Object.entries(figures).map(
    ([name, value]) => `${name} ${Number(value.toPrecision(3))}`,
  );
  process.stdout.write(`${what}: ${parts.join(', ')}\n`);
}

async function timed(work) {
  const from = performance.now();
  await work();
  return performance.now() - from;
}

function load(concurrency, call, ms = Number(flags.ms)) {
  const until = performance.now() + ms;
  return closedLoop(concurrency, call, (now) => now < until);
}

function repeat(times, concurrency, call) {
  let next = 0;
  return closedLoop(
    concurrency,
    () => call(next++),
    () => next < times,
  );
}

async function withCluster(ids, work) {
  const cluster = await startNodes(ids, {
    more: [
      '--limits',
      `pageCacheBytes=${64 * MIB}`,
      '--slow-query-ms',
      '60000',
      '--secret-api',
      SECRET,
      '--secret-raft',
      `raft-${SECRET}`,
    ],
  });
  const db = connect(cluster.urls, { token: SECRET, timeoutMs: 300_000 });
  try {
    await db.execute(TABLE);
    await work(db, cluster);
  } finally {
    await db.close();
    await cluster.end();
  }
}

/** Each row takes a page. */
async function fill(db, pages) {
  for (let left = pages; left > 0; left -= 2000)
    await db.execute('INSERT INTO t (v) SELECT randomblob(3900) FROM generate_series(1, ?)', [
      Math.min(left, 2000),
    ]);
}

/** The page cache is empty after a restart, so the resident memory excludes it. */
async function restarts(db, cluster) {
  await db.snapshot();
  const times = [];
  for (let round = 0; round < 5; round++) {
    await cluster.kill(1);
    const from = performance.now();
    cluster.start(1);
    while (!(await fetch(`${cluster.urls[0]}/readyz`).catch(() => null))?.ok) await sleep(10);
    times.push(performance.now() - from);
  }
  await sleep(15_000);
  const proc = `/proc/${cluster.pid(1)}`;
  const open = readdirSync(`${proc}/fd`).map((name) => readlinkSync(`${proc}/fd/${name}`));
  // Their number depends on the size of the data, and on how far the kill let the background merges get.
  const checkpoints = open.filter((path) => /checkpoint-\d+\.data/.test(path)).length;
  return {
    'restart ms': median(times),
    'resident MiB': residentMib(cluster.pid(1)),
    'descriptors of checkpoint files': checkpoints,
    'other descriptors': open.length - checkpoints,
  };
}

async function idle() {
  await withCluster([1], async (db, cluster) => {
    report('empty node', await restarts(db, cluster));
    await fill(db, 40 * count);
    report('one database of the same size', await restarts(db, cluster));
  });
  await withCluster([1], async (db, cluster) => {
    await repeat(count, 16, async (n) => {
      await db.databases.create(`d${n}`);
      await db.database(`d${n}`).execute(TABLE);
      await fill(db.database(`d${n}`), 38);
    });
    report(`${count} databases`, await restarts(db, cluster));
    const { p50, p99 } = await repeat(500, 1, (n) => db.database(`d${n % count}`).query(READ));
    report('first read of a closed database, ms', { p50, p99 });
  });
}

function filesIn(folder) {
  return readdirSync(folder, { recursive: true }).map((name) => join(folder, name));
}

async function sync(path) {
  const file = await open(path, 'r+');
  await file.sync();
  await file.close();
}

function fork() {
  return withCluster([1], async (db, { folder }) => {
    await fill(db, flags.mib * 256);
    await db.snapshot();
    const [source, copy] = ['source', 'copy'].map((name) => join(folder, name));
    writeFileSync(source, randomBytes(flags.mib * MIB));
    await sync(source);
    // Background merges must finish, or their files would count for the fork.
    await sleep(20_000);
    const copyMs =
      (await timed(() => copyFileSync(source, copy))) + (await timed(() => sync(copy)));
    // The first fork also builds the page table of `main`.
    for (const name of ['first', 'second']) {
      const before = new Set(filesIn(folder));
      const ms = await timed(() => db.databases.fork('main', name));
      await db.snapshot();
      const added = filesIn(folder).filter((path) => !before.has(path));
      const bytes = added.reduce((sum, path) => sum + statSync(path).size, 0);
      report(`${name} fork`, {
        ms,
        'copy ms': copyMs,
        ratio: ms / copyMs,
        'new files MiB': bytes / MIB,
      });
    }
  });
}

function writes() {
  return withCluster([1, 2, 3], async (db) => {
    await repeat(count, 16, (n) => db.databases.fork('main', `d${n}`));
    const [creates, inserts] = [[], []];
    for (let n = 0; n < 500; n++) {
      creates.push(await timed(() => db.databases.create(`new${n}`)));
      inserts.push(await timed(() => db.execute(INSERT, [n])));
    }
    report('create', { ms: median(creates), 'in writes': median(creates) / median(inserts) });
    const tenants = Array.from({ length: 100 }, (_, n) => db.database(`d${n}`));
    let n = 0;
    const toMain = () => db.execute(INSERT, [n++]);
    const toMany = () => tenants[n % 100].execute(INSERT, [n++]);
    for (const call of [toMain, toMany]) await load(64, call, 4000);
    for (const callers of [1, 16, 64, 1024]) {
      const [one, many] = [[], []];
      for (let round = 0; round < ROUNDS; round++) {
        one.push((await load(callers, toMain)).rate);
        many.push((await load(callers, toMany)).rate);
      }
      report(`INSERTs per second, ${callers} callers`, {
        main: median(one),
        '100 databases': median(many),
        ratio: median(many) / median(one),
      });
    }
  });
}

function residentMib(pid) {
  return /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1] / 1024;
}

function memory() {
  return withCluster([1, 2, 3], async (db, { pid }) => {
    const { leader } = await db.status();
    const follower = pid(leader === 1 ? 2 : 1);
    await sleep(1000);
    const before = residentMib(follower);
    let peak = before;
    await repeat(count, 16, async (n) => {
      await db.databases.create(`d${n}`);
      await db.database(`d${n}`).execute(TABLE);
      await db.database(`d${n}`).execute(INSERT, [n]);
      peak = Math.max(peak, residentMib(follower));
    });
    await sleep(1000);
    const after = residentMib(follower);
    report(`growth of a follower by ${count} databases with one row, MiB`, {
      end: after - before,
      peak: Math.max(peak, after) - before,
    });
  });
}

function neighbour() {
  return withCluster([1, 2, 3], async (admin, cluster) => {
    await repeat(Math.max(count, 3), 16, (n) => admin.databases.fork('main', `d${n}`));
    const { token } = await admin.tokens.create('app', { rights: ['write'], databases: ['d*'] });
    for (const [n, what] of Object.keys(NEIGHBOURS).entries())
      if (what.includes(flags.only)) await beside(what, `d-busy-${n}`, admin, cluster, token);
  });
}

/** Compares the calls of a quiet tenant before and during one workload. All clients share one application token. */
async function beside(what, name, admin, { urls, pid }, appToken) {
  const { probe, sharesClient } = NEIGHBOURS[what];
  const quietUrls = urls.map((url) => `${url}/databases/d0`);
  const quiet = connect(quietUrls, { token: appToken, timeoutMs: 10_000 });
  const failures = [];
  const run = (call) => call(quiet).catch((error) => failures.push(error.code));
  await admin.databases.fork('main', name, { limits: TENANT_LIMITS });
  await load(1, () => quiet.execute(INSERT, [1]).then(() => quiet.query(READ)), 1000);
  const alone = await sample(run);
  const { term } = await admin.status();

  const finished = new Int32Array(new SharedArrayBuffer(4));
  const tenant = new Worker(new URL('databases/busy-tenant.mjs', import.meta.url), {
    workerData: { what, name, urls, secret: SECRET, appToken, finished },
  });
  await once(tenant, 'message');
  const waiting = sharesClient && quiet.database(name).execute(INSERT, [1], { timeoutMs: 60_000 });
  const settled = Promise.allSettled([waiting]);
  await sleep(1500);
  const cpuMs = () => [1, 2, 3].reduce((sum, id) => sum + cpuMsOf(pid(id)), 0);
  const from = { ms: performance.now(), cpuMs: cpuMs(), calls: Atomics.load(finished, 0) };
  const busy = await sample(run);
  const ms = performance.now() - from.ms;
  const figures = {
    'its calls per second': (1000 * (Atomics.load(finished, 0) - from.calls)) / ms,
    'cores of the nodes': (cpuMs() - from.cpuMs) / ms,
  };
  if (probe) await run(probe);
  tenant.postMessage('stop');
  await Promise.all([once(tenant, 'exit'), settled]);
  await quiet.close();
  await admin.databases.delete(name);

  const elections = (await admin.status()).term - term;
  report(`beside ${what}`, { 'failed calls': failures.length, elections, ...figures });
  if (failures.length > 0) process.stdout.write(`  errors: ${[...new Set(failures)].join(', ')}\n`);
  for (const [kind, { p50, p99 }] of Object.entries(busy)) {
    report(
      `  ${kind}`,
      {
        'median ratio': p50 / alone[kind].p50,
        'p99 ratio': p99 / alone[kind].p99,
        'median ms': p50,
        'p99 ms': p99,
      },
      `${kind} beside ${what}`,
    );
  }
}

function cpuMsOf(pid) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13, 15);
  return 10 * (Number(user) + Number(system));
}

/** Calls start on a timer. A closed loop would send most of its calls while the neighbour pauses. */
async function sample(run) {
  const calls = {
    write: (quiet) => quiet.execute(INSERT, [1]),
    read: (quiet) => quiet.query(READ),
  };
  const started = { write: [], read: [] };
  for (let n = 0; n < Number(flags.samples); n++) {
    for (const [kind, call] of Object.entries(calls)) {
      started[kind].push(timed(() => run(call)));
      await sleep(8);
    }
  }
  const figures = {};
  for (const [kind, pending] of Object.entries(started)) {
    const times = Float64Array.from(await Promise.all(pending)).sort();
    figures[kind] = { p50: median(times), p99: times[Math.floor(times.length * 0.99)] };
  }
  return figures;
}

const SECTIONS = { idle, fork, writes, memory, neighbour };
for (const name of positionals.length > 0 ? positionals : Object.keys(SECTIONS))
  await SECTIONS[name]();
