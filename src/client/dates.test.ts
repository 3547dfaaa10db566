import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type DateForm, dateText } from '../util/date-text.ts';
import type { Params } from '../wire/value.ts';
import { Dates } from './dates.ts';
import type { CallLimits } from './driver.ts';
import { toDate } from './to-date.ts';

const limits: CallLimits = { signal: undefined, timeoutMs: 1000 };
const date = new Date(Date.UTC(2026, 0, 2, 3, 4, 5, 678));

/** A mock cluster that returns these statuses in order, and records the requests. */
function cluster(...statuses: { dates: DateForm | null }[]): { dates: Dates; asked: string[] } {
  const requests: string[] = [];
  const dates = new Dates({
    async status() {
      requests.push('status');
      return statuses.shift() as never;
    },
    query(_query, _limits, done) {
      requests.push('read');
      done(null, null);
    },
  });
  return { dates, asked: requests };
}

describe('dates', () => {
  test('strings sort by time, with and without milliseconds', async () => {
    const year10000 = Date.UTC(10_000, 0) - 1;
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: year10000 }), { minLength: 2 }), (times) => {
        // SQLite itself writes whole seconds.
        const all = times.flatMap((ms) => [ms, ms - (ms % 1000)]);
        const texts = all.map((ms) => dateText(new Date(ms), 'sqlite'));
        const sorted = all.toSorted((a, b) => a - b).map((ms) => dateText(new Date(ms), 'sqlite'));
        expect(texts.toSorted()).toEqual(sorted);
        expect(texts.map((text) => toDate(text).getTime())).toEqual(all);
      }),
    );
  });

  test('parameters are copied while the format is fetched', async () => {
    const bytes = Uint8Array.of(1);
    const [plain, list] = [[1], [1]];
    const params = cluster({ dates: 'iso' }).dates.params([date, bytes], limits);
    const statements = cluster({ dates: 'iso' }).dates.statements(
      [
        { sql: 'a', params: [date] },
        { sql: 'b', params: plain },
        { sql: 'c', many: [list] },
      ],
      limits,
    );
    bytes[0] = plain[0] = list[0] = 2;
    expect(await params).toEqual([date.toISOString(), Uint8Array.of(1)]);
    expect(await statements).toMatchObject([{}, { params: [1] }, { many: [[1]] }]);
  });

  test('parameters without a Date need no request', () => {
    const { dates, asked: requests } = cluster();
    const params: Params = [1, 'a', null];
    expect(dates.params(params, limits)).toBe(params);
    expect(requests).toEqual([]);
  });

  test.each<[string, { dates: DateForm }, string]>([
    ['an old cluster', { dates: 'iso' }, '2026-01-02T03:04:05.678Z'],
    ['a new cluster', { dates: 'sqlite' }, '2026-01-02 03:04:05.678'],
  ])('the format of %s is fetched once, and used', async (_name, status, text) => {
    const { dates, asked: requests } = cluster(status);
    const params = [date, 1];
    const written = dates.params(params, limits);
    params[1] = 2;
    expect(await written).toEqual([text, 1]);
    expect(dates.params({ at: date }, limits)).toEqual({ at: text });
    const statements = [{ sql: 'a' }, { sql: 'b', many: [[date], [5]] }];
    expect(dates.statements(statements, limits)).toMatchObject([{}, { many: [[text], [5]] }]);
    expect(requests).toEqual(['status']);
  });

  test('a node that does not know the format yet is asked again after a read', async () => {
    const { dates, asked: requests } = cluster({ dates: null }, { dates: 'sqlite' });
    expect(await dates.params([date], limits)).toEqual(['2026-01-02 03:04:05.678']);
    expect(requests).toEqual(['status', 'read', 'status']);
  });
});

describe('toDate', () => {
  test.each([
    ['2026-01-02 03:04:05', '2026-01-02T03:04:05.000Z'],
    ['2026-01-02 03:04:05.678', '2026-01-02T03:04:05.678Z'],
    ['2026-01-02T03:04:05.678Z', '2026-01-02T03:04:05.678Z'],
    ['2026-01-02 03:04', '2026-01-02T03:04:00.000Z'],
    ['2026-01-02', '2026-01-02T00:00:00.000Z'],
    ['2026-01-02 03:04:05+01:00', '2026-01-02T02:04:05.000Z'],
  ])('parses %s', (text, iso) => {
    expect(toDate(text).toISOString()).toBe(iso);
  });

  test.each(['', 'now', '5', '2026-13-01 00:00:00'])('%j is rejected', (text) => {
    expect(() => toDate(text)).toThrow('toDate() expects a timestamp');
  });
});
