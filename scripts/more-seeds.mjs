/** Runs the seeded tests with more seeds than CI has time for. */
import { spawnSync } from 'node:child_process';

const SEEDS = 24;
const TESTS = {
  CHAOS_SEEDS: 'test/sim/transactions-chaos',
  DIFFERENTIAL_SEEDS: 'test/differential/scripts',
  FEED_SEEDS: 'src/state-machine/modules/changes/rebuild',
  LIVENESS_SEEDS: 'test/sim/liveness',
  RESTORE_SEEDS: 'test/sim/restore.test',
  UPGRADE_SEEDS: 'test/upgrade/simulated',
  VOLATILE_SEEDS: 'test/sim/volatile-chaos',
};

const counts = Object.fromEntries(Object.keys(TESTS).map((name) => [name, SEEDS]));
const args = ['node_modules/vitest/vitest.mjs', 'run', ...Object.values(TESTS)];
const env = { ...counts, ...process.env };
process.exit(spawnSync(process.execPath, args, { env, stdio: 'inherit' }).status ?? 1);
