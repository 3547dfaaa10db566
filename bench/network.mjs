/**
 * Measures transfers and latency on slow links, with default settings, and compares each figure with its goal.
 *
 *     npm run build && node bench/network.mjs [PART…] [--profile NAME] [--scale 0.2] [--baseline DIR]
 *
 * The default parts are bulk, sync, regions, import and loopback. The part http repeats bulk without WebSockets, backup
 * downloads a backup, outbox uploads offline writes of `--write-bytes` each, and kernel checks the relay. `--baseline` is
 * a built checkout for loopback to compare with. Profiles run concurrently.
 */
import { parseArgs } from 'node:util';
import { PROFILES } from '../test/support/slow-link.mjs';
import { backupDownload, bulk, firstSync, loopback, outbox } from './network/clients.mjs';
import { compareWithKernel } from './network/kernel.mjs';
import { attempt } from './network/kit.mjs';
import { importAndJoin, regionalWrites } from './network/regions.mjs';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    profile: { type: 'string', multiple: true, default: ['poorMobile', 'mobile', 'satellite'] },
    scale: { type: 'string', default: '1' },
    'write-bytes': { type: 'string', multiple: true, default: ['1000', '4000'] },
    baseline: { type: 'string' },
  },
});
const scale = Number(values.scale);

function onProfiles(measure) {
  return Promise.all(
    values.profile.map((name) => attempt(name, () => measure(name, PROFILES[name]))),
  );
}

/** A transfer on a link with cuts lasts long enough to meet one. */
function secondsOn({ cutEveryMs }) {
  return (cutEveryMs ? 25 : 16) * scale;
}

const PARTS = {
  bulk: () => onProfiles((name, link) => bulk(name, link, secondsOn(link), false)),
  // An HTTP request starts over after a cut.
  http: () => onProfiles((name, link) => bulk(name, { ...link, cutEveryMs: 0 }, 12 * scale, true)),
  sync: () => onProfiles((name, link) => firstSync(name, link, 55 * scale)),
  backup: () => onProfiles((name, link) => backupDownload(name, link, secondsOn(link))),
  async outbox() {
    for (const size of values['write-bytes'])
      await onProfiles((name, link) => outbox(name, link, secondsOn(link), Number(size)));
  },
  regions: () => regionalWrites(scale),
  import: () => importAndJoin(scale),
  loopback: () => loopback(values.baseline, scale),
  kernel: () =>
    Promise.all([400e3, 8e6, 20e6, 50e6].map((rate) => compareWithKernel(rate, 10 * scale))),
};

const parts =
  positionals.length > 0 ? positionals : ['bulk', 'sync', 'regions', 'import', 'loopback'];
const unknown =
  parts.find((part) => !PARTS[part]) ?? values.profile.find((name) => !PROFILES[name]?.rttMs);
if (unknown) throw new Error(`unknown part or profile: ${unknown}`);
for (const part of parts) await attempt(part, PARTS[part]);
process.exit();
