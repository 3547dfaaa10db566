/**
 * Compares the vector search of Quorlite, sqlite-vec, PGlite with pgvector, and libSQL. Prints
 * Markdown tables. `README.md` describes the options and the method.
 *
 *     npm run build && node bench/vectors/run.mjs [SECTION…] [--rows N,M] [--systems a,b]
 *       [--build-seconds 30] [--max-gib 4] [--queries 50] [--recall 0.95]
 */
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { record } from '../support/record.mjs';
import { EMBEDDINGS, K, loadSet, trueNeighbours } from './data.mjs';
import { SYSTEMS } from './systems.mjs';

const SECTIONS = {
  real: { set: 'real', rows: 19_000 },
  clustered: { set: 'clustered', rows: 100_000 },
  'off-centre': { set: 'off-centre', rows: 100_000 },
  million: { set: 'clustered', rows: 1_000_000 },
};
const PILOT_ROWS = 1000;
/** Rows that are inserted after the index is built. */
const EXTRA_ROWS = 800;
/** The sizes at which a peer may stop. */
const SIZES = [1e3, 1e4, 1e5].flatMap((unit) => [unit, 2 * unit, 5 * unit]);
/** A peer is killed after this many times its budget, and this allowance for its queries. */
const OVERRUN = { times: 2, seconds: 60 };

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rows: { type: 'string' },
    systems: { type: 'string', default: Object.keys(SYSTEMS).join() },
    'build-seconds': { type: 'string', default: '30' },
    'max-gib': { type: 'string', default: '4' },
    queries: { type: 'string', default: '50' },
    recall: { type: 'string', default: '0.95' },
  },
});
const queryCount = positive('queries');
const budget = { seconds: positive('build-seconds'), bytes: positive('max-gib') * 2 ** 30 };
const wantedRecall = positive('recall');
const askedSizes = flags.rows?.split(',').map((text) => positive('rows', text));
const systems = known(flags.systems.split(','), SYSTEMS);
const sections = known(positionals.length > 0 ? positionals : Object.keys(SECTIONS), SECTIONS);
/** By set, system and size. A peer that stops at the same size in two sections is measured once. */
const results = new Map();

function positive(flag, text = flags[flag]) {
  if (Number(text) > 0) return Number(text);
  throw new Error(`--${flag} takes a positive number`);
}

function known(names, all) {
  const unknown = names.find((name) => !Object.hasOwn(all, name));
  if (unknown === undefined) return names;
  throw new Error(`unknown name ${unknown}; known: ${Object.keys(all).join(', ')}`);
}

function prepare() {
  const options = { cwd: import.meta.dirname, stdio: ['ignore', 2, 2] };
  if (!existsSync(join(import.meta.dirname, 'node_modules'))) {
    execFileSync('npm', ['install', '--ignore-scripts', '--no-package-lock'], options);
  }
  if (sections.includes('real') && !existsSync(EMBEDDINGS)) {
    execFileSync(process.execPath, ['embed.mjs'], options);
  }
}

/** Returns null if the process fails or is killed. */
async function measure(job, timeoutSeconds) {
  const directory = mkdtempSync(join(scratch, 'db-'));
  const child = fork(join(import.meta.dirname, 'measure.mjs'), {
    stdio: ['ignore', 2, 2, 'ipc'],
    timeout: Math.ceil(timeoutSeconds * 1000),
    killSignal: 'SIGKILL',
  });
  let result = null;
  child.once('message', (message) => {
    result = message;
  });
  child.send({ ...job, directory, queryCount });
  await once(child, 'close');
  rmSync(directory, { recursive: true, force: true });
  return result;
}

async function measureOnce(set, system, rows, extraRows) {
  const key = [set, system, rows, extraRows].join();
  const timeout = system === 'quorlite' ? 0 : OVERRUN.times * budget.seconds + OVERRUN.seconds;
  if (!results.has(key))
    results.set(key, await measure({ system, file, rows, extraRows }, timeout));
  return results.get(key);
}

/** The largest size up to `wanted` that a pilot run predicts to fit the budget, and why it is smaller. */
async function sizeFor(set, system, wanted) {
  const pilot = wanted > PILOT_ROWS && (await measureOnce(set, system, PILOT_ROWS, 0));
  if (!pilot) return { rows: wanted };
  const { load, indexSeconds = 0, tableBytes, indexBytes = 0 } = pilot;
  function excess(rows) {
    const times = rows / PILOT_ROWS;
    const seconds = times * (load.seconds + (indexSeconds * Math.log(rows)) / Math.log(PILOT_ROWS));
    const bytes = times * (tableBytes + indexBytes);
    if (seconds > budget.seconds) return `about ${short(seconds)} s`;
    return bytes > budget.bytes ? `about ${short(bytes / 2 ** 30)} GiB` : null;
  }
  if (excess(wanted) === null) return { rows: wanted };
  const rows = SIZES.findLast((size) => size < wanted && excess(size) === null) ?? PILOT_ROWS;
  return { rows, needs: excess(wanted) };
}

async function runSection(name, asked) {
  const { set } = SECTIONS[name];
  const { queries, vectors } = loadSet(set, asked + EXTRA_ROWS, queryCount);
  const wanted = vectors.length - EXTRA_ROWS;
  writeVectors([...queries, ...vectors]);
  const notes = [];
  const runs = [];
  for (const system of systems.filter((one) => one !== 'quorlite')) {
    const { rows, needs } = await sizeFor(set, system, wanted);
    runs.push({ system, rows });
    if (!needs) continue;
    notes.push(`${system} stops at ${whole(rows)} rows: ${whole(wanted)} would need ${needs}.`);
  }
  // Quorlite also runs at each size at which a peer stops. It runs last, so that no long build
  // separates its queries from those of the last peer.
  for (const rows of new Set([wanted, ...runs.map((run) => run.rows)])) {
    if (systems.includes('quorlite')) runs.push({ system: 'quorlite', rows });
  }
  const measured = [];
  const truths = new Map();
  for (const { system, rows } of runs.sort((a, b) => b.rows - a.rows)) {
    const result = await measureOnce(set, system, rows, EXTRA_ROWS);
    if (result === null) {
      notes.push(`${system} failed or ran out of time at ${whole(rows)} rows.`);
      continue;
    }
    if (!truths.has(rows)) truths.set(rows, trueNeighbours(vectors.slice(0, rows), queries));
    measured.push({ system, rows, truth: truths.get(rows), ...result });
  }
  print(`\n### ${name}\n`);
  report(measured);
  if (notes.length > 0) {
    print(
      `\nA peer's budget is ${budget.seconds} s and ${flags['max-gib']} GiB. ${notes.join(' ')}`,
    );
  }
}

function writeVectors(vectors) {
  writeFileSync(file, '');
  for (let at = 0; at < vectors.length; at += 10_000) {
    const slice = vectors.slice(at, at + 10_000);
    const bytes = slice.map((one) => new Uint8Array(one.buffer, one.byteOffset, one.byteLength));
    appendFileSync(file, Buffer.concat(bytes));
  }
}

function recallOf({ found }, truth) {
  const hits = found.flatMap((ids, query) => ids.filter((id) => truth[query].includes(id)));
  return hits.length / (K * found.length);
}

function report(measured) {
  const sweeps = [];
  const summary = measured.map((run) => {
    const { system, rows, truth, scan, load, inserts, indexSeconds, indexBytes } = run;
    // Rounding can swap rows that are almost equally near, but not more.
    if (recallOf(scan, truth) < 0.9) throw new Error(`the scan of ${system} is not exact`);
    const points = Object.entries(run.searches).map(([setting, search]) => ({
      setting,
      ms: search.ms,
      recall: recallOf(search, truth),
    }));
    const cells = ({ setting, recall, ms }) => [setting, recall.toFixed(3), short(ms)];
    sweeps.push(...points.map((point) => [system, whole(rows), ...cells(point)]));
    const sufficient = points.filter(({ recall }) => recall >= wantedRecall);
    const best = sufficient.sort((a, b) => a.ms - b.ms)[0] ?? points.at(-1);
    record(`${system} ${rows}`, {
      ...best,
      indexSeconds,
      indexBytes,
      scanMs: scan.ms,
      inserts: inserts.rate,
    });
    return [
      system,
      whole(rows),
      ...(best
        ? [...cells(best), short(indexSeconds), short(indexBytes / 2 ** 20)]
        : Array(5).fill('')),
      ...[scan.ms, load.rate, inserts.rate].map(short),
    ];
  });
  const search = ['system', 'rows', 'setting', 'recall', 'query, ms'];
  const costs = ['build, s', 'index, MiB', 'exact scan, ms', 'load, rows/s', 'inserts, rows/s'];
  printTable([...search, ...costs], summary);
  print('');
  printTable(search, sweeps);
}

function short(number) {
  return number.toLocaleString('en', { maximumSignificantDigits: 3 });
}

function whole(number) {
  return number.toLocaleString('en');
}

function print(line) {
  process.stdout.write(`${line}\n`);
}

function printTable(columns, rows) {
  for (const cells of [columns, columns.map(() => '---'), ...rows])
    print(`| ${cells.join(' | ')} |`);
}

prepare();
const scratch = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-bench-'));
const file = join(scratch, 'vectors.f32');
try {
  for (const name of sections) {
    for (const rows of askedSizes ?? [SECTIONS[name].rows]) await runSection(name, rows);
  }
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
