/** Helpers for tests of live queries. */
import { onTestFinished } from 'vitest';
import type { LiveQuery, LiveRows } from '../../src/client/live/contract.ts';

/** The next result. */
export async function nextRows<T>(live: LiveQuery<T>): Promise<LiveRows<T>> {
  const { done, value } = await live.next();
  if (done) throw new Error('the live query has ended');
  return value;
}

/** All results so far, in a list that grows until the test is over. */
export function resultsOf<T>(live: LiveQuery<T>): LiveRows<T>[] {
  const results: LiveRows<T>[] = [];
  onTestFinished(() => void live.return());
  void (async () => {
    for await (const rows of live) results.push(rows);
  })();
  return results;
}
