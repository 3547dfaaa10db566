/** `npm run soak -- --endurance` passes its flags in `SOAK`. Without them, each fault runs once on little data. */
import { test } from 'vitest';
import { ensureBuilt } from '../../../support/build.ts';
import { canMount } from '../../../support/small-disk.ts';
import { EnduranceRun, type Plan } from './run.ts';

/** A run that exceeds its duration by this much hangs. */
const SPARE_MINUTES = 30;

const given = process.env['SOAK'];
const plan: Plan = given === undefined ? { seed: 1, minutes: 0, cacheMib: 2 } : JSON.parse(given);

test.skipIf(given === undefined && !canMount())(
  'one cluster endures faults with backups, encryption, tenants and devices',
  { timeout: (plan.minutes + SPARE_MINUTES) * 60_000 },
  async () => {
    ensureBuilt();
    await new EnduranceRun(plan).run();
  },
);
