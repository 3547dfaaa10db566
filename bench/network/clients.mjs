/** A client or a device, and one node at the other end of a link. */
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { connect, startNode } from '../../dist/node/index.js';
import { SlowLink } from '../../test/support/slow-link.mjs';
import { freePort } from '../support/free-port.mjs';
import {
  attempt,
  beside,
  describeTransfer,
  percentile,
  plainCopy,
  report,
  reportSmallCalls,
  scratch,
  serve,
  timed,
  timeline,
  urlOf,
} from './kit.mjs';

const INSERT = 'INSERT INTO t VALUES (?)';
const MAX_VALUE_BYTES = 4e6;
const WORDS = readFileSync(new URL('../../README.md', import.meta.url), 'utf8').match(
  /\b[a-z]+\b/g,
);

/** The node advertises the relay, so that no client fails over to its direct address. */
async function withNode(work, flags = []) {
  const port = await freePort();
  const link = new SlowLink();
  const url = await link.relay(urlOf(port));
  const child = serve(['--listen', `127.0.0.1:${port}`, '--advertise', url, ...flags]);
  const local = connect(urlOf(port), { followLeader: false });
  try {
    await local.ready({ timeoutMs: 60_000 });
    await work({ link, url, local });
  } finally {
    await local.close();
    child.kill('SIGKILL');
    await link.close();
  }
}

/** Moves incompressible data for about `seconds` per transfer. */
export function bulk(name, profile, seconds, overHttp) {
  const bytes = (profile.bitsPerSecond / 8) * seconds;
  const count = Math.ceil(bytes / MAX_VALUE_BYTES);
  const values = Array.from({ length: count }, () => randomBytes(Math.ceil(bytes / count)));
  return withNode(async ({ link, url, local }) => {
    await local.execute('CREATE TABLE t (v)');
    const copy = plainCopy(profile, bytes);
    link.set(profile);
    const db = connect(url, overHttp ? { webSocket: false } : {});
    await db.execute('DELETE FROM t');
    async function read() {
      // Two concurrent reads fill the link, and stay within `maxClientBufferBytes`.
      const ids = values.keys();
      async function reader() {
        for (const id of ids) await db.queryOne('SELECT v FROM t WHERE rowid = ?', [id + 1]);
      }
      await Promise.all([reader(), reader()]);
    }
    const transfers = {
      write: () => Promise.all(values.map((value) => db.execute(INSERT, [value]))),
      read,
      export: () => buffer(db.export()),
    };
    for (const [kind, transfer] of Object.entries(transfers)) {
      const what = overHttp ? `HTTP ${kind}` : kind;
      await attempt(`${name} ${what}`, async () => {
        const { cuts } = link;
        const { ms, latencies } = await beside(transfer, () => db.query('SELECT 1'));
        const detail = `${describeTransfer(bytes, ms)}, ${link.cuts - cuts} cuts`;
        report(name, `${what} rate / TCP copy`, (await copy) / ms, { min: 0.8, detail });
        reportSmallCalls(name, `small read beside ${what}`, latencies, profile.rttMs);
      });
    }
    await db.close();
  });
}

/** Downloads a backup of incompressible data, whose plain copy takes about `seconds`. */
export function backupDownload(name, profile, seconds) {
  async function measure({ link, url, local }) {
    await local.execute('CREATE TABLE t (v)');
    for (let left = (profile.bitsPerSecond / 8) * seconds; left > 0; left -= 250_000)
      await local.execute(INSERT, [randomBytes(250_000)]);
    const backup = await local.backups.create();
    const { length } = await buffer(local.backups.download(backup.name));
    const copy = plainCopy(profile, length);
    link.set(profile);
    const db = connect(url);
    await db.ready();
    const { ms, use } = await timeline(
      () => buffer(db.backups.download(backup.name)),
      () => link.bytesDown,
      profile,
    );
    const detail = `${describeTransfer(length, ms)}, ${use}`;
    report(name, 'backup download rate / TCP copy', (await copy) / ms, { min: 0.8, detail });
    await db.close();
  }
  return withNode(measure, ['--backup', scratch()]);
}

/** A device reconnects with incompressible writes of `size` bytes, whose plain copy takes about `seconds`. */
export function outbox(name, profile, seconds, size) {
  const count = Math.ceil(((profile.bitsPerSecond / 8) * seconds) / size);
  return withNode(async ({ link, url, local }) => {
    await local.execute('CREATE TABLE t (id TEXT PRIMARY KEY, v)');
    const options = { observe: [url], offline: true, dataDir: scratch(), log: 'silent' };
    const device = await startNode(options);
    await device.client.ready();
    link.set({ bitsPerSecond: 0 });
    link.cut();
    const write = (id) =>
      device.client.execute('INSERT INTO t VALUES (?, ?)', [`${id}`, randomBytes(size)]);
    for (let at = 0; at < count; at += 500)
      await Promise.all(Array.from({ length: Math.min(500, count - at) }, (_, i) => write(at + i)));
    link.set(profile);
    link.cut();
    // The logins are not part of the transfer.
    const { bytesUp } = link;
    while (link.bytesUp < bytesUp + 8192) await sleep(5);
    const copy = plainCopy(profile, count * size);
    async function drain() {
      while (device.sync.status().pending > 0) await sleep(20);
    }
    const { ms, use } = await timeline(drain, () => link.bytesUp, profile);
    await device.shutdown();
    const detail = `${describeTransfer(count * size, ms)}, ${use}`;
    report(name, `outbox of ${size} B writes / TCP copy`, (await copy) / ms, { min: 0.8, detail });
  });
}

/** A row of about 250 bytes with a random key and English words. */
function note() {
  const text = (length) => Array.from({ length }, () => WORDS[randomInt(WORDS.length)]).join(' ');
  return [randomUUID(), text(5), text(30)];
}

/** A device's first sync of a database whose plain copy takes about `seconds`. */
export function firstSync(name, profile, seconds) {
  const batches = Math.ceil(Math.min((profile.bitsPerSecond / 8) * seconds, 10e6) / 300_000);
  return withNode(async ({ link, url, local }) => {
    await local.execute('CREATE TABLE notes (id TEXT PRIMARY KEY, title TEXT, body TEXT)');
    for (let batch = 0; batch < batches; batch++) {
      const many = Array.from({ length: 1000 }, note);
      await local.txn([{ sql: 'INSERT INTO notes VALUES (?, ?, ?)', many }]);
    }
    const { length } = await buffer(local.export());
    link.set(profile);
    const device = await startNode({
      observe: [url],
      offline: true,
      dataDir: scratch(),
      log: 'silent',
    });
    const ms = await timed(async () => {
      await device.client.ready({ timeoutMs: 90_000 });
      const count = () => device.client.queryValue('SELECT count(*) FROM notes');
      while ((await count()) < 1000 * batches) await sleep(50);
    }).finally(() => device.shutdown());
    const detail = `${describeTransfer(length, ms)}, ${link.cuts} cuts`;
    report(name, 'first sync bytes / database bytes', link.bytesDown / length, {
      max: 0.5,
      detail,
    });
  });
}

/** Rates without a relay, in turns with those of the built checkout `baseline`. */
export async function loopback(baseline, scale) {
  const builds = [];
  for (const root of [fileURLToPath(new URL('../..', import.meta.url)), baseline].filter(Boolean)) {
    const port = await freePort();
    const child = serve(['--listen', `127.0.0.1:${port}`], {
      main: resolve(root, 'dist/node/quorlite.js'),
    });
    const build = await import(pathToFileURL(resolve(root, 'dist/node/index.js')));
    // A client of an earlier release may fall back to HTTP if it connects during the start.
    const first = build.connect(urlOf(port));
    await first.execute('CREATE TABLE t (v)', [], { timeoutMs: 60_000 });
    await first.close();
    builds.push({ child, db: build.connect(urlOf(port)) });
  }
  const write = (value) => (db) => db.execute('REPLACE INTO t (rowid, v) VALUES (1, ?)', [value]);
  const read = (db) => db.query('SELECT v FROM t LIMIT 1');
  const loads = [
    ['4 MB writes', 1, 2, write(randomBytes(4e6))],
    ['4 MB reads', 1, 6, read],
    ['1 MB writes', 1, 8, write(randomBytes(1e6))],
    ['1 MB reads', 1, 25, read],
    ['small writes', 64, 50, (db) => db.execute(INSERT, [1])],
    ['small reads', 64, 100, (db) => db.query('SELECT 1')],
    ['sequential reads', 1, 1000, (db) => db.query('SELECT 1')],
  ];
  for (const [what, callers, fullCalls, call] of loads) {
    const calls = Math.ceil(fullCalls * scale);
    const times = builds.map(() => []);
    for (let round = 0; round < 21; round++) {
      for (const [at, { db }] of builds.entries()) {
        async function caller() {
          for (let i = 0; i < calls; i++) await call(db);
        }
        times[at].push(await timed(() => Promise.all(Array.from({ length: callers }, caller))));
      }
    }
    const [own, other] = times.map((all) => percentile(all, 0.5));
    const rate = Math.round((1000 * callers * calls) / own);
    if (!baseline) report('loopback', `${what} per second`, rate);
    else report('loopback', `${what} / baseline`, other / own, { min: 0.95, detail: `${rate}/s` });
  }
  for (const { child, db } of builds) {
    await db.close();
    child.kill('SIGKILL');
  }
}
