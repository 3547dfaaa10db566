/**
 * Compares Quorlite with PostgreSQL, hiqlite and a bare HTTP server, in alternating
 * rounds. Prints a table of medians. `README.md` describes the requirements and the method.
 *
 *     npm run build && node bench/peers/run.mjs [SECTION…] [--rounds 3] [--ms 500]
 *       [--warm-ms 6000] [--only PATTERN] [--against OTHER]… [--read-lease-ms 0] [--sequences] [--profile]
 *
 * - Sections: postgres, one-call, light, in-leader, in-follower, modes, inserts, transactions, cache, http, rqlite, websocket, follower, cores.
 * - `--ms`: the duration of one side's run in a round. Slow loads run for a multiple of it.
 * - `--only`: selects lines by their name and concurrency, such as 'INSERT.* 64'.
 * - `--against`: adds another built checkout as a side.
 * - `--read-lease-ms`: the cluster setting `readLeaseMs`, in the sections up to `modes`.
 * - `--sequences`: gives every table with generated ids a sequence, in the same sections.
 * - `--profile`: prints CPU time by layer instead.
 */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { median } from '../support/closed-loop.mjs';
import { record } from '../support/record.mjs';
import { endAll, Missing } from './processes.mjs';
import { LAYERS, prepareProfiles, profile, sum } from './profile.mjs';
import { SECTIONS } from './sections.mjs';

const ROOT = resolve(import.meta.dirname, '../..');
/** Low, to produce many log entries: per-entry code is optimized only after thousands of them. */
const WARM_UP_CONCURRENCY = 4;
/** Delay between two sides, so that followers can finish applying. */
const SETTLE_MS = 100;
const COLUMNS = [
  'load',
  'concurrency',
  'Quorlite, per s',
  'p50 / p99, ms',
  'against',
  'per s',
  'p50 / p99, ms',
  'ratio (range)',
];
const PROFILE_COLUMNS = ['load', 'concurrency', 'side', 'per s', 'µs per call', ...LAYERS];

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '3' },
    ms: { type: 'string', default: '500' },
    'warm-ms': { type: 'string', default: '6000' },
    only: { type: 'string', default: '' },
    against: { type: 'string', multiple: true, default: [] },
    'read-lease-ms': { type: 'string', default: '0' },
    sequences: { type: 'boolean' },
    profile: { type: 'boolean' },
  },
});
const checkouts = flags.against.map((root) => resolve(root));
const tuning = { readLeaseMs: Number(flags['read-lease-ms']), sequences: flags.sequences };
const missing = new Set();

async function main() {
  const known = Object.keys(SECTIONS);
  const unknown = positionals.find((name) => !known.includes(name));
  if (unknown) throw new Error(`unknown section ${unknown}; known: ${known.join(', ')}`);
  for (const name of ['rounds', 'ms', 'warm-ms']) {
    if (!/^[1-9]\d*$/.test(flags[name])) throw new Error(`--${name} takes a whole number from 1`);
  }
  const columns = flags.profile ? PROFILE_COLUMNS : COLUMNS;
  printRow(columns);
  printRow(columns.map(() => '---'));
  for (const name of positionals.length > 0 ? positionals : known) {
    if (flags.profile) prepareProfiles();
    await compare(name, SECTIONS[name]);
    endAll();
  }
  for (const sentence of missing) process.stdout.write(`\n${sentence}\n`);
  if (missing.size > 0) record('incomplete', { problems: missing.size });
}

async function compare(name, { ours, others, isCold, lines: all }) {
  const lines = all.filter(({ what, concurrency }) =>
    new RegExp(flags.only).test(`${what} ${concurrency}`),
  );
  if (lines.length === 0) return;
  const first = await start(name, () => ours(ROOT, tuning));
  if (first === null) return;
  const rest = await Promise.all([
    ...Object.entries(others).map(([other, begin]) =>
      startPeer(other, () => begin(ROOT, first.measure)),
    ),
    ...checkouts.map((root) => start(root, () => ours(root, tuning))),
  ]);
  const sides = [first, ...rest.filter(Boolean)];
  for (const { measure } of isCold ? [] : sides) await warmUp(lines, measure);
  for (const line of lines) {
    if (flags.profile) await printProfiles(line, sides);
    else printLine(line, await measureAlternating(line, sides));
  }
}

async function start(name, begin) {
  try {
    return { name, measure: await begin() };
  } catch (error) {
    if (!(error instanceof Missing)) throw error;
    missing.add(`Not measured: ${name} (${error.message}).`);
    return null;
  }
}

/** A peer that fails loses that line and is started again, and the run continues. */
async function startPeer(name, begin) {
  const failed = (error) => void missing.add(`Failed: ${name} (${error.message.split('\n')[0]}).`);
  const restart = () => start(name, begin).catch(failed);
  let side = await restart();
  async function measure(...order) {
    try {
      return await side.measure(...order);
    } catch (error) {
      if (side) {
        failed(error);
        side = await restart();
      }
      return null;
    }
  }
  return side && { name, measure };
}

/** Warms up each load at low concurrency, then at the concurrency of its last line. */
async function warmUp(lines, measure) {
  for (const [load, { concurrency, length = 1 }] of new Map(
    lines.map((line) => [line.load, line]),
  )) {
    await measure(load, WARM_UP_CONCURRENCY, length === 0 ? 0 : Number(flags['warm-ms']));
    await measure(load, concurrency, length * flags.ms);
  }
}

/** Rotates the side that starts each round. */
async function measureAlternating({ load, concurrency, length = 1 }, sides) {
  const ms = length * flags.ms;
  const measured = sides.map((side) => ({ ...side, rounds: [] }));
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (let turn = 0; turn < sides.length; turn++) {
      const { measure, rounds } = measured[(round + turn) % sides.length];
      await sleep(SETTLE_MS);
      rounds.push(await measure(load, concurrency, ms));
    }
  }
  return measured;
}

function printLine({ what, concurrency, perCall = 1 }, [ours, ...others]) {
  function medians({ rounds }) {
    const [rate, p50, p99] = ['rate', 'p50', 'p99'].map((key) =>
      median(rounds.map((round) => round[key])),
    );
    return { rate: rate * perCall, p50, p99 };
  }
  function cells(side) {
    const { rate, p50, p99 } = medians(side);
    return [short(rate, 3), `${short(p50, 2)} / ${short(p99, 2)}`];
  }
  const own = [what, concurrency || 'light', ...cells(ours)];
  const figures = medians(ours);
  if (others.length === 0) printRow([...own, '', '', '', '']);
  for (const other of others) {
    if (other.rounds.includes(null)) {
      printRow([...own, other.name, 'failed', '', '']);
      continue;
    }
    const ratios = ours.rounds.map(({ rate }, round) => rate / other.rounds[round].rate);
    const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    printRow([...own, other.name, ...cells(other), `${median(ratios).toFixed(2)} (${range})`]);
    figures[other.name] = { ...medians(other), ratio: median(ratios) };
  }
  record(`${what} ${concurrency}`, figures);
}

/** Prints a row per busy process. Skips lines that make single calls. */
async function printProfiles({ what, load, concurrency, length = 1 }, sides) {
  const ms = length * flags.ms;
  if (ms === 0) return;
  for (const { name, measure } of sides) {
    const { rate, processes } = await profile((ms) => measure(load, concurrency, ms), ms);
    for (const layers of processes) {
      const times = [sum(layers), ...layers].map((us) => us.toFixed(1));
      printRow([what, concurrency, name, short(rate, 3), ...times]);
    }
  }
}

function short(number, maximumSignificantDigits) {
  return number.toLocaleString('en', { maximumSignificantDigits });
}

function printRow(cells) {
  process.stdout.write(`| ${cells.join(' | ')} |\n`);
}

await main();
