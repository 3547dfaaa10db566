/** Records the fixtures of a release in `../stored`. Its README has the command. */
import { RELEASES } from '../../../support/released.ts';
import { RECORDED_AT, shiftClock } from '../clock.ts';
import { recordBrowser } from './browser.ts';
import { recordCluster } from './cluster.ts';
import { recordCredentials } from './credentials.ts';
import { recordDevices } from './devices.ts';
import { recordEncrypted } from './encrypted.ts';
import { recordEngineChange } from './engine-change.ts';
import { recordObjects } from './objects.ts';
import { recordReplay } from './replay.ts';

const RECORDERS: { readonly [name: string]: (release: string) => Promise<void> } = {
  replay: recordReplay,
  cluster: recordCluster,
  devices: recordDevices,
  credentials: recordCredentials,
  objects: recordObjects,
  browser: recordBrowser,
  encrypted: recordEncrypted,
  'engine-change': recordEngineChange,
};

const [release = '', ...names] = process.argv.slice(2);
if (!RELEASES.includes(release))
  throw new Error(`"${release}" is not a released commit. Add it to test/support/released.ts`);
shiftClock(RECORDED_AT);
for (const name of names.length > 0 ? names : Object.keys(RECORDERS)) {
  await RECORDERS[name]!(release);
  console.log(`Recorded ${name} of ${release}`);
}
