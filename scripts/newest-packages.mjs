/**
 * Runs the samples of the docs and the examples with the newest version of each package that they
 * install: `node scripts/newest-packages.mjs [PART_OF_A_PATH…]`. The tests are those of CI. They run in a copy of the
 * working tree, in which the newest versions replace the locked ones.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { REPORTER_FLAGS } from './campaigns/skips-reporter.mjs';

/** The packages that the docs install or import without a version, by the directory from which the tests load them. */
const NEWEST = {
  '.': 'hono @hono/node-server drizzle-orm kysely vite esbuild ws svelte vue @types/react',
  'test/compat/bindings': 'react react-dom @types/react-dom',
  'test/compat/orms': 'drizzle-kit',
  'test/compat/protocols': '@libsql/client',
  'test/compat/drop-in/sqlite3': 'knex sequelize typeorm',
  'test/compat/test-runners': 'jest',
};
/** The guides also name versions that are not the latest: Drizzle 1.0, and the Deno of Deno Deploy. */
const LOCKED = ['test/compat/orms/drizzle-1', 'test/compat/edge'];
/** Parts of the paths of test files. */
const SAMPLE_TESTS = [
  'guide.test.ts',
  'guide.long.test.ts',
  'test/integration/docs/snippets',
  'test/compat/package/examples',
  'test/runtimes/browser-esbuild',
  'test/runtimes/browser-vite',
  'test/runtimes/mounted',
  'test/compat/orms/drizzle.test',
  'test/compat/orms/runtimes',
  'test/compat/orms/worker-application',
];
/** Files of which only the tests with "guide" in their name run. */
const MIXED_TESTS = ['test/compat/protocols/hrana/clients', 'test/compat/drop-in/sqlite3/orms'];

const root = join(import.meta.dirname, '..');
const RUNTIMES = 'test/runtimes/node_modules';
if (!existsSync(join(root, RUNTIMES))) {
  process.stderr.write('The runtimes are not installed. Run: npm ci --prefix test/runtimes\n');
  process.exit(2);
}
const copy = mkdtempSync(join(tmpdir(), 'quorlite-newest-'));
const env = { ...process.env, NEWEST_PACKAGES: '1' };

function manifestOf(folder) {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
}

function run(command, args, folder = '.') {
  execFileSync(command, args, { cwd: join(copy, folder), env, stdio: ['ignore', 2, 2] });
}

function copyWorkingTree() {
  const list = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  for (const file of execFileSync('git', list, { cwd: root, encoding: 'utf8' }).split('\0')) {
    if (file !== '' && existsSync(join(root, file))) cpSync(join(root, file), join(copy, file));
  }
}

function installNewest(folder, names) {
  const flags = ['--no-save', '--no-audit', '--no-fund', '--loglevel=error', '--ignore-scripts'];
  run('npm', ['install', ...flags, ...names.map((name) => `${name}@latest`)], folder);
  for (const name of names) {
    const { version } = manifestOf(join(copy, folder, 'node_modules', name));
    process.stdout.write(`${name} ${version}\n`);
  }
}

/** As in a user's project, Quorlite's own code keeps the versions that it depends on. */
function nestOwnDependencies(folder) {
  for (const name of Object.keys(manifestOf(root).dependencies)) {
    const link = join(copy, folder, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(root, 'node_modules', name), link);
  }
}

function passes(files, ...flags) {
  if (files.length === 0) return true;
  const args = ['node_modules/vitest/vitest.mjs', 'run', ...files, ...flags, ...REPORTER_FLAGS];
  return spawnSync(process.execPath, args, { cwd: copy, env, stdio: 'inherit' }).status === 0;
}

try {
  process.stdout.write(`Node.js ${process.version}\n`);
  copyWorkingTree();
  symlinkSync(join(root, RUNTIMES), join(copy, RUNTIMES));
  for (const [folder, names] of Object.entries(NEWEST)) installNewest(folder, names.split(' '));
  for (const folder of LOCKED)
    run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], folder);
  // Both need the same copies, or the bundles contain a dependency twice.
  for (const folder of ['src', 'wasm']) nestOwnDependencies(folder);
  run(process.execPath, ['scripts/build.mjs']);
  nestOwnDependencies('dist');
  const chosen = process.argv.slice(2);
  const results =
    chosen.length > 0
      ? [passes(chosen)]
      : [passes(SAMPLE_TESTS), passes(MIXED_TESTS, '--testNamePattern=guide')];
  process.exitCode = results.every(Boolean) ? 0 : 1;
} finally {
  rmSync(copy, { recursive: true, force: true });
}
