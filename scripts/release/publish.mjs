/**
 * Publishes the tarball that the release command checked to npm, and then the JSR package. It skips what is already
 * published, so a failed job can run again. It imports no dependency, because its job may publish.
 *
 * It runs only in the release workflow, which has the identity for provenance. For a rehearsal,
 * `--loopback NPM_PORT,JSR_PORT` publishes to registries on this machine instead.
 */
import { existsSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { inTemporaryDirectory, main, refuse, tarballOf } from './command.mjs';
import { denoPublish } from './jsr.mjs';
import { publishToNpm } from './npm.mjs';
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
