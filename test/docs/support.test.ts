/** The support table: how results become cells, and that the installation page shows what is committed. */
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
} from '../../scripts/support-table.mjs';
import { proves } from '../kit/proves.ts';

const FEATURE = 'Catch-up from a snapshot';
const OTHER = 'Read replicas';

/** A report of tests with these results, each of which shows `FEATURE` on Deno and on Bun. */
function report(...results: readonly string[]): SupportReport {
  const { meta } = proves(FEATURE, 'Deno', 'Bun');
  const assertionResults = results.map((status) => ({ status, meta }));
  return { testResults: [{ assertionResults: [...assertionResults, { status: 'passed' }] }] };
}

test('the installation page shows what is committed', () => {
  expect(readTable()).toBe(marked(readSummary()));
});

test('a feature is as good as the worst of its tests', () => {
  const resultOf = (...results: readonly string[]): unknown => {
    return summarize([report(...results)])[FEATURE]!['Deno'];
  };
  expect(resultOf('passed', 'passed')).toBe('passed');
  expect(resultOf('passed', 'skipped', 'passed')).toBe('skipped');
  expect(resultOf('pending')).toBe('skipped');
  expect(resultOf('skipped', 'failed', 'passed')).toBe('failed');
  expect(summarize([report('passed'), report('failed')])[FEATURE]!['Bun']).toBe('failed');
});

test('what failed or was not run shows as such', () => {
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

test('what cannot be shows as a dash, unless a test says otherwise', () => {
  const threads = 'Long reads in threads';
  expect(markdown({ [threads]: { Deno: 'passed' }, [OTHER]: { workerd: 'passed' } })).toContain(
    `| ${threads} | ✓ | – |`,
  );
  expect(markdown({ [threads]: { workerd: 'failed' } })).toContain(`| ${threads} | **failed** |`);
});

test('a runtime that is not there is no drift; a feature without a test is, and a new one', () => {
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

test('results of a few files take the place of what was known of them alone', () => {
  const known = { [FEATURE]: { Deno: 'failed' }, [OTHER]: { Bun: 'passed' } } as const;
  expect(merged(known, { [FEATURE]: { Deno: 'passed' } })).toEqual({
    [FEATURE]: { Deno: 'passed' },
    [OTHER]: { Bun: 'passed' },
  });
});

test('words that the table does not have are refused', () => {
  expect(() => proves('flies', 'Deno')).toThrow(/knows no 'flies'/);
  expect(() => proves(FEATURE, 'Netscape')).toThrow(/knows no 'Netscape'/);
});
