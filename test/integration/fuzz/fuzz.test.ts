/** Runs one seed of each fuzz target. `npm run fuzz` runs more seeds. */
import { afterAll, expect, test } from 'vitest';
import { describeFinding, openSupervisor } from '../../../scripts/fuzz-supervisor.mjs';
import { ciOrCampaign } from '../../support/campaign.ts';

const SEED = 1;

const supervisor = await openSupervisor({
  entry: ciOrCampaign('test/integration/fuzz/first-trials.ts', 'test/integration/fuzz/targets.ts'),
});
afterAll(() => supervisor.close());

test.each(supervisor.targets)('%s', { timeout: 300_000 }, async (name) => {
  const { intact, finding } = await supervisor.run(name, SEED);
  expect(finding && describeFinding(name, SEED, finding)).toBeNull();
  expect(intact).toBeGreaterThan(0);
});
