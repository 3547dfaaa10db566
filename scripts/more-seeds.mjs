/**
 * Reruns the test files that import test/support/campaign.ts, with the seeds and repetitions that CI has no time for:
 * `node scripts/more-seeds.mjs [PART_OF_A_PATH]`. `CAMPAIGN_SEEDS` sets the number of seeds. It needs the
 * packages of the campaigns tier, which scripts/test.mjs installs.
 */
import { execFileSync, spawnSync } from 'node:child_process';

const [part = ''] = process.argv.slice(2);
const search = ['grep', '--untracked', '-lF', "/support/campaign.ts'", '--', '*.test.ts'];
const files = execFileSync('git', search, { encoding: 'utf8' })
  .trim()
  .split('\n')
  .filter((file) => file.includes(part));
if (files.length === 0) {
  process.stderr.write(`No test file with "${part}" in its path imports campaign.ts.\n`);
  process.exit(2);
}

const args = ['node_modules/vitest/vitest.mjs', 'run', ...files];
const env = { CAMPAIGN_SEEDS: '24', ...process.env };
process.exit(spawnSync(process.execPath, args, { env, stdio: 'inherit' }).status ?? 1);
