/**
 * Measures the published figures, stores them in `figures/results.json`, and renders them into `docs/benchmarks.md`, its
 * charts and the README. `README.md` in this directory lists the requirements.
 *
 *     npm run figures -- [SECTION…] [--quick] [--no-build] [--render] [--list]
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus, tmpdir, totalmem, type } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { RESULTS, ROOT, readResults, render } from './figures/render.mjs';
import { commandOf, SECTIONS } from './figures/sections.mjs';
import { Missing } from './peers/processes.mjs';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    'no-build': { type: 'boolean' },
    render: { type: 'boolean' },
    list: { type: 'boolean' },
  },
});
const setup = {
  version: JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).version,
  machine: `${availableParallelism()} cores (${cpus()[0].model.trim()}), ${Math.round(totalmem() / 2 ** 30)} GiB of memory, ${type()}`,
  node: process.versions.node,
  quick: flags.quick,
};
let running;

/** A script has its own process group, so that the nodes of a failed one cannot slow down the next. */
function stopScript() {
  try {
    if (running?.pid) process.kill(-running.pid, 'SIGTERM');
  } catch {
    // All of its processes have exited.
  }
}

async function measure(name) {
  const { seconds, prepare } = SECTIONS[name];
  try {
    prepare?.();
  } catch (error) {
    // The script reports the missing peer, and still measures Quorlite.
    if (!(error instanceof Missing)) throw error;
  }
  const command = commandOf(name, flags.quick);
  console.log(`\n${name}: node bench/${command}`);
  const args = `bench/${command}`.match(/'[^']*'|\S+/g).map((word) => word.replaceAll("'", ''));
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-figures-'));
  const file = join(folder, 'records');
  const began = performance.now();
  running = spawn(process.execPath, args, {
    cwd: ROOT,
    detached: true,
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { ...process.env, BENCH_RECORDS: file },
  });
  try {
    const limit = 2 * seconds + 90;
    const signal = AbortSignal.timeout(1000 * limit);
    const [code, killedBy] = await once(running, 'exit', { signal }).catch((error) => {
      throw signal.aborted ? new Error(`the script did not finish in ${limit} s`) : error;
    });
    if (code !== 0) throw new Error(`the script exited with ${code ?? killedBy}`);
    const lines = readFileSync(file, 'utf8').trim().split('\n');
    const records = Object.fromEntries(lines.map((line) => JSON.parse(line, rounded)));
    return { ...setup, command, seconds: Math.round((performance.now() - began) / 1000), records };
  } finally {
    stopScript();
    running.unref();
    running = undefined;
    rmSync(folder, { recursive: true, force: true });
  }
}

function rounded(_, value) {
  return typeof value === 'number' ? Number(value.toPrecision(4)) : value;
}

/** Writes nothing if a figure is missing. */
function save(results) {
  const ordered = Object.fromEntries(Object.keys(SECTIONS).map((name) => [name, results[name]]));
  const files = { [RESULTS]: `${JSON.stringify(ordered, null, 2)}\n`, ...render(results) };
  for (const [path, text] of Object.entries(files)) writeFileSync(join(ROOT, path), text);
}

async function measureAll(names) {
  if (!flags['no-build'])
    execFileSync(process.execPath, ['scripts/build.mjs'], { cwd: ROOT, stdio: 'inherit' });
  const failed = [];
  for (const name of names) {
    try {
      const result = await measure(name);
      save({ ...readResults(), [name]: result });
      console.log(`${name}: saved after ${result.seconds} s`);
      if (result.records.incomplete) throw new Error('a peer is missing or has crashed');
    } catch (error) {
      console.error(`${name} failed: ${error.message}`);
      failed.push(name);
    }
  }
  if (failed.length === 0) return;
  console.error(`\nRepeat the failed sections: npm run figures -- ${failed.join(' ')}`);
  process.exitCode = 1;
}

process.on('exit', stopScript);
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

const names = positionals.length > 0 ? positionals : Object.keys(SECTIONS);
const unknown = names.find((name) => !Object.hasOwn(SECTIONS, name));
if (unknown !== undefined) {
  console.error(
    `Unknown section ${unknown}. The sections are: ${Object.keys(SECTIONS).join(', ')}`,
  );
  process.exitCode = 1;
} else if (flags.list) {
  for (const name of names)
    console.log(`${name.padEnd(20)}${`${SECTIONS[name].seconds}`.padStart(4)} s`);
} else if (flags.render) save(readResults());
else await measureAll(names);
