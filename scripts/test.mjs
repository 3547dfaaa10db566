/**
 * Runs test tiers or single files: `node scripts/test.mjs [TIER|FILE…] [OPTION…]`. The default tier is `core`.
 * Installs what they need, builds, runs the checks and tests, lists the skipped tests, and prints
 * `N passed, N failed, N skipped`. The result of each file is saved in `.test-results`.
 *
 *     --verbose    list every file
 *     --record     update the files' records in test/durations.json
 *     --built      skip the build, for a run that directly follows another
 */
import { spawn } from 'node:child_process';
import { availableParallelism, constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { drift, readSummary, summarize, untried, writeSummary } from './support-table.mjs';
import {
  COMPAT_PACKAGES,
  INTEGRATION_PACKAGES,
  installArguments,
  isInstalled,
} from './test-packages.mjs';
import { recordDurations } from './tests/durations.mjs';
import { listTestFiles, queueOf, tierOf } from './tests/files.mjs';
import { deleteResult, readResult } from './tests/results.mjs';
import { WITH_INAPPLICABLE_TESTS } from './tests/skips.mjs';

/** Scripts that Node.js runs directly, which also works on Windows. */
const TSC = 'node_modules/typescript/bin/tsc';
const BIOME = 'node_modules/@biomejs/biome/bin/biome';
const VITEST = 'node_modules/vitest/vitest.mjs';
/** The tier `check` checks the types. */
const BUILD = ['scripts/build.mjs', '--no-check', '--declarations'];

/** Outside the core tier, tests often wait for processes and timers, so one more worker keeps the cores busy. */
const WAITING_FLAGS = [`--maxWorkers=${Math.min(availableParallelism() + 1, 10)}`];
/** Background files only compute. They run at a low priority, on the CPU time that the others leave while they wait. */
const BACKGROUND_FLAGS = [
  `--maxWorkers=${Math.min(Math.ceil(availableParallelism() / 2), 5)}`,
  '--testTimeout=900000',
];
const QUEUE_FLAGS = {
  core: [],
  integration: WAITING_FLAGS,
  'runtimes and compat': WAITING_FLAGS,
  background: BACKGROUND_FLAGS,
};

/** `packages` are directories with their own lock file. Each of the `checks` counts as one test. */
const TIERS = {
  core: {},
  check: {
    checks: {
      types: [TSC, '-p', 'tsconfig.json'],
      'types of portable code': [TSC, '-p', 'tsconfig.shared.json'],
      'types of the demo': [TSC, '-p', 'browser-demo/tsconfig.json'],
      'lint and format': [BIOME, 'check', '.', '--diagnostic-level=warn', '--error-on-warnings'],
    },
  },
  integration: { packages: INTEGRATION_PACKAGES },
  runtimes: { packages: ['test/runtimes', 'test/integration/engines'] },
  compat: {
    packages: [...COMPAT_PACKAGES, 'test/integration/operations', 'scripts/api-docs'],
    checks: {
      // Each further thread or project would check the imported sources again.
      'types of the tests with their own packages': [
        TSC,
        '-p',
        'test/compat/tsconfig.json',
        '--singleThreaded',
      ],
      'API reference': ['scripts/api-docs/generate.mjs', '--check'],
      'bundle sizes': ['scripts/sizes.mjs'],
    },
  },
  long: { packages: [...INTEGRATION_PACKAGES, ...COMPAT_PACKAGES] },
  platforms: { packages: ['test/platforms'] },
};
/** Together, these tiers hold every test that the runtime support table is generated from. */
const SUPPORT_TIERS = ['integration', 'runtimes'];

const totals = { passed: 0, failed: 0, skipped: 0 };
/** The failures outside tests. A CI service may keep only the end of the output, so they are repeated there. */
const failedSteps = [];

function print(line) {
  process.stdout.write(`${line}\n`);
}

/** The process's children inherit its priority. */
function lowerPriority(pid) {
  try {
    setPriority(pid, constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // Its priority is lower already.
  }
}

/** Runs a Node.js script and prints its verdict. Unless `live`, its output is shown only on failure. */
async function run(name, args, options = {}) {
  const { live = false, command = process.execPath, shell = false, isBackground = false } = options;
  const started = Date.now();
  const child = spawn(command, args, {
    shell,
    stdio: live ? 'inherit' : ['ignore', 'pipe', 'pipe'],
  });
  if (isBackground && child.pid !== undefined) lowerPriority(child.pid);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (chunk) => {
      output += chunk;
    });
  }
  const ok = await new Promise((resolve) => {
    child.once('error', (error) => {
      output += `${error.message}\n`;
      resolve(false);
    });
    child.once('close', (code) => resolve(code === 0));
  });
  if (!ok) process.stdout.write(output);
  print(`${ok ? 'ok    ' : 'FAILED'} ${name} (${((Date.now() - started) / 1000).toFixed(1)} s)`);
  return ok;
}

async function step(name, args, options) {
  if (await run(name, args, options)) totals.passed++;
  else failStep(name);
}

function failStep(name) {
  totals.failed++;
  failedSteps.push(name);
}

async function install(directory) {
  if (isInstalled(directory)) return;
  const npm = { command: 'npm', shell: process.platform === 'win32' };
  await step(`install ${directory}`, installArguments(directory), npm);
}

async function runChecks(tier, options) {
  if (!selected.includes(tier)) return;
  const checks = Object.entries(TIERS[tier].checks);
  await Promise.all(checks.map(([name, args]) => step(name, args, options)));
}

/** Installs mostly wait for the network and the disk, so the build and the static checks run meanwhile. */
async function prepare() {
  const packages = new Set(files.flatMap((path) => TIERS[tierOf(path)].packages ?? []));
  const building = files.length > 0 && !flags.built ? step('build', BUILD) : null;
  await Promise.all([building, runChecks('check'), ...[...packages].map(install)]);
}

/** Returns the result of each file. */
async function runTests() {
  // The core tier hardly waits, so it leaves no time for background work.
  const core = await runQueue('core');
  const background = runQueue('background', { isBackground: true });
  // These checks finish before the compat tests start, which write files where the checks read.
  const [integration] = await Promise.all([
    runQueue('integration'),
    runChecks('compat', { isBackground: true }),
  ]);
  const others = await runQueue('runtimes and compat');
  return [...core, ...integration, ...others, ...(await background)];
}

async function runQueue(queue, options = {}) {
  const paths = files.filter((path) => queueOf(path) === queue);
  if (paths.length === 0) return [];
  for (const path of paths) deleteResult(path);
  const args = [
    ...paths,
    ...QUEUE_FLAGS[queue],
    `--reporter=${flags.verbose ? 'default' : 'minimal'}`,
    '--reporter=./scripts/tests/reporter.mjs',
  ];
  const name = `${queue} tests`;
  const ok = await run(name, [VITEST, 'run', ...args], { ...options, live: true });
  const results = paths.map((path) => readResult(path) ?? unfinished(path));
  const statuses = results.flatMap(({ tests }) => tests.map(({ status }) => status));
  for (const status of statuses) totals[status]++;
  // An unhandled error fails the run without failing a test.
  if (!ok && !statuses.includes('failed')) failStep(`an unhandled error in the ${name}`);
  return results;
}

function unfinished(path) {
  const name = 'the file did not run, or did not finish';
  return { path, tests: [{ name, status: 'failed', errors: [] }] };
}

function checkSupportTable(results) {
  const testResults = results.map(({ tests }) => ({ assertionResults: tests }));
  const summary = summarize([{ testResults }]);
  if (process.env.UPDATE_DOCS !== undefined) writeSummary(summary);
  const committed = readSummary();
  const differences = drift(committed, summary);
  if (differences.length === 0) totals.passed++;
  else failStep('runtime support table');
  for (const line of differences) print(`docs/support.json: ${line}`);
  if (differences.length > 0) print('To update it, repeat this run with UPDATE_DOCS=1.');
  const skipped = untried(committed, summary);
  if (skipped.length > 0) print(`Not fully tested here: ${skipped.join(', ')}`);
  print(`${differences.length === 0 ? 'ok    ' : 'FAILED'} runtime support table`);
}

function listTests(title, results, status, mark = ' ') {
  const lines = results.flatMap(({ path, tests }) =>
    tests
      .filter((test) => test.status === status)
      .map(({ name, errors }) => {
        // A CI service may keep only the end of the output, so the reason is repeated here.
        const reasons = errors.map((message) => `\n    ${message.split('\n')[0].slice(0, 300)}`);
        return `${mark} ${path}: ${name}${reasons.join('')}`;
      }),
  );
  if (lines.length > 0) print(`\n${title}\n${lines.sort().join('\n')}`);
}

function listSkippedTests(results) {
  const inapplicable = results.filter(({ path }) => WITH_INAPPLICABLE_TESTS.includes(path));
  listTests('Skipped as not applicable:', inapplicable, 'skipped');
  const others = results.filter((result) => !inapplicable.includes(result));
  // The campaign runner looks for the arrow.
  listTests(
    'Skipped for a missing tool (see CONTRIBUTING.md) or a failed setup:',
    others,
    'skipped',
    '↓',
  );
}

function selectFiles() {
  const all = listTestFiles().filter((path) => Object.hasOwn(TIERS, tierOf(path)));
  const unknown = selected.find((name) => !Object.hasOwn(TIERS, name) && !all.includes(name));
  if (unknown !== undefined) {
    const tiers = Object.keys(TIERS).join(', ');
    print(`"${unknown}" is neither a tier (${tiers}) nor the path of one of their test files.`);
    process.exit(2);
  }
  return all.filter((path) => selected.includes(path) || selected.includes(tierOf(path)));
}

const { values: flags, positionals } = parseArgs({
  options: {
    built: { type: 'boolean' },
    record: { type: 'boolean' },
    verbose: { type: 'boolean' },
  },
  allowPositionals: true,
});
const selected = positionals.length === 0 ? ['core'] : positionals;
process.chdir(join(import.meta.dirname, '..'));
const files = selectFiles();
await prepare();
const results = await runTests();
if (SUPPORT_TIERS.every((name) => selected.includes(name))) {
  checkSupportTable(results);
}
if (flags.record) recordDurations(files);
listSkippedTests(results);
listTests('Failed:', results, 'failed');
if (failedSteps.length > 0) print(`\nFailed steps: ${failedSteps.join(', ')}`);
print(`\n${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`);
process.exitCode = totals.failed === 0 ? 0 : 1;
