/**
 * The campaigns and their jobs. A job is one process with one recorded result. It inherits its campaign's fields:
 *
 *     args, env              the arguments of Node.js, and further environment variables
 *     packages               directories with a lock file, which are installed first
 *     minutes, label         its planned length, and its parameters as the table shows them
 *     docs                   what makes its result stale in the documentation: `none`, `samples` (the default) or `all`
 *     runsAlone              it gets all cores, after the other jobs
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { COMPAT_PACKAGES, INTEGRATION_PACKAGES } from '../test-packages.mjs';
import { listTestFiles, tierOf } from '../tests/files.mjs';
import { RESULTS } from './results.mjs';
import { readTestSources, seededFiles, testsAsInCi } from './seeded-tests.mjs';
import { REPORTER_FLAGS } from './skips-reporter.mjs';

const RUNTIMES = 'test/runtimes';

export function listJobs(options) {
  return Object.entries(campaigns(options)).flatMap(([campaign, { parts = [{}], ...shared }]) =>
    parts.map(({ part, ...own }) => {
      const name = part === undefined ? campaign : `${campaign}/${part}`;
      return { campaign, name, ...shared, ...own };
    }),
  );
}

/** Long jobs come first, so that none runs alone at the end. */
function campaigns({ minutes, seeds }) {
  const withSeeds = {
    env: { CAMPAIGN_SEEDS: seeds },
    label: `--seeds ${seeds}`,
    packages: [
      ...INTEGRATION_PACKAGES,
      ...COMPAT_PACKAGES,
      'test/compat/orms/oldest',
      'test/compat/bindings/oldest',
    ],
  };
  return {
    endurance: { ...timed('30', 'scripts/soak.mjs', '--endurance'), packages: [RUNTIMES] },
    traffic: { args: ['scripts/traffic.mjs'], docs: 'none' },
    simulator: timed(minutes, 'dist/node/quorlite.js', 'sim'),
    fuzzing: timed(minutes, 'scripts/fuzz.mjs'),
    soak: { ...timed(minutes, 'scripts/soak.mjs'), packages: [RUNTIMES] },
    platforms: { parts: testFiles('test/platforms'), packages: [RUNTIMES, 'test/platforms'] },
    porcupine: {
      args: vitest('test/integration/judges/porcupine', 'test/integration/judges/registers'),
      env: { PORCUPINE: '30' },
      packages: [RUNTIMES],
      docs: 'none',
    },
    release: withOwnPackages('test/campaigns/release'),
    frameworks: withOwnPackages('test/campaigns/frameworks'),
    'workers-frameworks': { parts: workersFrameworks() },
    tools: withOwnPackages('test/campaigns/tools'),
    'vector-stores': withOwnPackages('test/campaigns/vector-stores', {
      part: 'types',
      args: ['node_modules/typescript/bin/tsc', '-p', 'test/campaigns/vector-stores'],
    }),
    'workers-tests': {
      parts: testFiles('test/campaigns/workers-tests'),
      packages: ['test/campaigns/workers-tests', 'test/campaigns/workers-tests/pool-0.8'],
    },
    applications: { parts: applications(), packages: COMPAT_PACKAGES, docs: 'none' },
    mutants: { parts: mutantFields(), docs: 'none' },
    long: { ...withSeeds, parts: longFiles() },
    'more-seeds': { ...withSeeds, parts: seededFilesOfCi() },
    // Samples have fixed ports, and more-seeds runs the same ones.
    'newest-packages': {
      args: ['scripts/newest-packages.mjs'],
      packages: [RUNTIMES],
      runsAlone: true,
    },
    // Its temporary files are below `scripts`, so other tests would rebuild `dist`.
    site: {
      parts: testFiles('test/campaigns/site'),
      packages: [RUNTIMES, 'scripts/site'],
      docs: 'all',
      runsAlone: true,
    },
  };
}

function vitest(...args) {
  return ['node_modules/vitest/vitest.mjs', 'run', ...args, ...REPORTER_FLAGS];
}

function timed(minutes, ...command) {
  return {
    args: [...command, '--minutes', minutes],
    minutes: Number(minutes),
    label: `--minutes ${minutes}`,
    docs: 'none',
  };
}

function testFiles(directory) {
  return readdirSync(directory)
    .filter((file) => file.endsWith('.test.ts'))
    .map((file) => ({ part: basename(file, '.test.ts'), args: vitest(`${directory}/${file}`) }));
}

function withOwnPackages(directory, ...furtherParts) {
  return {
    parts: [...testFiles(directory), ...furtherParts],
    packages: [...COMPAT_PACKAGES, directory],
  };
}

function applications() {
  const directory = 'test/campaigns/applications';
  return readdirSync(directory)
    .filter((name) => existsSync(`${directory}/${name}/package.json`))
    .map((name) => ({ part: name, args: vitest(directory, `--testNamePattern=^'?${name}'? `) }));
}

function workersFrameworks() {
  const directory = 'test/campaigns/workers-frameworks';
  return readdirSync(`${directory}/projects`).map((file) => {
    const part = basename(file, '.ts');
    return { part, args: vitest(directory, `--testNamePattern=^'?${part}'? by the guide`) };
  });
}

/** The mutants of a field share their runs without a mutant. The journal lets a job resume after each of them. */
function mutantFields() {
  return readdirSync('test/integration/mutants/fields').map((file) => {
    const part = basename(file, '.ts');
    const journal = `${RESULTS}/mutants/${part}.kills.json`;
    return { part, args: ['scripts/proof.mjs', '--jobs=1', '--field', part, '--journal', journal] };
  });
}

function longFiles() {
  return listTestFiles()
    .filter((path) => tierOf(path) === 'long')
    .map((path) => ({
      part: path.replace(/\.long\.test\.ts$/, ''),
      args: vitest(path, '--testTimeout=900000'),
    }));
}

function seededFilesOfCi() {
  return seededFiles(readTestSources())
    .filter(({ path }) => tierOf(path) !== 'long')
    .map(seededFile);
}

function seededFile({ path, isIndirect }) {
  const names = isIndirect ? [] : testsAsInCi(readFileSync(path, 'utf8'));
  const escaped = names.map((name) => name.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  const filter = names.length === 0 ? [] : [`--testNamePattern=^(?!(${escaped.join('|')})$)`];
  return {
    part: path.replace(/\.test\.ts$/, ''),
    args: vitest(path, '--testTimeout=900000', ...filter),
  };
}
