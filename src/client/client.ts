/** Puts a `Client` together over a driver. */

import { createCaches } from '../modules/cache/client.ts';
import { createChanges } from '../modules/changes/client.ts';
import { createCounterList, createCounters } from '../modules/counters/client.ts';
import { createLocks } from '../modules/locks/client.ts';
import { createTokens } from '../modules/tokens/client.ts';
import { createTopics } from '../modules/topics/client.ts';
import { createWebhooks } from '../modules/webhooks/client.ts';
import { asQuorliteError } from '../wire/error.ts';
import { latePart } from './at-hand.ts';
import { createBackups } from './backups.ts';
import { checkAddress, checkMember, createCallLimits, freshness } from './call-options.ts';
import type { Client, IntegerMode } from './contract.ts';
import { Dates, datedReads } from './dates.ts';
import type { Driver } from './driver.ts';
import { importer } from './importer.ts';
import type { ClientTransactions } from './interactive/begin.ts';
import { createTracking } from './live/client.ts';
import { createModuleCalls } from './module-calls.ts';
import { createReads, createStreams } from './reads.ts';
import { createRun } from './run.ts';
import { createTransactions } from './transaction.ts';
import { createWrites } from './writes.ts';

/** What calls do unless they say otherwise. */
export interface ClientDefaults {
  readonly integers: IntegerMode;
  readonly timeoutMs: number;
}

/** The client interface over a driver. Throws `BAD_REQUEST` for defaults that cannot be. */
export function createClient(reached: Driver, { integers, timeoutMs }: ClientDefaults): Client {
  const callLimits = createCallLimits(timeoutMs);
  const dates = new Dates(reached);
  const [caching, tracking] = createTracking(reached, dates, integers, callLimits);
  const driver = datedReads(caching, dates);
  const reads = createReads(driver, integers, callLimits);
  const { execute, txn, batch, migrate, setSettings } = createWrites(
    driver,
    dates,
    integers,
    callLimits,
  );
  const calls = createModuleCalls(reached, integers, callLimits);
  const { lock, close, ...locks } = createLocks(calls, reached);
  let interactive: ClientTransactions | undefined;
  const client: Client = {
    execute,
    ...reads,
    run: createRun(reads.queryRaw, execute, integers),
    stream: createStreams(driver, integers, callLimits),
    ...tracking,
    txn,
    async begin(options) {
      if (!interactive) {
        const code = await latePart('begin', () => import('./interactive/begin.ts')).catch(
          (error) => {
            throw asQuorliteError(error, 'not-applied');
          },
        );
        interactive ??= new code.ClientTransactions({ driver, dates, integers, callLimits });
      }
      return interactive.begin(options);
    },
    transaction: createTransactions(driver, txn, integers, callLimits),
    batch,
    migrate,
    counter: createCounters(calls),
    counters: createCounterList(calls),
    cache: createCaches(calls, lock, reached),
    lock,
    ...locks,
    ...createTopics(calls, reached),
    changes: createChanges(calls, reached, integers),
    webhooks: createWebhooks(calls),
    tokens: createTokens(calls),
    backups: createBackups(async (request, options) => driver.backup(request, callLimits(options))),
    settings: {
      get: async (options) => ({ ...(await driver.settings(callLimits(options))) }),
      set: setSettings,
    },
    cluster: {
      status: async (options) => driver.status(callLimits(options)),
      add: async ({ id, url, voter = true }, options) => {
        checkMember(id);
        checkAddress(url);
        return driver.admin({ op: 'addMember', id, url, voter }, callLimits(options));
      },
      remove: async (id, options) => {
        checkMember(id);
        return driver.admin({ op: 'removeMember', id }, callLimits(options));
      },
      promote: async (id, options) => {
        checkMember(id);
        return driver.admin({ op: 'promote', id }, callLimits(options));
      },
      transfer: async (to, options) => {
        if (to !== undefined) checkMember(to);
        return driver.admin({ op: 'transfer', to }, callLimits(options));
      },
    },
    snapshot: async (options) => {
      const { index } = await driver.snapshot(callLimits(options));
      return { index };
    },
    export(options = {}) {
      const { consistency, minIndex, signal, timeoutMs, ...form } = options;
      // The node checks the rest. Nodes of 0.1 know the default alone, and not by its name.
      if (form.format === 'sqlite') delete form.format;
      // Programs for 0.1 may pass options that it ignored. Who writes `table` does not want all of them.
      const isPlain = !(
        form.format ||
        form.tables ||
        form.spreadsheet ||
        form.folder ||
        'table' in form
      );
      return driver.export(freshness(options), callLimits(options), isPlain ? {} : form);
    },
    status: async (options) => driver.status(callLimits(options)),
    import: async (input, options) =>
      (await importer()).runImport({ client, driver }, input, options),
    discardImport: async (options) => (await importer()).discardImport({ client, driver }, options),
    metrics: async (options) => driver.metrics(callLimits(options)),
    ready: async (options) => driver.ready(callLimits(options)),
    close: () =>
      close(async () => {
        if (interactive) await interactive.close();
        return driver.close();
      }),
  };
  return client;
}
