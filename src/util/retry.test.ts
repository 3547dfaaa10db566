import { expect, test } from 'vitest';
import { QuorliteError } from './error.ts';
import { backoff, retry } from './retry.ts';

test('the backoff doubles up to its limit, and jitter takes off up to half', () => {
  expect([1, 2, 3, 4, 1e9].map((failures) => backoff([10, 50], failures))).toEqual([
    10, 20, 40, 50, 50,
  ]);
  expect([0, 0.5].map((random) => backoff([10, 50], 2, random))).toEqual([10, 15]);
  expect(backoff([0, 50], 1e9)).toBe(0);
});

test('an unknown outcome leaves all later attempts in doubt', async () => {
  const doubts: boolean[] = [];
  async function attempt(number: number): Promise<number> {
    if (number === 5) return number;
    throw new QuorliteError('TIMEOUT', 'late', {
      outcome: number === 2 ? 'unknown' : 'not-applied',
    });
  }
  const result = await retry(attempt, ({ wasInDoubt }) => void doubts.push(wasInDoubt));
  expect(result).toBe(5);
  expect(doubts).toEqual([false, false, true, true]);
});

test('an aborted pause ends the retries', async () => {
  const retried = retry(
    (number) => (number === 1 ? Promise.reject(new Error('busy')) : Promise.resolve()),
    () => Promise.reject(new Error('aborted')),
  );
  await expect(retried).rejects.toThrow('aborted');
});
