/**
 * Measures the CPU time of a program with a file for each tenant, on `quorlite/register` with declared files. The times
 * include all threads of the program, but not a client's server.
 *
 *     npm run build && npm ci --ignore-scripts --prefix test/compat/drop-in/drivers
 *     node bench/driver-files.mjs [exists|connections|reopen]… [--megabytes 1000] [--rounds 3] [--encrypted]
 *
 * - `exists`: `existsSync` of a missing, undeclared path, beside Node's own. The outage is a paused server.
 * - `connections`: open, point read and close, beside better-sqlite3.
 * - `reopen`: a client opens an unchanged large database, beside an empty one.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { createTable, fillTable, ROWS_PER_MB } from './drivers/table.mjs';
import { report, scratch, serve, urlOf } from './network/kit.mjs';
import { median } from './support/closed-loop.mjs';
import { freePort } from './support/free-port.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const ORIGINAL = join(ROOT, 'test/compat/drop-in/drivers/node_modules/better-sqlite3');
const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    megabytes: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '3' },
    encrypted: { type: 'boolean', default: false },
  },
});
const rounds = Number(flags.rounds);

/** Each program has these, and returns CPU microseconds. A loop stops early after two seconds of them. */
const PRELUDE = `const Database = require('better-sqlite3');
  const fs = require('node:fs');
  function cpu() {
    const { user, system } = process.cpuUsage();
    return user + system;
  }
  function cpuOf(count, run) {
    const start = cpu();
    let n = 0;
    while (n < count && (n % 100 > 0 || cpu() - start < 2e6)) run(n++);
    return (cpu() - start) / n;
  }
  function warmCpuOf(count, run) {
    cpuOf(count, run);
    return cpuOf(count, run);
  }
  function read(name, id = 1) {
    const db = new Database('tenants/' + name + '.db');
    db.prepare('SELECT * FROM t WHERE id = ?').get(id);
    db.close();
  }
  const pause = () => new Promise((done) => setTimeout(done, 100));`;

const port = await freePort();
const server = serve(['--listen', `127.0.0.1:${port}`]);

/** Without `variables`, its programs run on the original. */
function project(variables) {
  const cwd = scratch();
  for (const name of ['node_modules', 'tenants']) mkdirSync(join(cwd, name));
  symlinkSync(ROOT, join(cwd, 'node_modules', 'quorlite'), 'junction');
  symlinkSync(ORIGINAL, join(cwd, 'node_modules', 'better-sqlite3'), 'junction');
  const env = { ...process.env, ...variables, QUORLITE_REPLICATED_FILES: 'tenants/*.db' };
  if (flags.encrypted) env.QUORLITE_ENCRYPTION_KEY = randomBytes(32).toString('hex');
  function run(body, options = variables ? ['--import', 'quorlite/register'] : []) {
    const program = `${PRELUDE} (async () => { ${body} })().then((value) => console.log(JSON.stringify(value ?? null)))`;
    writeFileSync(join(cwd, 'app.cjs'), program);
    const spawned = { cwd, env, stdio: 'pipe' };
    return JSON.parse(execFileSync(process.execPath, [...options, 'app.cjs'], spawned));
  }
  function create(name, rows) {
    const sql = JSON.stringify(`${createTable('t')}; ${fillTable(rows)}`);
    run(`new Database('tenants/${name}.db').exec(${sql}).close()`, []);
    run(`read('${name}')`);
  }
  create('small', ROWS_PER_MB);
  return { run, create };
}

function compare(side, what, max, measurePair) {
  const pairs = Array.from({ length: rounds }, measurePair);
  const [ours, base] = [0, 1].map((at) => median(pairs.map((pair) => pair[at])));
  const ratio = median(pairs.map(([one, other]) => one / other));
  const detail = `${ours.toFixed(1)} against ${base.toFixed(1)} µs`;
  report(side, what, ratio, { max, detail, figures: { ours, base } });
}

const original = project();
const client = project({ QUORLITE_URL: urlOf(port) });
const sides = Object.entries({ 'one node': project({}), client });

const SECTIONS = {
  exists() {
    const what = 'existsSync of a missing path / original';
    const measure = `return warmCpuOf(30_000, (n) => fs.existsSync('public/page-' + (n % 1000)))`;
    const body = `read('small'); ${measure}`;
    for (const [side, { run }] of sides)
      compare(side, what, 2, () => [run(body), original.run(body)]);
    const inOutage = `read('small');
      process.kill(${server.pid}, 'SIGSTOP');
      try { ${measure} } finally { process.kill(${server.pid}, 'SIGCONT') }`;
    compare('outage', what, 2, () => [client.run(inOutage), original.run(body)]);
  },
  connections() {
    const body = `return warmCpuOf(2000, (n) => read('small', n + 1))`;
    for (const [side, { run }] of sides)
      compare(side, 'open, point read and close / original', 10, () => [
        run(body),
        original.run(body),
      ]);
  },
  reopen() {
    client.create('large', Number(flags.megabytes) * ROWS_PER_MB);
    client.create('empty', 0);
    compare('client', 'reopen after a restart, large / empty', 2, () =>
      ['large', 'empty'].map((name) => client.run(`read('${name}'); await pause(); return cpu()`)),
    );
    // A client keeps at most 24 observers without a connection. The pauses let it finish its work in the background.
    const pairs = client.run(`async function reopen(name) {
        for (let n = 0; n < 25; n++) new Database('tenants/other-' + n + '.db').close();
        await pause();
        const start = cpu();
        read(name);
        await pause();
        return cpu() - start;
      }
      const pairs = [];
      // The first round creates the other databases.
      for (let n = 0; n <= ${rounds}; n++) pairs.push([await reopen('large'), await reopen('empty')]);
      return pairs;`);
    compare('client', 'reopen after an eviction, large / empty', 2, () => pairs.pop());
  },
};
for (const name of positionals.length > 0 ? positionals : Object.keys(SECTIONS)) {
  if (!Object.hasOwn(SECTIONS, name)) throw new Error(`unknown section ${name}`);
  SECTIONS[name]();
}
process.exit();
