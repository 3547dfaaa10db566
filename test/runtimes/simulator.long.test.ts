/**
 * One seed gives one trace hash on every runtime: `quorlite sim` on the servers, the same code in a Worker and in a page.
 * `HASH_SEEDS` names other seeds, with commas.
 */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { INSTRUMENTED_SQLITE } from '../../scripts/instrumented-sqlite.mjs';
import { FAULTS } from '../../src/tools/simulator/faults/registry.ts';
import type { RunResult } from '../../src/tools/simulator/result.ts';
import { simulate } from '../../src/tools/simulator/simulate.ts';
import { swarmOf } from '../../src/tools/simulator/simulate-nodes.ts';
import type { Swarm } from '../../src/tools/simulator/swarm.ts';
import { loadSqliteEngine, trampolinesPath } from '../../wasm/load/node.ts';
import { ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { launchChromium, NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { quorliteOn, SERVER_RUNTIMES } from '../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const TIMEOUT_MS = 900_000;

/** The first full-node seed with three voters, every kind of fault, and the wanted options. */
function firstSeed(isWanted: (swarm: Swarm) => boolean): number {
  for (let seed = 1; ; seed += 2) {
    const swarm = swarmOf(seed, {});
    if (swarm.voters === 3 && swarm.faults.length === FAULTS.length && isWanted(swarm)) return seed;
  }
}

/** Slow disks and links keep the number of events low. */
function isSmall(swarm: Swarm): boolean {
  const { learners, workloads, faultsMs, syncMs, latencyMs, sync } = swarm;
  const isPlain =
    learners === 0 && !swarm.backups && !swarm.slowLinks && !swarm.slowDisks && !swarm.observer;
  const isSlow = sync.mode === 'durable' && syncMs[1] >= 30 && latencyMs[1] >= 10;
  return isPlain && isSlow && workloads.length === 1 && faultsMs < 6500;
}

function isRich({ backups, upgrade, workloads, faultsMs, syncMs }: Swarm): boolean {
  return backups && upgrade && workloads.length === 3 && faultsMs < 10_000 && syncMs[1] >= 10;
}

const SEEDS = process.env['HASH_SEEDS']?.split(',').map(Number) ?? [
  2,
  ...ciOrCampaign([isSmall], [isSmall, isRich]).map(firstSeed),
];
const expected: RunResult[] = [];

beforeAll(async () => {
  for (const seed of SEEDS) expected.push(await simulate(seed, { engine: loadSqliteEngine() }));
  expect(expected.map(({ failure }) => failure)).toEqual(SEEDS.map(() => null));
}, TIMEOUT_MS);

async function expectSame(run: (seed: number) => Promise<string>): Promise<void> {
  for (const { seed, traceHash, counts, failure } of expected) {
    expect(JSON.parse(await run(seed))).toMatchObject({ seed, traceHash, counts, failure });
  }
}

// The expected hashes come from Node.js.
const OTHERS = SERVER_RUNTIMES.filter(({ name }) => name !== 'node');

for (const runtime of ciOrCampaign(OTHERS, [...SERVER_RUNTIMES])) {
  const { column, missing } = runtime;
  test.skipIf(missing !== '')(
    `a seed gives the same trace hash on ${column} ${missing}`,
    { timeout: TIMEOUT_MS },
    async () => {
      ensureBuilt();
      const [command, ...words] = quorliteOn(runtime);
      await expectSame(async (seed) => {
        const all = [...words, 'sim', '--seed', `${seed}`, '--json'];
        return (await promisify(execFile)(command!, all)).stdout;
      });
    },
  );
}

test.skipIf(MISSING_WORKERD !== '')(
  `a seed gives the same trace hash on workerd ${MISSING_WORKERD}`,
  { timeout: TIMEOUT_MS },
  async () => {
    const worker = await WorkerdProcess.create({
      entry: 'test/runtimes/simulator-worker.ts',
      strict: false,
    });
    onTestFinished(() => worker.destroy());
    await worker.start();
    await expectSame(async (seed) => (await worker.get(`/${seed}`)).text());
  },
);

test.skipIf(NO_CHROMIUM !== null)(
  `a seed gives the same trace hash in Chromium ${NO_CHROMIUM ?? ''}`,
  { timeout: TIMEOUT_MS },
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-simulator-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const entryPoints = [join(import.meta.dirname, 'simulator-page.ts')];
    await build({ entryPoints, bundle: true, format: 'esm', outfile: join(folder, 'page.js') });
    copyFileSync(INSTRUMENTED_SQLITE, join(folder, 'sqlite3.wasm'));
    copyFileSync(trampolinesPath(), join(folder, 'trampolines.wasm'));
    writeFileSync(join(folder, 'index.html'), '<!doctype html><title>simulator</title>');
    const server = await serveFiles(folder);
    onTestFinished(() => server.close());
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const page = await (await browser.newContext()).newPage();
    await page.goto(`${server.url}/index.html`);
    await expectSame((seed) => page.evaluate(`import('/page.js').then(({ run }) => run(${seed}))`));
  },
);
