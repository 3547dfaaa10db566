/**
 * Measures a whole process that opens an existing database with better-sqlite3, reads a row and exits. It runs with the
 * original, and with `--import quorlite/register` as a single node and as a client.
 *
 *     npm run build && npm ci --ignore-scripts --prefix test/compat/drop-in/drivers
 *     node bench/driver-start.mjs [--rounds 15] [--original DIRECTORY]
 *
 * `NODE_DISABLE_COMPILE_CACHE=1` measures an installation that cannot store its code cache.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { report, scratch, serve, urlOf } from './network/kit.mjs';
import { median } from './support/closed-loop.mjs';
import { freePort } from './support/free-port.mjs';
import { record } from './support/record.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '15' },
    original: {
      type: 'string',
      default: join(ROOT, 'test/compat/drop-in/drivers/node_modules/better-sqlite3'),
    },
  },
});
const PROGRAM = `const db = new (require('better-sqlite3'))('app.db');
  if (process.argv[2]) db.exec(process.argv[2]);
  if (db.prepare('SELECT * FROM t WHERE id = 1').get().name !== 'one') process.exit(1);
  process.on('exit', () => console.log(process.resourceUsage().maxRSS / 1024));`;
const SCHEMA =
  "CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO t VALUES (1, 'one')";

/** Creates a project and its database. Returns a function that runs the program once. */
function project(options, variables) {
  const cwd = scratch();
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(ROOT, join(cwd, 'node_modules', 'quorlite'), 'junction');
  symlinkSync(resolve(flags.original), join(cwd, 'node_modules', 'better-sqlite3'), 'junction');
  writeFileSync(join(cwd, 'app.cjs'), PROGRAM);
  const env = { ...process.env, QUORLITE_REPLICATED_FILES: 'app.db', ...variables };
  const spawned = { cwd, env, stdio: 'pipe' };
  function run(...args) {
    const start = performance.now();
    const output = execFileSync(process.execPath, [...options, 'app.cjs', ...args], spawned);
    return { ms: performance.now() - start, mib: Number(output) };
  }
  run(SCHEMA);
  return run;
}

const port = await freePort();
serve(['--listen', `127.0.0.1:${port}`]);
const admin = connect(urlOf(port));
await admin.query('SELECT 1');
await admin.close();

const PRELOAD = ['--import', 'quorlite/register'];
const original = project([]);
const sides = {
  'one node': project(PRELOAD),
  client: project(PRELOAD, { QUORLITE_URL: urlOf(port) }),
};
for (const [side, run] of Object.entries(sides)) {
  const pairs = Array.from({ length: Number(flags.rounds) }, () => [run(), original()]);
  const middle = (of) => median(pairs.map(([ours, theirs]) => of(ours, theirs)));
  const both = (key) =>
    `${Math.round(middle((ours) => ours[key]))} against ${Math.round(middle((_, theirs) => theirs[key]))}`;
  const ratio = middle((ours, theirs) => ours.ms / theirs.ms);
  const extra = Math.round(middle((ours, theirs) => ours.mib - theirs.mib));
  record(side, { ms: middle((ours) => ours.ms), mib: middle((ours) => ours.mib) });
  record('original', {
    ms: middle((_, theirs) => theirs.ms),
    mib: middle((_, theirs) => theirs.mib),
  });
  report(side, 'start / better-sqlite3', ratio, { max: 4, detail: `${both('ms')} ms` });
  report(side, 'peak MiB beyond better-sqlite3', extra, { max: 60, detail: `${both('mib')} MiB` });
}
process.exit();
