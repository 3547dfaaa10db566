/**
 * An application that embeds a voter, a learner and an observer, with encryption and backups, and restarts each one that
 * stops. It runs the scenario of its argument, and prints a report as JSON (`failing-calls.test.ts`).
 */
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { faults, OPENS } from './call-faults.mjs';

const { startNode } = await import('../../../dist/node/index.js');
const {
  scenario,
  directory,
  ports,
  publicKey,
  depth,
  code,
  omitted = [],
} = JSON.parse(process.argv[2]);

const report = { problems: [], recorded: [], injected: [], stops: [] };
/** The latest fault, which a problem is attributed to. */
let fault = 'no fault';

function problem(what, error) {
  report.problems.push(`${what} after ${fault}: ${error?.stack ?? error}`);
}

function finish() {
  faults.choose = () => null;
  process.stdout.write(JSON.stringify(report), () => process.exit(0));
}

process.on('uncaughtException', (error) => problem('uncaught exception', error));
process.on('unhandledRejection', (error) => problem('unhandled rejection', error));

function expectCoded(error) {
  const isCoded = error?.name === 'QuorliteError' && !error.message.startsWith('internal error');
  if (!isCoded) problem('raw error', error.cause ?? error);
}

const nodes = { 1: `http://127.0.0.1:${ports[0]}`, 2: `http://127.0.0.1:${ports[1]}` };
const member = { nodes, backup: { to: join(directory, 'backups'), interval: 100, publicKey } };
const CONFIGS = {
  voter: { ...member, id: 1, nodes: { 1: nodes[1] } },
  learner: { ...member, id: 2, role: 'learner' },
  observer: { observe: [nodes[1]] },
};
const running = {};
/** Faults pause while a node starts, because a start reports its errors to its caller. */
const starting = new Set();

function start(name, prepare = () => {}) {
  return track(async () => {
    prepare();
    const node = await startNode({
      ...CONFIGS[name],
      dataDir: join(directory, name),
      encryptionKey: 'ab'.repeat(32),
      heartbeatMs: 50,
      log: 'silent',
    });
    running[name] = node;
    void node.stopped.then((error) => error && onFailure(name, node, error));
  });
}

function track(work) {
  const done = Promise.resolve().then(work);
  starting.add(done);
  return done.finally(() => starting.delete(done));
}

async function onFailure(name, node, error) {
  expectCoded(error);
  report.stops.push({ name, fault, code: error.code, message: error.message });
  await track(() => replace(name, node));
}

async function replace(name, node) {
  await inspect(node);
  await node.shutdown().catch(expectCoded);
  if (scenario !== 'deleted') await start(name);
}

/** Reports work in every state. */
async function inspect({ client }) {
  for (const call of [client.status(), client.metrics()])
    await call.catch((error) => error.code === 'SHUTTING_DOWN' || problem('no report', error));
}

async function settled() {
  while (starting.size > 0) await Promise.allSettled(starting);
}

const acknowledged = [];
let lastId = 0;

async function write({ client }) {
  const id = ++lastId;
  await client.execute('INSERT INTO t VALUES (?, randomblob(3000))', [id]);
  acknowledged.push(id);
}

async function restart(name, prepare) {
  const node = running[name];
  await node.shutdown().catch(expectCoded);
  // `onFailure` replaces a node that has failed meanwhile.
  if ((await node.stopped) !== null) return;
  await start(name, prepare);
  await running[name].client.ready();
}

const LONG_SQL = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 150000)
  SELECT count(*) FROM n`;
const LARGE = new Uint8Array(3 * 1024 * 1024);

const STEPS = {
  async write() {
    for (const node of Object.values(running)) await write(node);
  },
  reports: () => Promise.all(Object.values(running).map(inspect)),
  idle: () => sleep(600),
  async checkpoints() {
    await write(running.voter);
    for (const { client } of Object.values(running)) await client.snapshot();
  },
  async backup() {
    await write(running.voter);
    await running.voter.client.backups.flush();
    await running.voter.client.backups.create();
  },
  longRead: () => running.voter.client.query(LONG_SQL),
  async restartVoter() {
    await restart('voter');
    await STEPS.longRead();
  },
  restartLearner: () => restart('learner'),
  restartObserver: () => restart('observer'),
  newObserver: () =>
    restart('observer', () => rmSync(join(directory, 'observer'), { recursive: true })),
  async newSegment() {
    for (let i = 0; i < 3; i++)
      await running.voter.client.execute('UPDATE sizes SET bytes = length(?)', [LARGE]);
  },
};

/** A call may fail, but with a coded error. It must not hang. */
async function attempt(name) {
  const hang = setTimeout(() => {
    problem('hang', name);
    finish();
  }, 90_000);
  await STEPS[name]().catch(expectCoded);
  await settled();
  clearTimeout(hang);
}

/** Every node accepts writes, and has all acknowledged rows. */
async function expectRecovered() {
  faults.choose = () => null;
  // A failed background write stops the node at its next append.
  await attempt('write');
  for (const [name, node] of Object.entries(running)) {
    await write(node);
    const rows = await node.client.query('SELECT id FROM t', [], { consistency: 'session' });
    const ids = new Set(rows.map(({ id }) => id));
    if (!acknowledged.every((id) => ids.has(id))) problem('lost write', name);
  }
}

/** The error that the call is most likely to meet. */
function usualCode(name) {
  if (OPENS.test(name)) return 'EMFILE';
  return /write|sync|truncate|rename|link|mkdir/i.test(name.replace(/Sync$/, ''))
    ? 'ENOSPC'
    : 'EIO';
}

const siteOf = (name, frames) => [name, ...frames.slice(0, depth)].join(' < ');

const SCENARIOS = {
  /** Records every call site. Repeats each step, and fails one new site each time, until the step reaches none. */
  async sites() {
    const recorded = new Set();
    const injected = new Set();
    let isArmed = false;
    faults.choose = (name, frames) => {
      if (starting.size > 0) return null;
      const site = siteOf(name, frames);
      recorded.add(site);
      if (!isArmed || injected.has(site)) return null;
      isArmed = false;
      injected.add(site);
      fault = `${code ?? usualCode(name)} in ${site}`;
      return code ?? usualCode(name);
    };
    for (const name of Object.keys(STEPS).filter((step) => !omitted.includes(step))) {
      do {
        isArmed = true;
        await attempt(name);
      } while (!isArmed);
    }
    report.recorded = [...recorded];
    report.injected = [...injected];
    await expectRecovered();
  },

  /** No descriptor is free during the first part of each step. */
  async shortage() {
    for (const name of ['write', 'reports', 'longRead', 'newSegment', 'checkpoints', 'backup']) {
      fault = `a shortage during ${name}`;
      let refusals = 0;
      faults.choose = (call) => {
        if (!OPENS.test(call)) return null;
        refusals++;
        report.injected.push(`${name}: ${call}`);
        return 'EMFILE';
      };
      let isDone = false;
      const step = attempt(name).then(() => (isDone = true));
      while (!isDone && refusals < 12) await sleep(10);
      faults.choose = () => null;
      await step;
    }
    await expectRecovered();
  },

  /** One directory is deleted, one is emptied, and one is replaced. */
  async deleted() {
    const [observer, learner, voter] = ['observer', 'learner', 'voter'].map((name) =>
      join(directory, name),
    );
    fault = 'the deletion';
    rmSync(observer, { recursive: true });
    for (const name of readdirSync(learner)) rmSync(join(learner, name));
    rmSync(voter, { recursive: true });
    mkdirSync(voter);
    await attempt('reports');
    while (report.stops.length < 3) await sleep(20);
    await settled();
  },
};

try {
  await Promise.all(Object.keys(CONFIGS).map((name) => start(name)));
  const { client } = running.voter;
  await client.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v)', [], { timeoutMs: 60_000 });
  await client.execute('CREATE TABLE sizes AS SELECT 0 AS bytes');
  await client.cluster.add({ id: 2, url: nodes[2], voter: false });
  for (const node of Object.values(running)) await node.client.ready({ timeoutMs: 60_000 });
  await SCENARIOS[scenario]();
} catch (error) {
  problem('the scenario failed', error);
}
finish();
