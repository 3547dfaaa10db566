/** `db.live()`: validates the call, and ties each live query to the lifetime of its client. */
import type { Params } from '../../wire/value.ts';
import { clientClosed } from '../abort.ts';
import { checkOptions, driverQuery, type FillLimits } from '../call-options.ts';
import type { Client, IntegerMode, LiveOptions, Sql } from '../contract.ts';
import type { Dates } from '../dates.ts';
import type { Driver } from '../driver.ts';
import type { LiveQuery } from './contract.ts';
import { follow } from './follow.ts';
import { encodeParams } from './query-cache.ts';

export function createLiveQueries(
  driver: Driver,
  dates: Dates,
  integers: IntegerMode,
  callLimits: FillLimits,
): Pick<Client, 'live'> & { stopAll(): void } {
  const all = new Set<AbortController>();

  function live<T>(text: string | Sql, given?: Params, options?: LiveOptions): LiveQuery<T> {
    const stop = new AbortController();
    const results = (async () => {
      checkOptions('live', options, [
        'key',
        'format',
        'onStale',
        'consistency',
        'minIndex',
        'integers',
        'decode',
        'timeoutMs',
        'waitForLongWrites',
        'signal',
      ]);
      const query = driverQuery(text, given, options);
      const limits = callLimits(options);
      const params = dates.params(query.params, limits);
      const encoded = encodeParams(params instanceof Promise ? await params : params);
      const asked = {
        ...options,
        query,
        encoded,
        limits,
        stop,
        all,
        integers: options?.integers ?? integers,
      };
      return follow<T>(driver, asked);
    })();
    const ended = results.catch(() => {});
    return {
      next: async () => (await results).next(),
      async return() {
        stop.abort();
        await (await ended)?.return(undefined);
        return { done: true, value: undefined };
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  function stopAll(): void {
    for (const stop of all) stop.abort(clientClosed('not-applied'));
  }

  return { live, stopAll };
}
