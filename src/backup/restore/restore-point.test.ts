import { expect, test } from 'vitest';
import { Random } from '../../raft/random.ts';
import type { Chain } from '../format/catalog.ts';
import { boundOf, chooseChain } from './restore-point.ts';

const NOW = Date.UTC(2027, 0, 31, 3);

test('an ISO time parses to the same instant in every time zone', () => {
  const random = new Random(1);
  for (let round = 0; round < 1000; round++) {
    const wall = NOW - random.below(2 ** 30) * 997;
    const hours = random.below(25) - 12;
    const zone = `${hours < 0 ? '-' : '+'}${String(Math.abs(hours)).padStart(2, '0')}:00`;
    const at = new Date(wall + hours * 3_600_000).toISOString().replace('Z', zone);
    expect(boundOf({ at }, NOW).wall).toBe(wall);
  }
  expect(boundOf({ at: '5m ago' }, NOW)).toEqual(boundOf({ at: '2027-01-31 02:55Z' }, NOW));
});

test('consecutive chains, and chains that overlap at a key change, count as one history', () => {
  const chain = (from: number, to: number, key: string) =>
    ({
      name: `c${from}`,
      cluster: 'c',
      bases: [{ index: from, wall: from, keys: [key] }],
      end: { index: to, wall: to },
      writtenAt: to,
    }) as unknown as Chain;
  const chosenWith = (next: Chain) => chooseChain([chain(1, 10, 'a'), next], boundOf({}, NOW)).name;
  expect(chosenWith(chain(10, 20, 'a'))).toBe('c10');
  expect(chosenWith(chain(9, 20, 'b'))).toBe('c9');
  expect(() => chosenWith(chain(9, 20, 'a'))).toThrow('overlap');
});

test.each([
  '',
  '2027-01-31',
  '2027-01-31T02:55',
  '2026-02-30T02:55Z',
  '2027-01-01T25:00Z',
  '10 ago',
  '5m',
  '1MiB ago',
  '48211',
])('%j is not a valid time', (at) =>
  expect(() => boundOf({ at }, NOW)).toThrow('is not a valid time'),
);
