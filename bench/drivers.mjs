/**
 * Measures `quorlite/better-sqlite3` beside better-sqlite3 on a file in WAL mode with `synchronous = FULL`. One or three
 * instances of one application are the cluster, with read leases.
 *
 *     npm run build && npm ci --ignore-scripts --prefix test/compat/drop-in/drivers
 *     node bench/drivers.mjs [read|batch|single|update|application|start|memory]… [--nodes 3] [--seconds 2] [--rounds 5]
 *       [--warm-seconds 3]
 *
 * - `read`: point reads by primary key.
 * - `batch`: transactions of 10,000 INSERTs. Each row has 200 bytes, and a random value in an index.
 * - `single`: one such INSERT per commit.
 * - `update`: an UPDATE of every row of 100 MB.
 * - `application`: an HTTP server on knex, with 8 clients. A create is a transaction of one read and two INSERTs.
 * - `start`: a single node's first start with a file of 100 MB, beside a synced copy of that file.
 * - `memory`: the peak memory of a single node for an import and for large statements, on `--megabytes` (default 1000).
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { firstStart, peakMemory } from './drivers/large-files.mjs';
import { report, scratch, urlOf } from './network/kit.mjs';
import { median } from './support/closed-loop.mjs';
import { freePort } from './support/free-port.mjs';

const OURS = fileURLToPath(new URL('../dist/node/better-sqlite3.js', import.meta.url));
const CLIENTS = 8;
const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    nodes: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '2' },
    'warm-seconds': { type: 'string', default: '3' },
    rounds: { type: 'string', default: '5' },
    megabytes: { type: 'string', default: '1000' },
  },
});
const isSingle = flags.nodes === '1';
const children = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

/** Resolves to a function that runs a load of `drivers/app.mjs`. */
async function start(driver, env) {
  const variables = { ...process.env, QUORLITE_REPLICATED_FILES: 'bench.db', ...env };
  const options = { cwd: scratch(), env: variables };
  const child = fork(new URL('drivers/app.mjs', import.meta.url), [driver], options);
  children.push(child);
  child.once('exit', () => process.exit(1));
  await once(child, 'message');
  return async (load, ms) => {
    child.send({ load, options: { ms } });
    return (await once(child, 'message'))[0].result;
  };
}

const urls = [];
while (urls.length < Number(flags.nodes)) urls.push(urlOf(await freePort()));
const nodes = urls.map((url, at) => `${at + 1}=${url}`).join();
const [native, ...instances] = await Promise.all([
  start('better-sqlite3'),
  ...urls.map((_, at) => start(OURS, { QUORLITE_NODE_ID: `${at + 1}`, QUORLITE_NODES: nodes })),
]);
await native('create');
await instances[0]('create');
const admin = connect(urls);
const { leader } = await admin.status();
await admin.close();
const ROLES = isSingle
  ? { 'one node': instances[0] }
  : { leader: instances[leader - 1], follower: instances[leader % urls.length] };

/** Compares a write, and reports the mean size of its commits. */
async function compareWrite(what, min, load) {
  await instances[leader - 1]('bytesPerCommit');
  await compare(what, min, (app, ms) => app(load, ms));
  report('', `${what}, bytes per commit`, await instances[leader - 1]('bytesPerCommit'));
}

/** `measure` returns the rate of one instance. The first round warms up. */
async function compare(what, min, measure) {
  const rounds = [];
  for (let round = 0; round <= Number(flags.rounds); round++) {
    const ms = 1000 * flags[round === 0 ? 'warm-seconds' : 'seconds'];
    const rates = { native: await measure(native, ms) };
    for (const [role, instance] of Object.entries(ROLES)) rates[role] = await measure(instance, ms);
    if (round > 0) rounds.push(rates);
  }
  const rateOf = (side) => Math.round(median(rounds.map((rates) => rates[side])));
  for (const role of Object.keys(ROLES)) {
    const ratios = rounds.map((rates) => rates[role] / rates.native);
    const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    const detail = `${range}; ${rateOf(role)} against ${rateOf('native')} per second`;
    report(role, `${what} / better-sqlite3`, median(ratios), {
      min,
      detail,
      figures: { native: rateOf('native') },
    });
  }
}

async function requestRate(port, method, ms) {
  const agent = new Agent({ keepAlive: true });
  const begin = performance.now();
  let calls = 0;
  async function client() {
    while (performance.now() - begin < ms) {
      const path = `/${((calls++ * 7919) % 10_000) + 1}`;
      const call = request({ host: '127.0.0.1', port, method, path, agent }).end();
      const [response] = await once(call, 'response');
      await once(response.resume(), 'end');
    }
  }
  await Promise.all(Array.from({ length: CLIENTS }, client));
  agent.destroy();
  return (1000 * calls) / (performance.now() - begin);
}

const SECTIONS = {
  read: () => compare('point reads', 0.5, (app, ms) => app('read', ms)),
  batch: () => compareWrite('10,000 INSERTs', isSingle ? 0.5 : 0.4, 'batch'),
  single: () => compareWrite('single INSERTs', isSingle ? 0.5 : 0.25, 'single'),
  async update() {
    for (const app of [native, instances[0]]) await app('fill');
    await compareWrite('UPDATE of 100 MB', isSingle ? 0.3 : undefined, 'update');
  },
  async application() {
    const ports = new Map();
    for (const app of [native, ...Object.values(ROLES)]) ports.set(app, await app('serve'));
    await compare('HTTP reads', 0.8, (app, ms) => requestRate(ports.get(app), 'GET', ms));
    await compare('HTTP creates', 0.5, (app, ms) => requestRate(ports.get(app), 'POST', ms));
  },
  start: () => firstStart(OURS, Number(flags.rounds)),
  memory: () => peakMemory(OURS, Number(flags.megabytes)),
};
for (const name of positionals.length > 0 ? positionals : Object.keys(SECTIONS)) {
  if (!Object.hasOwn(SECTIONS, name)) throw new Error(`unknown section ${name}`);
  await SECTIONS[name]();
}
process.exit();
