/**
 * Fuzzes the decoders and parsers, running all targets for one seed after another until Ctrl-C. A
 * target stops after its first finding.
 *
 *     --target NAME   only targets whose names start with NAME
 *     --seed N        only this seed, or the first seed with --minutes (default: random)
 *     --minutes N     start no new seed after this time
 *     --list          list the targets
 */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { describeFinding, openSupervisor } from './fuzz-supervisor.mjs';

const flags = readFlags();
const supervisor = await openSupervisor();
const chosen = supervisor.targets.filter((name) => name.startsWith(flags.target ?? ''));
const tallies = new Map();
const failed = new Set();
let isStopped = false;

if (flags.list) for (const name of chosen) print(name);
else if (chosen.length > 0) await fuzz();
await supervisor.close();
if (chosen.length === 0) usageError(`no target begins with ${flags.target}: --list names them`);
process.exitCode = failed.size > 0 ? 1 : 0;

async function fuzz() {
  process.once('SIGINT', () => {
    isStopped = true;
  });
  for (const name of chosen) tallies.set(name, { intact: 0, accepted: 0, refused: 0, ms: 0 });
  const first = Number(flags.seed ?? randomInt(2 ** 40));
  const minutes = Number(flags.minutes ?? (flags.seed === undefined ? Infinity : 0));
  const end = performance.now() + minutes * 60_000;
  let seed = first;
  print(`${tallies.size} targets, from seed ${first} on`);
  do await runSeed(seed++);
  while (!isStopped && performance.now() < end && failed.size < tallies.size);
  report(seed - first);
}

async function runSeed(seed) {
  for (const [name, tally] of tallies) {
    if (isStopped || failed.has(name)) continue;
    const started = performance.now();
    const { finding, ...counts } = await supervisor.run(name, seed);
    for (const [what, count] of Object.entries(counts)) tally[what] += count;
    tally.ms += Math.round(performance.now() - started);
    if (finding === null) continue;
    failed.add(name);
    print(`\n${describeFinding(name, seed, finding)}\n`);
  }
}

function report(seeds) {
  const line = (name, cells) =>
    name.padEnd(26) + cells.map((cell) => `${cell}`.padStart(10)).join('');
  print(line('target', ['valid', 'accepted', 'refused', 'ms']));
  let inputs = 0;
  for (const [name, tally] of tallies) {
    print(line(name, Object.values(tally)) + (failed.has(name) ? '  FOUND' : ''));
    inputs += tally.intact + tally.accepted + tally.refused;
  }
  print(`${seeds} seeds, ${inputs} inputs, ${failed.size} findings`);
}

function readFlags() {
  const text = { type: 'string' };
  const options = { target: text, seed: text, minutes: text, list: { type: 'boolean' } };
  try {
    const { values } = parseArgs({ options });
    if (!/^\d{1,15}$/.test(values.seed ?? '0')) throw new Error('--seed takes a whole number');
    if (!(Number(values.minutes ?? 0) >= 0)) throw new Error('--minutes takes a number');
    return values;
  } catch (error) {
    return usageError(error.message);
  }
}

function usageError(message) {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}

function print(line) {
  process.stdout.write(`${line}\n`);
}
