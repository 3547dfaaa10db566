/**
 * Runs real nodes on Node.js, Deno and Bun under load and faults (`test/campaigns/soak`), until a round fails
 * or the time is up. The directory of a failed round is preserved and printed.
 *
 *     --minutes N        start no new round after this time (default: 60, or one round with --seed)
 *     --seed N           the first round's seed (default: random), which decides all but timing
 *     --nodes N          cluster size, 3 to 7 (default: 3 or 5)
 *     --faults a,b       only these faults
 *     --workloads a,b    only these workloads, in addition to the steady writes
 *
 * With --endurance, one cluster runs for the whole time, with backups, encryption, tenants and devices.
 *
 *     --minutes N        duration of the load (default: 30); it lasts until each fault has run once
 *     --seed N           decides all but timing (default: random)
 *     --faults a,b       only these faults
 *     --cache-mib N      each node's page cache (default: 32); the data is ten times as large
 *     --report FILE      the JSON report (default: a file in the temporary directory)
 */
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

const ROOT = join(import.meta.dirname, '..');
const VITEST = join(ROOT, 'node_modules', 'vitest', 'vitest.mjs');
const WEEK_MINUTES = 7 * 24 * 60;

const isEndurance = process.argv.includes('--endurance');
const flags = readFlags();
const seed = number('seed', 0, Number.MAX_SAFE_INTEGER) ?? randomInt(2 ** 32);
const minutes = number('minutes', 0, WEEK_MINUTES);
const plan = isEndurance ? endurancePlan() : roundsPlan();
const tests = isEndurance ? 'endurance/' : 'soak.test.ts';
const env = { ...process.env, SOAK: JSON.stringify(plan) };
const args = [VITEST, 'run', `test/campaigns/soak/${tests}`, '--reporter=verbose'];
spawn(process.execPath, args, { cwd: ROOT, env, stdio: 'inherit' }).once('exit', (code) => {
  process.exitCode = code ?? 1;
});

function roundsPlan() {
  return {
    seed,
    minutes: minutes ?? (flags.seed === undefined ? 60 : 0),
    sizes: flags.nodes === undefined ? [3, 3, 5] : [number('nodes', 3, 7)],
    faults: flags.faults?.split(','),
    workloads: flags.workloads?.split(','),
  };
}

function endurancePlan() {
  return {
    seed,
    minutes: minutes ?? 30,
    faults: flags.faults?.split(','),
    cacheMib: number('cache-mib', 1, 256) ?? 32,
    report: flags.report && resolve(flags.report),
  };
}

function readFlags() {
  const own = isEndurance ? ['cache-mib', 'report'] : ['nodes', 'workloads'];
  const names = ['minutes', 'seed', 'faults', ...own];
  const options = Object.fromEntries(names.map((name) => [name, { type: 'string' }]));
  options.endurance = { type: 'boolean' };
  try {
    return parseArgs({ options }).values;
  } catch (error) {
    return usageError(`${error.message}; there are --${Object.keys(options).join(', --')}`);
  }
}

function number(name, min, max) {
  const text = flags[name];
  if (text === undefined) return undefined;
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  return usageError(`--${name} is a whole number from ${min} to ${max}, not ${text}`);
}

function usageError(message) {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}
