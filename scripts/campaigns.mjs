/** `npm run campaigns`: runs the jobs that have not passed on this code, and prints the state of each campaign. */
import { spawnSync } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { listJobs } from './campaigns/jobs.mjs';
import { report } from './campaigns/report.mjs';
import { Results } from './campaigns/results.mjs';
import { runJobs } from './campaigns/run.mjs';
import { installArguments, isInstalled } from './test-packages.mjs';

/** test/support/process-cluster.ts has no more port ranges. */
const MAX_JOBS = 8;
const USAGE = `npm run campaigns -- [NAME…] [OPTION…]
  NAME          a campaign, or the start of a job's name, such as applications/ghost (default: all)
  --jobs N      concurrent jobs, at most ${MAX_JOBS} (default: one for each core)
  --minutes N   the length of simulator, fuzzing and soak (default: 15)
  --seeds N     the minimum number of seeds of each test in more-seeds (default: 24)
  --keep-stale  do not repeat jobs that passed on other code or with other parameters
  --built       skip the build
  --status      print the table, and run nothing
  --list        print each job with its state, and run nothing`;

function print(line) {
  process.stdout.write(`${line}\n`);
}

function usageError(message) {
  process.stderr.write(`${message}\n${USAGE}\n`);
  process.exit(2);
}

function readArguments() {
  const options = {
    jobs: { type: 'string', default: String(Math.min(availableParallelism(), MAX_JOBS)) },
    minutes: { type: 'string', default: '15' },
    seeds: { type: 'string', default: '24' },
    'keep-stale': { type: 'boolean' },
    built: { type: 'boolean' },
    status: { type: 'boolean' },
    list: { type: 'boolean' },
  };
  try {
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    for (const name of ['jobs', 'minutes', 'seeds']) {
      if (!/^[1-9]\d*$/.test(values[name])) usageError(`--${name} takes a whole number above 0.`);
    }
    if (Number(values.jobs) > MAX_JOBS) usageError(`--jobs is at most ${MAX_JOBS}.`);
    return { ...values, names: positionals };
  } catch (error) {
    return usageError(error.message);
  }
}

/** Returns the jobs in the order of `names`. */
function select(all, names) {
  if (names.length === 0) return all;
  const chosen = names.flatMap((name) => {
    const ofCampaign = all.filter((job) => job.campaign === name);
    if (ofCampaign.length > 0) return ofCampaign;
    const matches = all.filter((job) => job.name.startsWith(name));
    if (matches.length === 0) usageError(`No job starts with "${name}". --list names them.`);
    return matches;
  });
  return [...new Set(chosen)];
}

function succeeds(command, args) {
  print([command, ...args].join(' '));
  return spawnSync(command, args, { stdio: 'inherit' }).status === 0;
}

/** Installs and builds. Returns the jobs that can then run. */
function prepare(jobs) {
  let ready = jobs;
  for (const directory of new Set(jobs.flatMap((job) => job.packages ?? []))) {
    if (isInstalled(directory) || succeeds('npm', installArguments(directory))) continue;
    print(`The jobs that need ${directory} cannot run, because its installation failed.`);
    ready = ready.filter((job) => !job.packages?.includes(directory));
  }
  if (ready.length === 0 || flags.built) return ready;
  return succeeds(process.execPath, ['scripts/build.mjs']) ? ready : [];
}

process.chdir(join(import.meta.dirname, '..'));
const flags = readArguments();
const jobs = select(listJobs(flags), flags.names);
const results = new Results();
if (flags.list) {
  for (const job of jobs) print(`${results.stateOf(job).padEnd(8)} ${job.name}`);
} else {
  if (!flags.status) {
    const pending = results.pending(jobs, { keepsStale: flags['keep-stale'] });
    await runJobs(prepare(pending), results, Number(flags.jobs));
  }
  // The tree may have changed during the run.
  const current = new Results();
  print(report(jobs, current));
  process.exitCode = current.pending(jobs).length === 0 ? 0 : 1;
}
