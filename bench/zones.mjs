/**
 * Runs one ORM application in each of three zones. Each copy embeds a Quorlite node, or uses a PostgreSQL primary in
 * zone 1 with standbys in the other zones. Both systems have their default options, and sync each write on a majority.
 * Prints the throughput of alternating rounds, without and with read leases, and exits with 1 if a goal is missed.
 * Takes about seven minutes, and needs PostgreSQL's server programs.
 *
 *     npm run build && node bench/zones.mjs [checkout] [page] [insert] [mix] [OPTION…]
 *
 *     --orm drizzle      or kysely, or prisma, which is installed at its first use
 *     --runtime node     or bun or deno, after `npm ci --prefix test/runtimes`
 *     --nodes 3          or 5: the number of zones
 *     --delay-ms 1       the round trip between two zones
 *     --cache-mib N      gives both systems a cache of this size, and ten times as much data
 *     --leases off,on    the passes to run
 *     --callers PATTERN  runs only the matching placements, such as 'each'
 *     --rounds 3  --ms 1000  --warm-ms 20000
 *     --checkout DIR     takes Quorlite from another built checkout
 *     --profile DIR      writes a CPU profile of each application for each of Quorlite's rows (Node.js only)
 */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { median } from './support/closed-loop.mjs';
import { missedGoal, record } from './support/record.mjs';
import { deploy } from './zones/deployment.mjs';
import { goalOf, LOADS, PLACEMENTS, rowName } from './zones/table.mjs';

const DEFAULTS = {
  orm: 'drizzle',
  runtime: 'node',
  nodes: '3',
  'delay-ms': '1',
  'cache-mib': '0',
  leases: 'off,on',
  callers: '',
  rounds: '3',
  ms: '1000',
  'warm-ms': '20000',
  checkout: join(import.meta.dirname, '..'),
  profile: '',
};
const LEASE_MS = 1000;
const WARM_UP_CALLERS = 4;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: Object.fromEntries(
    Object.entries(DEFAULTS).map(([name, value]) => [name, { type: 'string', default: value }]),
  ),
});
const loads = positionals.length > 0 ? positionals : LOADS;
const passes = flags.leases.split(',');
const placements = Object.keys(PLACEMENTS).filter((name) => new RegExp(flags.callers).test(name));
for (const load of loads) requireOneOf('A load', load, LOADS);
for (const pass of passes) requireOneOf('--leases', pass, ['off', 'on']);
requireOneOf('--orm', flags.orm, ['drizzle', 'kysely', 'prisma']);
requireOneOf('--runtime', flags.runtime, ['node', ...(flags.profile ? [] : ['bun', 'deno'])]);
requireOneOf('--nodes', flags.nodes, ['3', '5']);

function requireOneOf(name, value, choices) {
  if (choices.includes(value)) return;
  console.error(`${name} must be ${choices.join(' or ')}, not ${value}`);
  process.exit(1);
}

function sum(numbers) {
  return numbers.reduce((total, number) => total + number, 0);
}

/** One round on all applications. `callersIn` returns the number of callers in a zone. */
async function run(side, load, callersIn, ms) {
  const results = await Promise.all(
    applications.map((call, at) => call('run', { side, load, callers: callersIn(at + 1), ms })),
  );
  const latencies = Float64Array.from(results.flatMap((result) => result.latencies)).sort();
  return {
    rate: sum(results.map(({ rate }) => rate)),
    p99: latencies[Math.floor(latencies.length * 0.99)],
    cpuUs: sum(results.map(({ cpuUs }) => cpuUs)) / latencies.length,
  };
}

async function measure(load, callersIn) {
  const rounds = [];
  for (let round = 0; round < Number(flags.rounds); round++) {
    const quorlite = await run('quorlite', load, callersIn, Number(flags.ms));
    const postgres = await run('postgres', load, callersIn, Number(flags.ms));
    rounds.push({ quorlite, postgres });
  }
  const of = (side, key) => median(rounds.map((round) => round[side][key]));
  return {
    ratio: median(rounds.map(({ quorlite, postgres }) => quorlite.rate / postgres.rate)),
    rate: of('quorlite', 'rate'),
    p99: of('quorlite', 'p99'),
    cpuUs: of('quorlite', 'cpuUs'),
    postgres: { rate: of('postgres', 'rate'), p99: of('postgres', 'p99') },
  };
}

/** Profiling slows the applications down, so it has a round of its own. */
async function profile(name, load, callersIn) {
  mkdirSync(flags.profile, { recursive: true });
  const prefix = resolve(flags.profile, name.replace(/\W+/g, '-'));
  await Promise.all(applications.map((call) => call('startProfile')));
  await run('quorlite', load, callersIn, Number(flags.rounds) * Number(flags.ms));
  await Promise.all(
    applications.map((call, at) => call('saveProfile', `${prefix}-zone-${at + 1}.cpuprofile`)),
  );
}

function printRow(name, { rate, ratio, p99, cpuUs, postgres }, goal) {
  const cells = [
    name,
    rate.toFixed(0),
    postgres.rate.toFixed(0),
    ratio.toFixed(2),
    goal === undefined ? '' : `${goal}${ratio < goal ? ', missed' : ''}`,
    `${p99.toFixed(1)} / ${postgres.p99.toFixed(1)}`,
    cpuUs.toFixed(0),
  ];
  console.log(`| ${cells.join(' | ')} |`);
}

const applications = await deploy({
  orm: flags.orm,
  runtime: flags.runtime,
  zones: Number(flags.nodes),
  delayMs: Number(flags['delay-ms']),
  cacheMib: Number(flags['cache-mib']),
  checkout: flags.checkout,
});
const [first, second] = applications;
await first('fill');

console.log('| Load | Quorlite /s | PostgreSQL /s | Ratio | Goal | p99, ms | CPU per call, µs |');
console.log('|---|--:|--:|--:|--:|--:|--:|');
const reached = [];
for (const pass of passes) {
  const hasLeases = pass === 'on';
  await first('configure', hasLeases ? LEASE_MS : 0);
  // A later pass finds the code already optimized.
  const warmMs = Number(flags['warm-ms']) / (pass === passes[0] ? 1 : 8);
  for (const load of loads) {
    for (const side of ['postgres', 'quorlite'])
      await run(side, load, () => WARM_UP_CALLERS, warmMs);
    for (const placement of placements) {
      const name = rowName(load, placement, hasLeases);
      const goal = goalOf(load, placement, hasLeases);
      const row = await measure(load, PLACEMENTS[placement]);
      printRow(name, row, goal);
      record(name, row);
      if (goal !== undefined) reached.push(row.ratio >= goal);
      if (flags.profile) await profile(name, load, PLACEMENTS[placement]);
    }
  }
}

await second('checkTotals');
console.log(`\n${reached.filter(Boolean).length} of ${reached.length} goals are met.`);
if (reached.includes(false)) missedGoal();
process.exit();
