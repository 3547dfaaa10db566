/** Keeps CI short. It checks the recorded seconds of the test files, so the speed of this machine does not matter. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  CI_TIERS,
  listTestFiles,
  type Queue,
  queueOf,
  tierOf,
} from '../../../scripts/tests/files.mjs';

/** The seconds that one file may take. For a background file, they are CPU time. */
const BUDGETS: Record<Queue, number> = {
  core: 15,
  integration: 70,
  background: 45,
  'runtimes and compat': 135,
};

const EXCEPTIONS: Record<string, { seconds: number; reason: string }> = {
  'test/integration/docs/snippets.test.ts': {
    seconds: 200,
    reason: 'It runs every sample of the manual.',
  },
};

const CORE_WORKERS = 2;
/** The workers of the other queues on two cores. Their records include the slowdown by the background files. */
const WORKERS = 3;
/** The allowance for the build and the start of Vitest. */
const CORE_SETUP_SECONDS = 20;
/** The same, and the installs and static checks. */
const CI_SETUP_SECONDS = 210;
const CI_SECONDS = 45 * 60;
/** The part of one core that the other files are expected to leave idle. */
const IDLE_SHARE = 1 / 3;

const durations: Record<string, number> = JSON.parse(readFileSync('test/durations.json', 'utf8'));
const records = Object.entries(durations);

function secondsOf(...queues: Queue[]): number {
  return records
    .filter(([path]) => queues.includes(queueOf(path)))
    .reduce((sum, [, seconds]) => sum + seconds, 0);
}

test('every test file of CI has a record, and no other file', () => {
  const files = listTestFiles().filter((path) => CI_TIERS.includes(tierOf(path) ?? ''));
  const missing = files.filter((path) => !(path in durations));
  expect(missing, `Run: npm test -- --record ${missing.join(' ')}`).toEqual([]);
  const obsolete = records.filter(([path]) => !files.includes(path));
  expect(obsolete, 'Delete these records from test/durations.json').toEqual([]);
});

test('every file is within its budget', () => {
  const tooSlow = records.filter(
    ([path, seconds]) => seconds > (EXCEPTIONS[path]?.seconds ?? BUDGETS[queueOf(path)]),
  );
  expect(Object.fromEntries(tooSlow)).toEqual({});
});

test('every exception is for a file with a record', () => {
  expect(Object.keys(EXCEPTIONS).filter((path) => !(path in durations))).toEqual([]);
});

test('npm test takes at most 3 minutes', () => {
  expect(CORE_SETUP_SECONDS + secondsOf('core') / CORE_WORKERS).toBeLessThanOrEqual(3 * 60);
});

test('.ci/run takes at most 45 minutes', () => {
  const seconds =
    secondsOf('core') / CORE_WORKERS + secondsOf('integration', 'runtimes and compat') / WORKERS;
  expect(CI_SETUP_SECONDS + seconds).toBeLessThanOrEqual(CI_SECONDS);
});

test.each([
  ['integration', ['integration']],
  ['runtimes', ['runtimes']],
  ['compat', ['compat']],
  ['ci', ['integration', 'runtimes', 'compat']],
])('the time of test:%s in CONTRIBUTING.md agrees with the records', (name, tiers) => {
  const row = new RegExp(`^\\| \`npm run test:${name}\` .* about (\\d+) min \\|$`, 'm');
  const stated = Number(row.exec(readFileSync('CONTRIBUTING.md', 'utf8'))?.[1]);
  const seconds = records
    .filter(([path]) => tiers.includes(tierOf(path) ?? ''))
    .reduce((sum, [, recorded]) => sum + recorded / WORKERS, CI_SETUP_SECONDS);
  expect(Math.abs(stated - seconds / 60)).toBeLessThanOrEqual(5);
});

test('the background files fit into the time that the others leave idle', () => {
  expect(secondsOf('background')).toBeLessThanOrEqual(IDLE_SHARE * CI_SECONDS);
});
