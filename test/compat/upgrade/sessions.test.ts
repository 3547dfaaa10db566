/** The eviction of sessions in the simulator, with the clients of the newest release. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { connect } from '../../../src/runtime/connect.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { seeds } from '../../support/campaign.ts';
import { NEWEST_RELEASE, releasedPackage } from '../../support/released.ts';
import { expectEvictions, simulateSessions } from '../../support/simulated-sessions/run.ts';

describe('clients of the newest release', { timeout: 120_000 }, () => {
  let connectWith: typeof connect;
  beforeAll(async () => {
    const released = await releasedPackage(NEWEST_RELEASE);
    // The workload recognizes errors by their class.
    Object.setPrototypeOf(released.QuorliteError.prototype, QuorliteError.prototype);
    connectWith = released.connect;
  });

  test('without faults, only a write in doubt fails, and writes stay in order', () =>
    expectEvictions(connectWith));

  test.each(seeds(1))('no write is doubled under faults, seed %i', async (seed) => {
    expect((await simulateSessions(seed, connectWith)).failure).toBeNull();
  });
});
