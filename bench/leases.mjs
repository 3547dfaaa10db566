/**
 * Measures read leases in three applications that each embed a node. Node 1 leads.
 *
 *     npm run build && node bench/leases.mjs [reads|regions|writes|failure]… [--lease-ms 1000] [--seconds 3] [--rounds 3]
 *
 * - `reads`: linearizable and stale point reads in turn on every node, beside 50 writes per second.
 * - `regions`: the same across three regions, beside one write per second.
 * - `writes`: the leader's INSERT rate while every node reads 20 times per second.
 * - `failure`: the pauses in writes after a holder is killed.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { REGIONS, SlowLink } from '../test/support/slow-link.mjs';
import { report, scratch, urlOf } from './network/kit.mjs';
import { median } from './support/closed-loop.mjs';
import { freePort } from './support/free-port.mjs';

const IDS = [1, 2, 3];
const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    'lease-ms': { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
  },
});
const [leaseMs, ms] = [Number(flags['lease-ms']), 1000 * Number(flags.seconds)];

/** `work` gets `call(id, load, options)`, which runs a load of `leases/app.mjs` in that application. */
async function withApplications(profiles, work) {
  const links = new Map(Object.entries(profiles).map(([pair, one]) => [pair, new SlowLink(one)]));
  const ports = {};
  for (const id of IDS) ports[id] = await freePort();
  const nodes = Object.fromEntries(IDS.map((id) => [id, urlOf(ports[id])]));
  const children = {};
  for (const id of IDS) {
    const redirects = {};
    for (const other of IDS) {
      const link = links.get([id, other].sort().join('-'));
      const url = await link?.relay(nodes[other], { reverse: id > other });
      if (url) redirects[ports[other]] = Number(new URL(url).port);
    }
    const config = JSON.stringify({ id, nodes, dataDir: scratch(), log: 'error' });
    children[id] = fork(new URL('leases/app.mjs', import.meta.url), [config], {
      execArgv: ['--import', new URL('network/redirect.mjs', import.meta.url).href],
      env: { ...process.env, BENCH_REDIRECTS: JSON.stringify(redirects) },
    });
  }
  let calls = 0;
  function call(id, load, options = {}) {
    const number = ++calls;
    return new Promise((resolve) => {
      children[id].on('message', function listener(message) {
        if (message.number !== number) return;
        children[id].off('message', listener);
        resolve(message.result);
      });
      children[id].send({ number, load, options });
    });
  }
  try {
    await Promise.all(IDS.map((id) => once(children[id], 'message')));
    await call(1, 'create');
    await work(call, children);
  } finally {
    for (const child of Object.values(children)) child.kill('SIGKILL');
    for (const link of links.values()) await link.close();
  }
}

async function useLeases(call, readLeaseMs) {
  await call(1, 'configure', { readLeaseMs });
  await sleep(leaseMs + 200);
}

function reads(where, profiles, pauseMs) {
  return withApplications(profiles, async (call) => {
    for (const readLeaseMs of [0, leaseMs]) {
      await useLeases(call, readLeaseMs);
      const run = () =>
        Promise.all([
          ...IDS.map((id) => call(id, 'read', { ms, pauseMs: 1 })),
          call(1, 'trickle', { ms, pauseMs }),
        ]);
      await run();
      const results = await run();
      const leases = readLeaseMs > 0 ? 'with leases' : 'without leases';
      for (const id of IDS) {
        const { linearizable, stale } = results[id - 1];
        const [p50, p99, ofStale] = [linearizable.p50, linearizable.p99, stale.p50].map(micros);
        report(where, `node ${id} ${leases}: read / stale read`, linearizable.p50 / stale.p50, {
          max: readLeaseMs > 0 ? 2 : undefined,
          figures: linearizable,
          detail: `median ${p50} µs, p99 ${p99} µs, stale ${ofStale} µs`,
        });
      }
      report(where, `write ${leases}, median ms`, median(results.at(-1)));
    }
  });
}

function micros(milliseconds) {
  return (1000 * milliseconds).toFixed(1);
}

function writes() {
  return withApplications({}, async (call) => {
    async function rate(readLeaseMs, concurrency) {
      await useLeases(call, readLeaseMs);
      const readers = IDS.map((id) => call(id, 'read', { ms: ms + 200, pauseMs: 50, burst: 1 }));
      await sleep(200);
      const result = await call(1, 'insert', { ms, concurrency });
      await Promise.all(readers);
      return result.rate;
    }
    await rate(leaseMs, 4);
    for (const concurrency of [1, 16, 64]) {
      const rounds = [];
      for (let round = 0; round < Number(flags.rounds); round++)
        rounds.push([await rate(0, concurrency), await rate(leaseMs, concurrency)]);
      const ratios = rounds.map(([without, leased]) => leased / without);
      const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
      report('loopback', `INSERTs with / without leases, ${concurrency} callers`, median(ratios), {
        min: 0.85,
        detail: `${range}; ${Math.round(median(rounds.map(([without]) => without)))} per second without`,
      });
    }
  });
}

function failure() {
  return withApplications({}, async (call, children) => {
    await useLeases(call, leaseMs);
    void call(3, 'read', { ms: 60_000, pauseMs: 1 });
    const latencies = call(1, 'trickle', { ms: 4 * leaseMs, pauseMs: 5 });
    await sleep(leaseMs);
    children[3].kill('SIGKILL');
    const [longest, next] = (await latencies).sort((a, b) => b - a);
    report('loopback', 'pause after a holder is killed / lease', longest / leaseMs, {
      max: 1,
      figures: { ms: longest },
      detail: `${Math.round(longest)} ms; the next longest write took ${Math.round(next)} ms`,
    });
  });
}

const SECTIONS = {
  reads: () => reads('loopback', {}, 20),
  regions: () => reads('regions', REGIONS, 1000),
  writes,
  failure,
};
for (const name of positionals.length > 0 ? positionals : Object.keys(SECTIONS)) {
  if (!Object.hasOwn(SECTIONS, name)) throw new Error(`unknown section ${name}`);
  await SECTIONS[name]();
}
