/** Clients and observers of the newest release leave a node that cannot serve, without an upgrade. In virtual time. */
import { join } from 'node:path';
import { test } from 'vitest';
import { ciOrCampaign } from '../../support/campaign.ts';
import {
  beforePartition,
  expectFailover,
  expectPatience,
  PARTITIONS,
} from '../../support/partitions.ts';
import {
  NEWEST_RELEASE,
  RELEASED_LEVELS,
  releasedBuild,
  releasedPackage,
} from '../../support/released.ts';

/** An observer cannot follow a cluster at a higher level than its own. */
const level = RELEASED_LEVELS[NEWEST_RELEASE]!;
const AT_ITS_LEVEL = { featureLevel: { 1: level, 2: level, 3: level } };
const NAMES = ['the leader is cut off', 'a follower is cut from the leader'];

test.each(ciOrCampaign(NAMES, Object.keys(PARTITIONS)))(
  'if %s, its clients and observers move within 3 s',
  { timeout: 120_000 },
  async (name) => {
    const { connect } = await releasedPackage(NEWEST_RELEASE);
    const source = join(releasedBuild(NEWEST_RELEASE), 'src/tools/simulator/cluster/observer.ts');
    const { openVirtualObserver } = await import(/* @vite-ignore */ source);
    await expectFailover(
      await beforePartition(name, AT_ITS_LEVEL),
      connect,
      3000,
      openVirtualObserver,
    );
  },
);

test('without any leader, its clients keep trying until their deadline', {
  timeout: 120_000,
}, async () => {
  const { connect } = await releasedPackage(NEWEST_RELEASE);
  await expectPatience(await beforePartition(NAMES[0]!), connect);
});
