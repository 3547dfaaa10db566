/** A cluster across three regions, with its leader and its client in the first. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, openAsBlob } from 'node:fs';
import { createConnection, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../dist/node/index.js';
import { REGIONS, SlowLink } from '../../test/support/slow-link.mjs';
import { freePort } from '../support/free-port.mjs';
import {
  beside,
  describeTransfer,
  percentile,
  plainCopy,
  report,
  reportSmallCalls,
  scratch,
  serve,
  timed,
  urlOf,
} from './kit.mjs';

const NEAREST = REGIONS['1-2'];
/** Node 4 joins later. */
const REGION_OF = { 1: 1, 2: 2, 3: 3, 4: 3 };
const INSERT = 'INSERT INTO t VALUES (?)';

async function withCluster(work) {
  const links = new Map(
    Object.entries(REGIONS).map(([pair, profile]) => [pair, new SlowLink(profile)]),
  );
  const ports = {};
  for (const id in REGION_OF) ports[id] = await freePort();
  const [children, clients] = [[], []];
  async function start(id, members, ...flags) {
    const redirects = {};
    for (const other in ports) {
      const [from, to] = [REGION_OF[id], REGION_OF[other]];
      const link = links.get([from, to].sort().join('-'));
      const url = await link?.relay(urlOf(ports[other]), { reverse: from > to });
      if (url) redirects[ports[other]] = Number(new URL(url).port);
    }
    const nodes = members.map((member) => `${member}=${urlOf(ports[member])}`).join(',');
    children.push(serve(['--id', id, '--nodes', nodes, ...flags], { redirects }));
    clients.push(connect(urlOf(ports[id]), { followLeader: false }));
    return clients.at(-1);
  }
  try {
    for (const id of [1, 2, 3]) await start(id, [1, 2, 3]);
    for (const client of clients) await client.ready({ timeoutMs: 60_000 });
    const [db] = clients;
    await db.execute('CREATE TABLE t (v)');
    if ((await db.status()).leader !== 1) await db.cluster.transfer(1);
    await db.execute(INSERT, [0]);
    let { term } = await db.status();
    async function reportElections(during) {
      const before = term;
      ({ term } = await db.status());
      report('regions', `elections during ${during}`, term - before, { max: 0 });
    }
    await work({ db, clients, start, reportElections });
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    for (const child of children) child.kill('SIGKILL');
    for (const link of links.values()) await link.close();
  }
}

/** The median round trip of a plain TCP echo. The relay's timers make it longer than the nominal one. */
async function echoMs(profile) {
  const server = createServer({ noDelay: true }, (peer) => peer.on('error', () => {}).pipe(peer));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const link = new SlowLink(profile);
  const { port } = new URL(await link.relay(urlOf(server.address().port)));
  const socket = createConnection({ host: '127.0.0.1', port, noDelay: true });
  const times = [];
  while (times.length < 30) {
    times.push(await timed(() => socket.write('.') && once(socket, 'data')));
  }
  socket.destroy();
  server.close();
  await link.close();
  return percentile(times, 0.5);
}

export function regionalWrites(scale) {
  return withCluster(async ({ db, clients, reportElections }) => {
    const rttMs = await echoMs(NEAREST);
    for (const [at, client] of clients.entries()) {
      const times = [];
      while (times.length < 30) times.push(await timed(() => client.execute(INSERT, [1])));
      const ms = percentile(times, 0.5);
      const detail = `median ${ms.toFixed(1)} ms, TCP echo ${rttMs.toFixed(1)} ms`;
      if (at > 0) report('regions', `write in region ${at + 1}, median ms`, Math.round(ms));
      else
        report('regions', 'write at the leader / round trip', ms / rttMs, {
          max: 1.2,
          detail,
        });
    }
    const values = Array.from({ length: Math.ceil(4 * scale) }, () => randomBytes(10e6));
    const bytes = values.length * 10e6;
    const copyMs = await plainCopy(NEAREST, bytes);
    const { ms, latencies } = await beside(
      () => Promise.all(values.map((value) => db.execute(INSERT, [value]))),
      () => db.query('SELECT 1'),
    );
    report('regions', 'write rate / TCP copy', copyMs / ms, {
      min: 0.8,
      detail: describeTransfer(bytes, ms),
    });
    reportSmallCalls('regions', 'small read beside write', latencies, NEAREST.rttMs);
    await reportElections('10 MB writes');
  });
}

/** A SQL dump with `megabytes` of random blobs. */
function writeDump(megabytes) {
  const path = join(scratch(), 'blobs.sql');
  const row = () => `INSERT INTO blobs VALUES (X'${randomBytes(4000).toString('hex')}');\n`;
  appendFileSync(path, 'CREATE TABLE blobs (v);\n');
  for (let i = 0; i < megabytes; i++)
    appendFileSync(path, Array.from({ length: 250 }, row).join(''));
  return path;
}

export function importAndJoin(scale) {
  const megabytes = Math.ceil(200 * scale);
  const path = writeDump(megabytes);
  function reportRate(what, bytes, ms) {
    const ratio = (8000 * bytes) / ms / NEAREST.bitsPerSecond;
    report('regions', `${what} rate / link rate`, ratio, {
      min: 0.8,
      detail: describeTransfer(bytes, ms),
    });
  }
  return withCluster(async ({ db, clients, start, reportElections }) => {
    let plannedAt;
    await db.import(await openAsBlob(path), {
      name: 'blobs.sql',
      raiseLimits: true,
      onPlan: () => (plannedAt = performance.now()),
    });
    reportRate('import', megabytes * 1e6, performance.now() - plannedAt);
    await clients[2].query('SELECT 1', [], { timeoutMs: 120_000 });
    await reportElections('the import');
    // The log is compacted up to the second-newest checkpoint.
    for (let i = 0; i < 2; i++) {
      await db.execute(INSERT, [0]);
      await db.snapshot({ timeoutMs: 60_000 });
    }
    const member = await start(4, [1, 2, 3, 4], '--expect-existing');
    await member.status({ timeoutMs: 60_000 });
    const { index } = await db.status();
    const ms = await timed(async () => {
      const signal = AbortSignal.timeout(120_000);
      while ((await member.status({ signal })).index < index) await sleep(200);
    });
    const { value } = (await member.metrics()).find(({ name }) =>
      name.endsWith('snapshot_received_bytes_total'),
    );
    if (value === 0) throw new Error('the new member caught up from the log: raise --scale');
    reportRate('snapshot', megabytes * 1e6, ms);
    await reportElections('the snapshot');
  });
}
