/** Builds earlier releases from the git history, and provides their commands and clients. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Client } from '../../src/client/contract.ts';
import type { ConnectOptions } from '../../src/runtime/connect.ts';
import { acquire } from './lock.ts';
import { SHORT_LIVED } from './process-cluster.ts';
import { ROOT } from './source.ts';

/** The commits that were released, oldest first, with the newest feature level of each. */
export const RELEASED_LEVELS: { readonly [commit: string]: number } = {
  '2b30a75': 1,
  '55af0e44': 2,
  '3518af9e': 3,
  d56d9884: 4,
};

/** The commits that were released, oldest first. */
export const RELEASES: readonly string[] = Object.keys(RELEASED_LEVELS);

/** The releases from which CI upgrades whole clusters. The campaigns upgrade from all of them. */
export const OLDEST_AND_NEWEST: readonly string[] = [RELEASES[0]!, RELEASES.at(-1)!];

/** Builds are cached until `node_modules` is reinstalled. */
const KEPT = join(ROOT, 'node_modules', '.released');

/** Returns the release's build directory, building it if necessary. */
export function releasedBuild(commit: string): string {
  const folder = join(KEPT, commit);
  const release = acquire(`released-${commit}`);
  try {
    if (!existsSync(folder)) build(commit, folder);
  } finally {
    release();
  }
  return folder;
}

/** Builds in a temporary sibling directory, so that an interrupted build is never used. */
function build(commit: string, folder: string): void {
  const work = `${folder}.work`;
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work, { recursive: true });
  const archive = join(KEPT, `${commit}.tar`);
  try {
    run('git', ['archive', '--output', archive, commit], ROOT);
  } catch (error) {
    throw new Error(
      `the released commit ${commit} is not in this clone: git fetch --unshallow brings it`,
      { cause: error },
    );
  }
  run('tar', ['-xf', archive, '-C', work], ROOT);
  rmSync(archive);
  run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'], work);
  run(process.execPath, [join('scripts', 'build.mjs'), '--no-check'], work);
  renameSync(work, folder);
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
