/** Measures one system at one size, in a process of its own. `run.mjs` starts it. */
import { once } from 'node:events';
import { openSync, readSync } from 'node:fs';
import { median } from '../support/closed-loop.mjs';
import { DIMENSIONS } from './data.mjs';
import { SYSTEMS } from './systems.mjs';

const LOAD_BATCH = 500;
const INSERT_BATCH = 20;
/** Limits of the timed loops. Every search runs for all queries, because recall needs them. */
const SCAN_MS = 2000;
const INSERT_MS = 2000;
const WARM_UP_MS = 1000;

const [{ system, directory, file, queryCount, rows, extraRows }] = await once(process, 'message');
const descriptor = openSync(file);

/** The file has the queries, then the rows. */
function readVectors(first, count) {
  const all = new Float32Array(count * DIMENSIONS);
  readSync(descriptor, all, 0, all.byteLength, 4 * first * DIMENSIONS);
  return Array.from({ length: count }, (_, at) =>
    all.subarray(at * DIMENSIONS, (at + 1) * DIMENSIONS),
  );
}

async function timed(run) {
  const from = performance.now();
  const value = await run();
  return { value, ms: performance.now() - from };
}

async function insert(db, from, to, batch, maxMs) {
  let ms = 0;
  let next = from;
  while (next < to && ms < maxMs) {
    const vectors = readVectors(queryCount + next, Math.min(batch, to - next));
    ms += (await timed(() => db.insert(next, vectors))).ms;
    next += vectors.length;
  }
  return { seconds: ms / 1000, rate: ((next - from) * 1000) / ms };
}

async function runQueries(find, queries, maxMs) {
  const runs = [];
  const end = performance.now() + maxMs;
  for (const query of queries) {
    if (runs.length < 3 || performance.now() < end) runs.push(await timed(() => find(query)));
  }
  return runs;
}

/** Whole untimed passes come first, so that every system and setting starts with warm caches. */
async function search(find, queries, maxMs) {
  const warm = performance.now() + WARM_UP_MS;
  while (performance.now() < warm) await runQueries(find, queries, maxMs);
  const runs = await runQueries(find, queries, maxMs);
  return { ms: median(runs.map(({ ms }) => ms)), found: runs.map(({ value }) => value) };
}

const db = await SYSTEMS[system](directory);
const queries = readVectors(0, queryCount);
const load = await insert(db, 0, rows, LOAD_BATCH, Infinity);
const result = { load, tableBytes: await db.bytes(), searches: {} };
// A pilot run only predicts the time and space of a larger build.
const isPilot = extraRows === 0;
if (!isPilot) result.scan = await search(db.scan, queries, SCAN_MS);
if (db.createIndex) {
  result.indexSeconds = (await timed(db.createIndex)).ms / 1000;
  result.indexBytes = (await db.bytes()) - result.tableBytes;
}
for (const [name, apply] of Object.entries(isPilot ? {} : (db.searches ?? {}))) {
  result.searches[name] = await search(await apply(), queries, Infinity);
}
result.inserts = await insert(db, rows, rows + extraRows, INSERT_BATCH, INSERT_MS);
await db.close();
process.send(result, () => process.exit());
