/**
 * Measures `quorlite/better-sqlite3` beside better-sqlite3 on a file in WAL mode with `synchronous = FULL`. Three instances
 * of one application are the cluster, with read leases. It needs Node.js 22 or later.
 *
 *     npm run build && npm ci --ignore-scripts --prefix test/compat/drivers
 *     node bench/drivers.mjs [read|batch|single|application]… [--seconds 2] [--rounds 5]
 *
 * - `read`: point reads by primary key.
 * - `batch`: transactions of 10,000 INSERTs.
 * - `single`: one INSERT per commit.
 * - `application`: an HTTP server on knex, with 8 clients. A create is a transaction of one read and two INSERTs.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { connect } from '../dist/node/client.js';
import { report, scratch, urlOf } from './network/kit.mjs';
import { median } from './support/closed-loop.mjs';
import { freePort } from './support/free-port.mjs';

const OURS = fileURLToPath(new URL('../dist/node/better-sqlite3.js', import.meta.url));
const CLIENTS = 8;
const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: 'string', default: '2' }, rounds: { type: 'string', default: '5' } },
});
const ms = 1000 * Number(flags.seconds);
const children = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

/** Resolves to a function that runs a load of `drivers/app.mjs`. */
async function start(driver, env) {
  const options = { cwd: scratch(), env: { ...process.env, ...env } };
  const child = fork(new URL('drivers/app.mjs', import.meta.url), [driver], options);
  children.push(child);
  child.once('exit', () => process.exit(1));
  await once(child, 'message');
  return async (load) => {
    child.send({ load, options: { ms } });
    return (await once(child, 'message'))[0].result;
  };
}

const urls = [];
while (urls.length < 3) urls.push(urlOf(await freePort()));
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
const ROLES = { leader: instances[leader - 1], follower: instances[leader % 3] };

/** `measure` returns the rate of one instance. The first round warms up. */
async function compare(what, min, measure) {
  const rounds = [];
  for (let round = 0; round <= Number(flags.rounds); round++) {
    const rates = { native: await measure(native) };
    for (const [role, instance] of Object.entries(ROLES)) rates[role] = await measure(instance);
    if (round > 0) rounds.push(rates);
  }
  const rateOf = (side) => Math.round(median(rounds.map((rates) => rates[side])));
  for (const role of Object.keys(ROLES)) {
    const ratios = rounds.map((rates) => rates[role] / rates.native);
    const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    const detail = `${range}; ${rateOf(role)} against ${rateOf('native')} per second`;
    report(role, `${what} / better-sqlite3`, median(ratios), { min, detail });
  }
}

async function requestRate(port, method) {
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
  read: () => compare('point reads', 0.5, (app) => app('read')),
  batch: () => compare('10,000 INSERTs', 0.25, (app) => app('batch')),
  single: () => compare('single INSERTs', undefined, (app) => app('single')),
  async application() {
    const ports = new Map();
    for (const app of [native, ...Object.values(ROLES)]) ports.set(app, await app('serve'));
    await compare('HTTP reads', 0.8, (app) => requestRate(ports.get(app), 'GET'));
    await compare('HTTP creates', 0.5, (app) => requestRate(ports.get(app), 'POST'));
  },
};
for (const name of positionals.length > 0 ? positionals : Object.keys(SECTIONS)) {
  if (!Object.hasOwn(SECTIONS, name)) throw new Error(`unknown section ${name}`);
  await SECTIONS[name]();
}
process.exit();
