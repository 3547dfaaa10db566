/**
 * Publishes the tarball that the release command checked to npm, and then the JSR package. It skips what is already
 * published, so a failed job can run again. It imports no dependency, because its job may publish.
 *
 * It runs only in the release workflow, which has the identity for provenance. For a rehearsal,
 * `--loopback NPM_PORT,JSR_PORT` publishes to registries on this machine instead.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import {
  inTemporaryDirectory,
  main,
  print,
  ReleaseError,
  ROOT,
  refuse,
  run,
  tarballOf,
} from './command.mjs';
import { denoPublish } from './jsr.mjs';
import { unpack } from './packages.mjs';
import { releasedCommitProblems } from './readiness.mjs';
import { readSettings } from './settings.mjs';
import { currentVersion } from './version.mjs';

/** The flags and variables that select the registries. */
function destination(loopback) {
  if (loopback === undefined) {
    if (process.env.ACTIONS_ID_TOKEN_REQUEST_URL === undefined)
      refuse(['Only the release workflow publishes, in a job with "id-token: write". Push a tag']);
    // Without this flag, npm would omit the provenance of a private repository instead of failing.
    return { npm: ['--provenance'], deno: [], env: {} };
  }
  const [, npmPort, jsrPort] = /^(\d+),(\d+)$/.exec(loopback) ?? [];
  if (npmPort === undefined) refuse(['--loopback takes two ports, as NPM_PORT,JSR_PORT']);
  const registry = `//127.0.0.1:${npmPort}/`;
  return {
    npm: [`--registry=http:${registry}`, `--${registry}:_authToken=none`, '--no-provenance'],
    deno: ['--token=none', '--no-provenance'],
    env: { JSR_URL: `http://127.0.0.1:${jsrPort}/` },
  };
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
  throw new ReleaseError(`Cannot read the npm registry. Nothing was published.\n${stderr}`);
}

function publishToNpm(tarball, version, flags) {
  const integrity = `sha512-${createHash('sha512').update(readFileSync(tarball)).digest('base64')}`;
  const published = publishedIntegrity(version, flags);
  if (published === undefined) {
    run('npm', ['publish', tarball, '--access=public', '--loglevel=warn', ...flags], {
      stdio: 'inherit',
    });
  } else if (published === integrity) {
    print(`quorlite@${version} is already on npm, with the same contents.`);
  } else {
    refuse([`quorlite@${version} is already on npm, with other contents. Release a new version`]);
  }
}

main(() => {
  const { values } = parseArgs({ options: { loopback: { type: 'string' } } });
  const { npm, deno, env } = destination(values.loopback);
  const settings = readSettings();
  refuse(releasedCommitProblems(settings));
  const version = currentVersion();
  const tarball = tarballOf(version);
  if (!existsSync(tarball)) refuse([`${tarball} is missing. Run: npm run release -- --check`]);
  publishToNpm(tarball, version, npm);
  inTemporaryDirectory((project) => {
    unpack(tarball, project, 'quorlite');
    // The release command checked the types, with the dependencies that this job does not install.
    denoPublish(project, { name: settings.jsrPackage, version }, ['--no-check', ...deno], {
      env: { ...process.env, ...env },
      stdio: 'inherit',
    });
  });
});
