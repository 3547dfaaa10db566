/** Records the fixtures of the newest release in `../stored`. Its README has the command. */
import { NEWEST_RELEASE } from '../../../support/released.ts';
import { RECORDED_AT, shiftClock } from '../clock.ts';
import { recordBrowser } from './browser.ts';
import { recordCluster } from './cluster.ts';
import { recordDevices } from './devices.ts';
import { recordObjects } from './objects.ts';
import { recordReplay } from './replay.ts';

const RECORDERS: { readonly [name: string]: (release: string) => Promise<void> } = {
  replay: recordReplay,
  cluster: recordCluster,
  devices: recordDevices,
  objects: recordObjects,
  browser: recordBrowser,
};

const names = process.argv.slice(2);
shiftClock(RECORDED_AT);
for (const name of names.length > 0 ? names : Object.keys(RECORDERS)) {
  await RECORDERS[name]!(NEWEST_RELEASE);
  console.log(`Recorded ${name} of ${NEWEST_RELEASE}`);
}
