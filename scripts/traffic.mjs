/**
 * Runs the traffic of a web site against the guides' configurations, in virtual time (`test/campaigns/traffic`).
 *
 *     --hours N    virtual time, at least 3 (default: 48)
 *     --calls N    clients that make one call (default: 1000000)
 *     --loads N    page loads that never close their client (default: 100000)
 *     --offline N  further loads in offline mode, which each start several SQLite instances (default: 3000)
 *     --nodes N    cluster size (default: 3)
 *     --seed N     default: 1
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { SOURCES } from './fuzz-supervisor.mjs';

const ROOT = join(import.meta.dirname, '..');
const MINIMUMS = { hours: 3, calls: 0, loads: 0, offline: 0, nodes: 1, seed: 0 };

const plan = { hours: 48, calls: 1_000_000, loads: 100_000, offline: 3000, nodes: 3, seed: 1 };
const options = Object.fromEntries(Object.keys(MINIMUMS).map((name) => [name, { type: 'string' }]));
for (const [name, text] of Object.entries(parseArgs({ options }).values)) {
  if (!/^\d+$/.test(text) || Number(text) < MINIMUMS[name])
    throw new Error(`--${name} is a whole number of at least ${MINIMUMS[name]}, not ${text}`);
  plan[name] = Number(text);
}

const cache = join(ROOT, 'node_modules', '.cache');
mkdirSync(cache, { recursive: true });
const folder = mkdtempSync(join(cache, 'traffic-'));
try {
  const outfile = join(folder, 'traffic.mjs');
  await build({
    entryPoints: [join(ROOT, 'test/campaigns/traffic/main.ts')],
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    plugins: [SOURCES],
  });
  // The campaign replaces the global timers and measures the heap, so it needs a process of its own.
  const flags = [...process.execArgv, '--expose-gc', '--max-semi-space-size=64'];
  const args = [...flags, outfile, JSON.stringify(plan)];
  process.exitCode = spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1;
} finally {
  rmSync(folder, { recursive: true });
}
