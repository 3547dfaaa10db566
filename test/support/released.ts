/** Lists the releases. Builds the newest one from the git history, and provides its command and clients. */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Client } from '../../src/client/contract.ts';
import type { ConnectOptions } from '../../src/runtime/connect.ts';
import { acquire } from './lock.ts';
import { SHORT_LIVED } from './process-cluster.ts';
import { ROOT } from './source.ts';
import { restoreOrBuild } from './user-cache.ts';

/** The commits that were released, oldest first, with the newest feature level of each. */
export const RELEASED_LEVELS: { readonly [commit: string]: number } = {
  '2b30a75': 1,
  '55af0e44': 2,
  '3518af9e': 3,
  d56d9884: 4,
  '4ece1772': 5,
  '8a7f93b5': 6,
  '7ba2ab57': 7,
};

/** The commits that were released, oldest first. */
export const RELEASES: readonly string[] = Object.keys(RELEASED_LEVELS);

export const NEWEST_RELEASE: string = RELEASES.at(-1)!;

/** From here, the imports of the builds resolve to this checkout's packages. */
const KEPT = join(ROOT, 'node_modules', '.released');

const SOURCES = ['package.json', 'package-lock.json', 'tsconfig.json', 'scripts', 'src', 'wasm'];
/** The development dependencies that end up in `dist/node`, or that produce it. */
const BUILD_PACKAGES = [
  '@sqlite.org/sqlite-wasm',
  'sqlite-wasm-3.54',
  'sql.js',
  'esbuild',
  'rolldown',
];
const NPM_CI = ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'];

/** Runs in the release's directory. */
const BUNDLE = `
  import { copyFileSync } from 'node:fs';
  import { resolve } from 'node:path';
  import { bundleForNode } from './scripts/bundle-node.mjs';
  import { INSTRUMENTED_SQLITE, PREVIOUS_SQLITE } from './scripts/instrumented-sqlite.mjs';

  copyFileSync(INSTRUMENTED_SQLITE, 'dist/wasm/sqlite/sqlite3.wasm');
  copyFileSync(PREVIOUS_SQLITE, 'dist/browser/sqlite3-cold.wasm');
  await bundleForNode(resolve('dist/node'));`;

/** Returns a directory with the release's sources and its bundle for servers, `dist/node`. Builds it if necessary. */
export function releasedBuild(commit: string): string {
  if (commit !== NEWEST_RELEASE)
    throw new Error(`only the newest release is built: use the data that ${commit} has recorded`);
  const folder = join(KEPT, commit);
  const release = acquire(`released-${commit}`);
  try {
    if (!existsSync(folder))
      restoreOrBuild(folder, buildInputs(), () => buildForServers(commit, folder));
  } finally {
    release();
  }
  return folder;
}

/** Besides its commit, a build depends on the steps in this file and on the packages that it shares with this checkout. */
function buildInputs(): string[] {
  const paths = ['test/support/released.ts', 'package-lock.json'];
  return paths.map((path) => readFileSync(join(ROOT, path), 'utf8'));
}

/** Writes the release's `dist/browser` to `folder`. */
export function bundleReleaseForBrowsers(commit: string, folder: string): void {
  const code = `
    import { bundleForBrowsers } from './scripts/bundle-browser.mjs';
    await bundleForBrowsers(process.argv[1]);`;
  run(process.execPath, ['--input-type=module', '--eval', code, folder], releasedBuild(commit));
}

/** Installs and builds the whole release in a new directory, which takes about a minute. */
export function buildWholeRelease(commit: string, folder: string): void {
  checkOut(commit, folder, []);
  run('npm', NPM_CI, folder);
  run(process.execPath, [join('scripts', 'build.mjs'), '--no-check'], folder);
}

/**
 * Builds in a temporary directory, so that an interrupted build is never used. It is outside `node_modules`, where the
 * bundler of 0.7 would take its own sources for a dependency.
 */
function buildForServers(commit: string, folder: string): void {
  const work = join(ROOT, '.test-results', `build-${commit}`);
  rmSync(work, { recursive: true, force: true });
  checkOut(commit, work, SOURCES);
  if (!canSharePackages(work)) installBuildPackages(work);
  const { resolve } = createRequire(join(work, 'package.json'));
  const dist = join(work, 'dist');
  const filter = (path: string): boolean => !path.endsWith('.ts');
  cpSync(join(work, 'wasm'), join(dist, 'wasm'), { recursive: true, filter });
  for (const directory of ['wasm/sqljs', 'browser'])
    cpSync(resolve('sql.js/dist/sql-wasm.wasm'), join(dist, directory, 'sql-wasm.wasm'));
  run(process.execPath, ['--input-type=module', '--eval', BUNDLE], work);
  mkdirSync(KEPT, { recursive: true });
  renameSync(work, folder);
}

/** Whether this checkout has the packages that the release in `folder` needs, in the versions that it pinned. */
function canSharePackages(folder: string): boolean {
  const [old, current] = [folder, ROOT].map(
    (one) => JSON.parse(readFileSync(join(one, 'package-lock.json'), 'utf8')).packages,
  );
  const needed = Object.keys(old).filter((path) => path !== '' && !old[path].dev);
  const tools = BUILD_PACKAGES.filter((name) => name in old[''].devDependencies);
  return [...needed, ...tools.map((name) => `node_modules/${name}`)].every(
    (path) => old[path].version === current[path]?.version,
  );
}

/** Leaves out the release's other development dependencies, which take most of the time. */
function installBuildPackages(folder: string): void {
  const path = join(folder, 'package.json');
  const original = readFileSync(path, 'utf8');
  const manifest = JSON.parse(original);
  const needed = Object.entries(manifest.devDependencies).filter(([name]) =>
    BUILD_PACKAGES.includes(name),
  );
  const { dependencies } = manifest;
  writeFileSync(
    path,
    JSON.stringify({ dependencies, devDependencies: Object.fromEntries(needed) }),
  );
  run('npm', NPM_CI, folder);
  writeFileSync(path, original);
}

/** Extracts `paths` of a commit, or all of it if there are none. */
function checkOut(commit: string, folder: string, paths: readonly string[]): void {
  mkdirSync(folder, { recursive: true });
  const archive = join(folder, 'release.tar');
  try {
    run('git', ['archive', '--output', archive, commit, ...paths], ROOT);
  } catch (error) {
    throw new Error(
      `the released commit ${commit} is not in this clone: git fetch --unshallow brings it`,
      { cause: error },
    );
  }
  run('tar', ['-xf', archive], folder);
  rmSync(archive);
}

function run(command: string, args: readonly string[], cwd: string): void {
  execFileSync(command, args, { cwd, stdio: ['ignore', 'ignore', 'pipe'] });
}

/** The command line that runs the release's `quorlite`. */
export function releasedCommand(commit: string): readonly string[] {
  const main = join(releasedBuild(commit), 'dist', 'node', 'quorlite.js');
  return [process.execPath, ...SHORT_LIVED, main];
}

/** Connects with the release's client. */
export async function releasedClient(
  commit: string,
  urls: readonly string[],
  options: ConnectOptions = {},
): Promise<Client> {
  return (await releasedPackage(commit)).connect(urls, options);
}

/** The exports of `quorlite` in that release. */
export function releasedPackage(
  commit: string,
): Promise<typeof import('../../src/exports/index.ts')> {
  const entry = join(releasedBuild(commit), 'dist', 'node', 'index.js');
  return import(/* @vite-ignore */ pathToFileURL(entry).href);
}
