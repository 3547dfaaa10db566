/** Publishes to npm, which scans a new version for 15 minutes or more before it lists it. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { print, ReleaseError, ROOT, refuse, run } from './command.mjs';

const POLL_MS = 30_000;
const MAX_POLLS = 120;
const ALREADY_UPLOADED = /EPUBLISHCONFLICT|E409|cannot publish over/i;

/** Returns when npm lists the version with the contents of `tarball`. It is safe to repeat, also during the scan. */
export function publishToNpm(tarball, version, flags, pollMs = POLL_MS) {
  const integrity = `sha512-${createHash('sha512').update(readFileSync(tarball)).digest('base64')}`;
  if (publishedIntegrity(version, flags) === undefined) upload(tarball, flags);
  if (waitForIntegrity(version, flags, pollMs) !== integrity)
    refuse([`quorlite@${version} is already on npm, with other contents. Release a new version`]);
  print(`quorlite@${version} is on npm, with the same contents as this build.`);
}

function upload(tarball, flags) {
  try {
    print(run('npm', ['publish', tarball, '--access=public', '--loglevel=warn', ...flags]));
  } catch (error) {
    if (!ALREADY_UPLOADED.test(error.message)) throw error;
    print(`An earlier run seems to have uploaded this version.\n${error.message}`);
  }
}

function waitForIntegrity(version, flags, pollMs) {
  for (let poll = 0; poll < MAX_POLLS; poll++) {
    const integrity = publishedIntegrity(version, flags);
    if (integrity !== undefined) return integrity;
    print(`Waiting for npm to list quorlite@${version}.`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pollMs);
  }
  throw new ReleaseError(
    `quorlite@${version} was uploaded, but npm does not list it yet. Run this job again later.`,
  );
}

/** The hash of the version in the registry, or undefined if it has none. */
function publishedIntegrity(version, flags) {
  const args = ['view', `quorlite@${version}`, 'dist.integrity', '--json', '--prefer-online'];
  const { status, stdout, stderr } = spawnSync('npm', [...args, ...flags], {
    cwd: ROOT,
    encoding: 'utf8',
  });
  if (status === 0) return /sha512-[\w+/=]+/.exec(stdout)?.[0];
  if (/"code": "E404"/.test(stdout)) return undefined;
  throw new ReleaseError(
    `Cannot read the npm registry. It is safe to run this job again.\n${stderr}`,
  );
}
