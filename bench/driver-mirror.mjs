/**
 * Measures what the mirror at the application's path costs.
 *
 *     npm run build && npm ci --ignore-scripts --prefix test/compat/drop-in/drivers
 *     node bench/driver-mirror.mjs [writes|readers]… [--seconds 3] [--rounds 5]
 *
 * - `writes`: a single node's write rate with a mirror, and with a database that has none.
 * - `readers`: the share of another program's reads that fail because an update is running.
 */
import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { connect } from '../dist/node/client.js';
import { createTable } from './drivers/table.mjs';
import { report, scratch, urlOf } from './network/kit.mjs';
import { median } from './support/closed-loop.mjs';
import { freePort } from './support/free-port.mjs';

const OURS = fileURLToPath(new URL('../dist/node/better-sqlite3.js', import.meta.url));
const NATIVE = createRequire(new URL('../test/compat/drop-in/drivers/', import.meta.url)).resolve(
  'better-sqlite3',
);
const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '5' },
  },
});
const ms = 1000 * Number(flags.seconds);
const rounds = Number(flags.rounds);

let opened;

/** A database that another client has created has no mirror. */
async function openBoth() {
  const port = await freePort();
  const root = scratch();
  Object.assign(process.env, {
    QUORLITE_ROOT: root,
    QUORLITE_REPLICATED_FILES: '*.db',
    QUORLITE_LISTEN: `127.0.0.1:${port}`,
  });
  const { default: Database } = await import(OURS);
  const mirrored = new Database(join(root, 'mirrored.db')).exec(createTable('t'));
  const admin = connect(urlOf(port));
  await admin.databases.create('untouched.db');
  await admin.database('untouched.db').batch(createTable('t'));
  await admin.close();
  for (const name of ['QUORLITE_ROOT', 'QUORLITE_REPLICATED_FILES', 'QUORLITE_LISTEN'])
    delete process.env[name];
  return { mirrored, untouched: new Database(join(root, 'untouched.db')) };
}

/** The time includes the last update of the mirror. */
function rateOf(db, rowsPerCommit) {
  const insert = db.prepare('INSERT INTO t (a, b) VALUES (random(), hex(randomblob(100)))');
  const many = db.transaction(() => {
    for (let row = 0; row < rowsPerCommit; row++) insert.run();
  });
  const start = performance.now();
  let commits = 0;
  for (; performance.now() - start < ms; commits++) rowsPerCommit === 1 ? insert.run() : many();
  db.pragma('wal_checkpoint');
  return commits / (performance.now() - start);
}

const READER = `const db = new (require(process.argv[1]))(process.argv[2], { readonly: true });
  let [reads, failures] = [0, 0];
  for (const end = Date.now() + Number(process.argv[3]); Date.now() < end; reads++) {
    try { db.prepare('SELECT max(id) FROM t').get(); } catch { failures++; }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
  }
  console.log(JSON.stringify([reads, failures]))`;

const SECTIONS = {
  async writes() {
    const { mirrored, untouched } = await (opened ??= openBoth());
    for (const rows of [1, 10_000]) {
      const ratio = () => rateOf(mirrored, rows) / rateOf(untouched, rows);
      // The first round warms up.
      const ratios = Array.from({ length: rounds + 1 }, ratio).slice(1);
      const detail = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
      report('one node', `commits of ${rows} rows, with / without a mirror`, median(ratios), {
        min: 0.9,
        detail,
      });
    }
  },
  async readers() {
    const { mirrored } = await (opened ??= openBoth());
    const args = ['-e', READER, NATIVE, mirrored.name, `${rounds * ms}`];
    const reading = promisify(execFile)(process.execPath, args);
    const insert = mirrored.prepare("INSERT INTO t (a, b) VALUES (random(), '')");
    for (const end = performance.now() + rounds * ms; performance.now() < end;) insert.run();
    const [reads, failures] = JSON.parse((await reading).stdout);
    report('one node', 'failed reads of another program, %', (100 * failures) / reads, {
      detail: `${failures} of ${reads}`,
    });
  },
};
for (const name of positionals.length > 0 ? positionals : Object.keys(SECTIONS)) {
  if (!Object.hasOwn(SECTIONS, name)) throw new Error(`unknown section ${name}`);
  await SECTIONS[name]();
}
process.exit();
