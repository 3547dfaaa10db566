/** A client that records its live queries, and can delay their results. */
import type { Client, LiveOptions } from '../../../src/client/contract.ts';
import type { LiveQuery } from '../../../src/client/live/contract.ts';

export function spyOn(real: Client) {
  let paused = Promise.resolve();

  function live(query: string, params: undefined, options: LiveOptions): LiveQuery<unknown> {
    const results = real.live(query, params, options);
    spy.calls.push(options);
    spy.running.add(results);
    return {
      next: () => paused.then(() => results.next()),
      return() {
        spy.running.delete(results);
        return results.return();
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  const spy = {
    client: { ...real, live, close: async (): Promise<void> => void spy.closes++ } as Client,
    /** The options of every live query so far. */
    calls: [] as LiveOptions[],
    /** The live queries that have not been stopped. */
    running: new Set<unknown>(),
    closes: 0,
    /** Returns a function that resumes. */
    pause(): () => void {
      let resume = (): void => {};
      paused = new Promise((resolve) => (resume = resolve));
      return resume;
    },
  };
  return spy;
}
