/** `db.live(…)`, `db.queryCache` and reads with `cache`: what every client has of them before their code is loaded. */

import { ByteWriter } from '../../wire/bytes.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { type Params, writeParams } from '../../wire/value.ts';
import { clientClosed } from '../abort.ts';
import { latePart } from '../at-hand.ts';
import { checkOptions, driverQuery, type FillLimits } from '../call-options.ts';
import type { Client, IntegerMode, LiveOptions, Sql } from '../contract.ts';
import type { Dates } from '../dates.ts';
import type { Driver } from '../driver.ts';
import { told } from '../module-calls.ts';
import { toArrays, toObjects } from '../rows.ts';
import type { LiveQuery } from './contract.ts';
import type { CachedReads } from './query-cache.ts';
import type { Tools } from './tools.ts';

/** A driver whose reads use the query cache where they are to, and the calls. */
export function createTracking(
  driver: Driver,
  dates: Dates,
  integers: IntegerMode,
  callLimits: FillLimits,
): [Driver, Pick<Client, 'live' | 'queryCache'>] {
  const tools: Tools = { driver, toArrays, toObjects, QuorliteError, told };
  const all = new Set<AbortController>();
  let cache: CachedReads | undefined;
  const late = () =>
    latePart('live', () => import('./late.ts')).catch((error) => {
      throw asQuorliteError(error, 'not-applied');
    });
  const loadCache = () => late().then((code) => (cache ??= new code.CachedReads(tools)));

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
        'signal',
      ]);
      const query = driverQuery(text, given, options);
      const limits = callLimits(options);
      const params = dates.params(query.params, limits);
      const encoded = encode(params instanceof Promise ? await params : params);
      const asked = {
        ...options,
        query,
        encoded,
        limits,
        stop,
        all,
        integers: options?.integers ?? integers,
      };
      return (await late()).follow<T>(tools, asked);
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

  return [
    {
      ...driver,
      write: (operation, limits, done, code) =>
        driver.write(operation, limits, cache?.afterWrite(done) ?? done, code),
      query(query, limits, done) {
        // Reads of a transaction ask for their tables.
        if (query.tables || !(query.cache ?? cache?.options.byDefault))
          driver.query(query, limits, done);
        else {
          (async () => {
            const encoded = encode(query.params);
            (cache ?? (await loadCache())).query(query, encoded, limits, done);
          })().catch((error) => done(error, null));
        }
      },
      close() {
        for (const stop of all) stop.abort(clientClosed('not-applied'));
        cache = undefined;
        return driver.close();
      },
    },
    {
      live,
      queryCache: {
        configure: async (options) => (await loadCache()).configure(options),
        stats: async () => (await loadCache()).stats(),
        clear: async () => cache?.clear(),
      },
    },
  ];
}

/** At the call: what the caller changes later does not matter. */
function encode(params: Params | undefined): Uint8Array {
  const out = new ByteWriter(32);
  writeParams(out, params);
  return out.view();
}
