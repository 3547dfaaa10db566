/** The traffic campaign, which `scripts/traffic.mjs` runs: ordinary use must fill no limit, and leave nothing that keeps growing. */
import { getHeapSpaceStatistics } from 'node:v8';
import { createVirtualWorld } from '../../../src/tools/simulator/virtual/world.ts';
import { Site } from './site.ts';
import { nextTask, VirtualTime } from './time.ts';
import { type Visit, Visitors } from './visitors.ts';

interface Plan {
  readonly hours: number;
  readonly calls: number;
  readonly loads: number;
  readonly offline: number;
  readonly nodes: number;
  readonly seed: number;
}

/** The peaks of a period, as sums over all nodes. */
type Peaks = Record<'heap' | 'buffers' | 'checkpoints' | 'sessions' | 'sockets', number>;

const KIB = 1024;
const MIB = 1024 * KIB;
const MINUTE_MS = 60_000;
/** An offline write has no timeout of its own. */
const VISIT_MS = MINUTE_MS;
const PERIODS = 12;
/** The visits of one kind within this interval arrive together, so that they share log entries. */
const BURST_MS = 10_000;
/** An offline load adds a row to `quorlite_uploads` for a year, on each member. Checkpoints also hold old page versions. */
const UPLOAD_BYTES = 256;

const plan: Plan = JSON.parse(process.argv[2]!);
const durationMs = plan.hours * 60 * MINUTE_MS;
const world = createVirtualWorld(plan.seed);
const time = new VirtualTime(world);
const site = new Site(world, plan.nodes);
const visitors = new Visitors(site);
let completed = 0;

world.run(5 * MINUTE_MS);
await time.finish(visitors.prepare());
await startTraffic('a Worker with a binding', 0.4 * plan.calls, () => visitors.binding());
await startTraffic('connectSql with a token', 0.3 * plan.calls, () => visitors.edgeFunction());
await startTraffic('untrusted tenants', 0.3 * plan.calls, () => visitors.tenants());
await startTraffic('new users', 0.6 * plan.loads, () => visitors.newUsers());
await startTraffic('returning users', 0.2 * plan.loads, (rate) => visitors.returningUsers(rate));
await startTraffic('users with tokens', 0.2 * plan.loads, (rate) => visitors.usersWithTokens(rate));
await startTraffic('offline users', plan.offline, (rate) => visitors.offlineUsers(rate));

const periods: Peaks[] = [];
printRow(['hours', 'writes', 'heap KiB', 'buffers KiB', 'checkpoint KiB', 'sessions', 'sockets']);
while (periods.length < PERIODS) {
  const peaks = await runPeriod();
  periods.push(peaks);
  const hours = ((plan.hours * periods.length) / PERIODS).toFixed(1);
  const sizes = [peaks.heap, peaks.buffers, peaks.checkpoints].map((one) => Math.round(one / KIB));
  printRow([hours, completed, ...sizes, peaks.sessions, peaks.sockets]);
}
await pass(BURST_MS + VISIT_MS);

const uploadBytes = (UPLOAD_BYTES * plan.nodes * plan.offline) / 3;
checkGrowth('heap', 1.05, 2 * MIB);
checkGrowth('buffers', 1.1, 4 * MIB + 4 * uploadBytes);
checkGrowth('checkpoints', 1.1, 32 * KIB + uploadBytes);
checkGrowth('sessions', 1.1, 10);
checkGrowth('sockets', 1.25, 10);
// After a failed visit, the expected tallies are unknown.
if (!process.exitCode) await time.finish(visitors.check());
const verdict = process.exitCode ? 'FAILED' : 'PASSED';
print(`${verdict}: ${completed} writes, ${site.lostResponses} lost responses, seed ${plan.seed}`);

/** Spreads `count` visits evenly over the run. They stop at their first failure, while the other kinds continue. */
async function startTraffic(
  name: string,
  count: number,
  prepare: (hourly: number) => Promise<Visit>,
): Promise<void> {
  const visit = await time.finish(prepare(count / plan.hours));
  const startMs = world.nowMs;
  let started = 0;
  let hasFailed = false;
  function next(): void {
    const due = Math.round(count * Math.min(1, (world.nowMs - startMs) / durationMs));
    if (hasFailed) return;
    world.after(BURST_MS, next);
    for (; started < due; started++)
      time.attend(withTimeout(visit)).then(() => completed++, failed);
  }
  function failed(error: unknown): void {
    if (!hasFailed) fail(`${name}, after ${started} visits: ${error}`);
    hasFailed = true;
  }
  next();
}

function withTimeout(visit: Visit): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancel = world.after(VISIT_MS, () => reject(new Error('the write is still pending')));
    visit().then(resolve, reject).finally(cancel);
  });
}

function pass(ms: number): Promise<void> {
  const end = world.nowMs + ms;
  return time.run(() => world.nowMs >= end);
}

async function runPeriod(): Promise<Peaks> {
  const peaks = { checkpoints: 0, sessions: 0, sockets: 0 };
  for (let ms = 0; ms < durationMs / PERIODS; ms += MINUTE_MS) {
    await pass(MINUTE_MS);
    let sockets = 0;
    for (const { stream } of site.servers.values()) sockets += stream.stats().connections;
    peaks.sockets = Math.max(peaks.sockets, sockets);
    peaks.sessions = Math.max(peaks.sessions, site.gauge('sessions'));
    peaks.checkpoints = Math.max(peaks.checkpoints, site.gauge('checkpoint_bytes'));
  }
  return { ...peaks, ...(await measureMemory()) };
}

/** Buffers include the virtual disks. */
async function measureMemory(): Promise<Pick<Peaks, 'heap' | 'buffers'>> {
  // Finalizers run between the collections, and release more.
  for (let round = 0; round < 2; round++) {
    gc!();
    await nextTask();
  }
  const spaces = getHeapSpaceStatistics().filter((space) => !space.space_name.startsWith('code'));
  const heap = spaces.reduce((sum, space) => sum + space.space_used_size, 0);
  return { heap, buffers: process.memoryUsage().arrayBuffers };
}

/** Compares the last third of the run with the one before. Steady growth would give a factor of 1.5. */
function checkGrowth(measure: keyof Peaks, factor: number, allowance: number): void {
  const values = periods.map((peaks) => peaks[measure]);
  const before = Math.max(...values.slice(PERIODS / 3, -PERIODS / 3));
  const after = Math.max(...values.slice(-PERIODS / 3));
  if (after > factor * before + allowance) fail(`${measure} grew from ${before} to ${after}`);
}

function fail(problem: string): void {
  print(`FAILED: ${problem}`);
  process.exitCode = 1;
}

function printRow(cells: readonly (string | number)[]): void {
  print(cells.map((cell) => String(cell).padStart(15)).join(''));
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
