import { expect, test } from 'vitest';
import { findGrowth } from './growth.ts';

type Shape = (at: number) => number;

function verdictOf(shape: Shape, length = 101, floor = 0): string | null {
  const samples = Array.from({ length }, (_, at) => shape(at));
  return findGrowth(samples, { rise: 20, ceiling: 500, floor });
}

test.each<[string, Shape]>([
  ['a constant', () => 100],
  ['a warm-up', (at) => Math.min(at, 40) * 10],
  ['a sawtooth that peaks above the ceiling', (at) => (at % 20) * 50],
  ['a single step', (at) => (at < 60 ? 100 : 300)],
  ['a peak at the end', (at) => (at < 90 ? 100 : 900)],
  ['a drift within the tolerance', (at) => at * 0.3],
])('%s is bounded', (_, shape) => {
  expect(verdictOf(shape)).toBeNull();
});

test.each<[string, Shape]>([
  ['a steady leak', (at) => at * 0.5],
  ['a leak under a sawtooth', (at) => at + (at % 10) * 50],
  ['a leak at each fault', (at) => Math.floor(at / 20) * 15],
  ['a leak after a peak at the start', (at) => (at < 20 ? 900 : at)],
])('%s is growth', (_, shape) => {
  expect(verdictOf(shape)).toMatch(/keeps growing/);
});

test('a level above the ceiling fails without a trend', () => {
  expect(verdictOf(() => 501)).toMatch(/above 500/);
});

test('a rebuild below the floor is not growth', () => {
  const dips = { 30: 5, 60: 50 } as Record<number, number>;
  expect(verdictOf((at) => dips[at] ?? 100, 101, 90)).toBeNull();
});

test('a rebuild below the floor does not hide a leak', () => {
  expect(verdictOf((at) => (at === 90 ? 5 : 100 + at), 101, 90)).toMatch(/keeps growing/);
});

test('a resource that was not measured fails', () => {
  expect(verdictOf(() => 0, 0)).toMatch(/too few samples/);
});
