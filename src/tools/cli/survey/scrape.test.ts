import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { metricsText } from '../../../api/routes/metrics.ts';
import { Histogram } from '../../../node/metrics/histogram.ts';
import { sample } from '../../../node/metrics/monitor.ts';
import { parseScrape, quantileMs, rates, total } from './scrape.ts';

test('parseScrape reads back the metrics that a node writes', async () => {
  const label = fc.string({ unit: fc.constantFrom(...'"\\\n{}=, n1') });
  const property = fc.property(label, label, fc.integer(), (a, b, value) => {
    const text = metricsText([sample('quorlite_x', a, value, { a, b })]);
    expect(parseScrape(text)).toMatchObject([{ name: 'x', labels: { a, b }, value }]);
  });
  await fc.assert(property, { seed: 42 });
});

test('rates and quantiles cover the interval between two scrapes, or since a restart', () => {
  const histogram = new Histogram();
  const scrape = (started: number) =>
    parseScrape(
      metricsText([
        ...histogram.samples('quorlite_h', ''),
        sample('quorlite_start_time_seconds', '', started),
      ]),
    );
  expect(quantileMs(scrape(1), 'h', 0.5)).toBeNull();
  histogram.observe(60_000);
  const before = scrape(1);
  expect(quantileMs(before, 'h', 0.5)).toBe(10_000);
  for (const ms of [5, 6, 10, 100]) histogram.observe(ms);
  const grown = rates(before, scrape(1), 2);
  expect(total(grown, 'h_count')).toBe(2);
  expect([0.25, 0.5, 1].map((share) => quantileMs(grown, 'h', share))).toEqual([5, 7.5, 100]);
  expect(total(rates(before, scrape(2), 1), 'h_count')).toBe(5);
});
