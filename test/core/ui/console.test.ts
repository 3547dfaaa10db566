/** Tests the console's warnings before membership changes, and its parsing of plans and metrics. */
import { describe, expect, test } from 'vitest';
import { metricsText } from '../../../src/api/routes/metrics.ts';
import type { MemberStatus } from '../../../ui/console/logic/api-types.ts';
import { gridOf, pathOf } from '../../../ui/console/logic/chart-lines.ts';
import { planTree } from '../../../ui/console/logic/plan.ts';
import {
  errorsOf,
  type Line,
  type Moment,
  momentOf,
  pointsOf,
  readMetrics,
  sampleOf,
} from '../../../ui/console/logic/prometheus.ts';
import {
  type Change,
  type Forecast,
  forecast,
  quorumOf,
} from '../../../ui/console/logic/quorum.ts';

/** `v` a voter, `l` a learner, in capitals when it is reachable. Node 1 leads. */
function members(text: string): MemberStatus[] {
  return [...text].map((char, i) => ({
    id: i + 1,
    replica: `r${i + 1}`,
    url: `http://n${i + 1}`,
    role: char.toLowerCase() === 'l' ? 'learner' : i === 0 ? 'leader' : 'follower',
    voter: char.toLowerCase() === 'v',
    matchIndex: 1,
    lagMs: 1,
    reachable: char === char.toUpperCase(),
  }));
}

function ahead(text: string, change: Change): Forecast {
  return forecast(members(text), 1, 1, change);
}

describe('quorum', () => {
  test.each([
    ['V', { voters: 1, needed: 1, spare: 0, up: 1 }],
    ['VV', { voters: 2, needed: 2, spare: 0, up: 2 }],
    ['VVv', { voters: 3, needed: 2, spare: 1, up: 2 }],
    ['VVVVLl', { voters: 4, needed: 3, spare: 1, up: 4 }],
    ['VVvvv', { voters: 5, needed: 3, spare: 2, up: 2 }],
  ])('%s', (text, quorum) => expect(quorumOf(members(text))).toEqual(quorum));

  test.each<[string, Change, string]>([
    // Fewer may fail afterwards: it has to be typed.
    ['VVV', { type: 'remove', id: 2 }, 'remove node 2'],
    ['VVVVV', { type: 'remove', id: 5 }, 'remove node 5'],
    // As many as before: a click will do.
    ['VVVV', { type: 'remove', id: 4 }, ''],
    ['VVVL', { type: 'remove', id: 4 }, ''],
    ['VVV', { type: 'add', id: 4, voter: true }, ''],
    ['VVV', { type: 'transfer', id: 2 }, ''],
    // No quorum afterwards.
    ['VVvv', { type: 'remove', id: 2 }, 'remove node 2'],
    ['VVvl', { type: 'promote', id: 4 }, 'promote node 4'],
  ])('%s: %o asks for "%s"', (text, change, phrase) => {
    expect(ahead(text, change).phrase).toBe(phrase);
  });

  test('a risky change produces warnings', () => {
    expect(ahead('VVV', { type: 'remove', id: 1 }).warnings).toEqual([
      'The node is the leader. It transfers leadership first.',
      'The node serves this console, which will show stale data.',
      'Fault tolerance decreases: the cluster will tolerate no voter failure.',
    ]);
    expect(ahead('VVV', { type: 'add', id: 4, voter: true }).warnings).toEqual([
      '4 voters tolerate no more failures than 3.',
    ]);
    expect(ahead('VVVL', { type: 'remove', id: 4 }).warnings).toEqual([]);
  });
});

describe('plans', () => {
  test('steps nest under their parents, and scans are distinguished from searches', () => {
    const tree = planTree([
      [3, 0, 0, 'SCAN p'],
      [7, 0, 0, 'CORRELATED SCALAR SUBQUERY 1'],
      [12, 7, 0, 'SEARCH u USING INTEGER PRIMARY KEY (rowid=?)'],
      [20, 0, 0, 'SCAN CONSTANT ROW'],
    ]);
    expect(tree.map(({ text, scan }) => [text, scan])).toEqual([
      ['SCAN p', true],
      ['CORRELATED SCALAR SUBQUERY 1', false],
      ['SCAN CONSTANT ROW', false],
    ]);
    expect(tree[1]!.steps.map(({ id }) => id)).toEqual([12]);
  });
});

describe('metrics', () => {
  test('are read back as nodes write them', () => {
    const text = metricsText([
      { name: 'a', type: 'gauge', help: 'of \\new\nlines', value: 1.5, labels: { who: 'x"y 2' } },
      { name: 'a', type: 'gauge', help: '', value: 2 },
      { name: 'b', type: 'counter', help: 'b', value: Infinity },
    ]);
    const reading = readMetrics(text);
    expect(reading.samples).toEqual([
      { key: 'a{who="x\\"y 2"}', name: 'a', labels: '{who="x\\"y 2"}', value: 1.5 },
      { key: 'a', name: 'a', labels: '', value: 2 },
      { key: 'b', name: 'b', labels: '', value: Infinity },
    ]);
    expect(reading.help.get('a')).toBe('of \\new lines');
    expect(reading.types.get('b')).toBe('counter');
    expect([sampleOf(reading, 'a'), sampleOf(reading, 'c')]).toEqual([3.5, null]);
  });

  /** Samples of a counter over time, in seconds. */
  function moments(...counted: readonly (readonly [at: number, total: number])[]): Moment[] {
    return counted.map(([at, total]) => ({ at, values: new Map([['n', total]]) }));
  }

  test('rates are per second; a restart and a pause draw nothing', () => {
    const line: Line = { label: 'n', metrics: ['n'], rate: true };
    const seen = moments([0, 10], [2, 30], [4, 30], [6, 5], [8, 6], [60, 900], [62, 902]);
    expect(pointsOf(line, seen)).toEqual([null, 10, 0, null, 0.5, null, 1]);
  });

  test('latency quantiles cover the requests between two scrapes, of all protocols', () => {
    const scrape = (at: number, ...counts: number[]): Moment => {
      const lines = ['http', 'stream'].flatMap((protocol) =>
        ['0.001', '0.01', '+Inf'].map(
          (le, i) =>
            `quorlite_request_duration_seconds_bucket{protocol="${protocol}",operation="query",le="${le}"} ${counts[i]}`,
        ),
      );
      return momentOf(at, readMetrics(lines.join('\n')));
    };
    // Ten slow requests, none, one beyond the last bound, and a restart.
    const seen = [
      scrape(0, 90, 90, 90),
      scrape(2, 90, 100, 100),
      scrape(4, 90, 100, 100),
      scrape(6, 90, 100, 101),
      scrape(8, 1, 1, 1),
    ];
    const median: Line = { label: 'median', metrics: ['query'], quantile: 0.5 };
    expect(pointsOf(median, seen)).toEqual([null, 5.5, null, 10, null]);
  });

  test('errors are summed by code', () => {
    const lines = ['OK', 'TIMEOUT', 'SQL_ERROR', 'SQL_ERROR'].map(
      (code, i) => `quorlite_requests_total{protocol="p${i}",code="${code}"} 2`,
    );
    expect(errorsOf(readMetrics(lines.join('\n')))).toEqual([
      ['SQL_ERROR', 4],
      ['TIMEOUT', 2],
    ]);
  });

  test('gauges are summed, and a missing one is not treated as zero', () => {
    const line: Line = { label: 'n', metrics: ['n', 'other'], factor: 4 };
    expect(pointsOf(line, [...moments([0, 3]), { at: 1, values: new Map() }])).toEqual([12, null]);
  });
});

describe('charts', () => {
  test.each<[number, 'count' | 'bytes', number[]]>([
    [0, 'count', [1]],
    [0, 'bytes', [1024]],
    [1, 'count', [0.5, 1]],
    [3, 'count', [1, 2, 3]],
    [42, 'count', [20, 40, 60]],
    [1000, 'count', [500, 1000]],
    [1536, 'bytes', [512, 1024, 1536]],
    [5 * 1024 ** 2, 'bytes', [2, 4, 6].map((mib) => mib * 1024 ** 2)],
  ])('the grid up to %d (%s)', (highest, unit, lines) => {
    expect(gridOf(highest, unit)).toEqual(lines);
  });

  test('a line breaks where nothing is known', () => {
    const range = { from: 0, to: 4, top: 10 };
    expect(pathOf([0, 1, 2, 3, 4], [0, 5, null, 10, null], range)).toBe(
      'M0.00 100.00h0L25.00 50.00M75.00 0.00h0',
    );
  });
});
