/** Earlier releases as baselines. Needs the git history, and the Node.js of `test/runtimes`, which runs TypeScript. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, relative } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const BUILD = `
  import { RELEASES, releasedBuild } from './test/support/released.ts';
  const minor = Number(process.argv[1].split('.')[1]);
  console.log(releasedBuild(RELEASES[minor - 1]));`;
const BUNDLE = `
  import { renameSync } from 'node:fs';
  import { bundleForBrowsers } from './scripts/bundle-browser.mjs';
  const folder = process.argv[1];
  await bundleForBrowsers(folder + '.work');
  renameSync(folder + '.work', folder);`;

/** Returns a directory with `package.json` and `dist/node` of a release such as '0.5'. The first call builds it. */
export function releasedRoot(version) {
  const node = join(ROOT, 'test/runtimes/node_modules/.bin/node');
  const args = ['--input-type=module', '--eval', BUILD, version];
  return execFileSync(node, args, { cwd: ROOT, encoding: 'utf8' }).trim();
}

/** Returns the path at which `serveRepository` has a release's bundle for browsers. The first call builds it. */
export function releasedBrowserPath(version) {
  const cwd = releasedRoot(version);
  const folder = join(cwd, 'browser-bundle');
  if (!existsSync(folder))
    execFileSync(process.execPath, ['--input-type=module', '--eval', BUNDLE, folder], { cwd });
  return `/${relative(ROOT, folder)}`;
}
