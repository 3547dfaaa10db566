/**
 * The runtime support table: how test results become cells, and that the installation page matches
 * the committed summary.
 */
import { expect, test } from 'vitest';
import {
  drift,
  markdown,
  marked,
  merged,
  readSummary,
  readTable,
  type SupportReport,
  summarize,
  untried,
} from '../../../scripts/support-table.mjs';
import { proves } from '../../support/proves.ts';

const FEATURE = 'Catch-up from a snapshot';
const OTHER = 'Read replicas';

/** A report of tests with these results, each of which proves `FEATURE` on Deno and on Bun. */
function report(...results: readonly string[]): SupportReport {
  const { meta } = proves(FEATURE, 'Deno', 'Bun');
  const assertionResults = results.map((status) => ({ status, meta }));
  return { testResults: [{ assertionResults: [...assertionResults, { status: 'passed' }] }] };
}

test('the installation page matches the committed summary', () => {
  expect(readTable()).toBe(marked(readSummary()));
});

test('a feature gets the worst result of its tests', () => {
  const resultOf = (...results: readonly string[]): unknown => {
    return summarize([report(...results)])[FEATURE]!['Deno'];
  };
  expect(resultOf('passed', 'passed')).toBe('passed');
  expect(resultOf('passed', 'skipped', 'passed')).toBe('skipped');
  expect(resultOf('pending')).toBe('skipped');
  expect(resultOf('skipped', 'failed', 'passed')).toBe('failed');
  expect(summarize([report('passed'), report('failed')])[FEATURE]!['Bun']).toBe('failed');
});

test('failed and skipped features are marked', () => {
  const table = markdown({
    [FEATURE]: { Deno: 'passed', Bun: 'failed' },
    [OTHER]: { Deno: 'skipped' },
  });
  expect(table.split('\n')).toEqual([
    '| Feature | Deno | Bun |',
    '|---|:-:|:-:|',
    `| ${FEATURE} | ✓ | **failed** |`,
    `| ${OTHER} | not run |  |`,
  ]);
});

test('an unsupported feature shows as a dash, unless a test has a result for it', () => {
  const threads = 'Long reads in threads';
  expect(markdown({ [threads]: { Deno: 'passed' }, [OTHER]: { workerd: 'passed' } })).toContain(
    `| ${threads} | ✓ | – |`,
  );
  expect(markdown({ [threads]: { workerd: 'failed' } })).toContain(`| ${threads} | **failed** |`);
});

test('a missing runtime is not drift; an untested feature and a new one are', () => {
  const committed = { [FEATURE]: { Deno: 'passed', Bun: 'passed' } } as const;
  expect(drift(committed, summarize([report('passed')]))).toEqual([]);
  expect(drift(committed, summarize([report('skipped')]))).toEqual([]);
  expect(untried(committed, summarize([report('skipped')]))).toEqual(['Deno', 'Bun']);
  expect(drift({ [FEATURE]: { Deno: 'passed' } }, summarize([report('passed')]))).toEqual([
    `${FEATURE}, Bun: not there, now passed`,
  ]);
  expect(drift({ ...committed, [OTHER]: { Deno: 'passed' } }, committed)).toEqual([
    `${OTHER}, Deno: passed, now without a test`,
  ]);
  expect(drift({ [FEATURE]: { Deno: 'failed', Bun: 'passed' } }, committed)).toEqual([
    `${FEATURE}, Deno: failed, now passed`,
  ]);
  expect(drift({ [FEATURE]: { Deno: 'skipped', Bun: 'passed' } }, committed)).toEqual([]);
});

test('a partial run replaces only its own results', () => {
  const known = { [FEATURE]: { Deno: 'failed' }, [OTHER]: { Bun: 'passed' } } as const;
  expect(merged(known, { [FEATURE]: { Deno: 'passed' } })).toEqual({
    [FEATURE]: { Deno: 'passed' },
    [OTHER]: { Bun: 'passed' },
  });
});

test('unknown features and runtimes are rejected', () => {
  expect(() => proves('flies', 'Deno')).toThrow(/knows no 'flies'/);
  expect(() => proves(FEATURE, 'Netscape')).toThrow(/knows no 'Netscape'/);
});
