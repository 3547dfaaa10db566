/** The option `migration` on a connection: holds back the calls to a database until it has that migration. */
import { restarting } from '../../util/deadline.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { backoff } from '../../util/retry.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { MAIN } from '../../wire/databases.ts';
import { isVolatile } from '../../wire/modules/cache.ts';
import { DATABASE_OPERATIONS } from '../../wire/modules/databases.ts';
import { TOKEN_OPERATIONS } from '../../wire/modules/tokens.ts';
import { Op } from '../../wire/operation.ts';
import type { MigrationRef } from '../../wire/required-migration.ts';
import { clientClosed } from '../abort.ts';
import { DEFAULT_TIMEOUT_MS } from '../call-options.ts';
import type { CallLimits, Driver, DriverQuery, Freshness } from '../driver.ts';
import type { RemoteLimits } from './limits.ts';
import { notServed } from './retry-policy.ts';
import type { ClientClock } from './runtime.ts';
import { type WaitingCall, WaitingCalls } from './waiting-calls.ts';

/** The backoff between two checks. In a Worker, each is a subrequest. */
export const MIGRATION_POLL_MS: readonly [number, number] = [50, 1_000];
/** A client of more databases checks the oldest again. */
const MAX_CONFIRMED = 4096;

export function migrationMissing(migration: MigrationRef): QuorliteError {
  return new QuorliteError(
    'NOT_READY',
    `the database does not have migration ${JSON.stringify(migration)}, which this client requires`,
    {
      outcome: 'not-applied',
      hint: 'retry when the deployment has finished, and check the log of the node for a failed migration',
    },
  );
}

/** Whether an operation, given by its code or name, waits. Those that set up a database do not. */
export function needsMigration(operation: number | string): boolean {
  if (operation === Op.migrate || operation === Op.settings) return false;
  return ![DATABASE_OPERATIONS, TOKEN_OPERATIONS].some((list) =>
    list.some(({ code, name }) => operation === code || operation === name),
  );
}

export function requiringMigration(
  driver: Driver,
  migration: MigrationRef,
  clock: ClientClock,
  remoteLimits: RemoteLimits,
): Driver {
  /** By database, a log index at which it had the migration. */
  const confirmed = new Map<string, number>();
  const waiting = new Map<string, WaitingCalls>();
  let isClosed = false;

  function nameOf({ target }: CallLimits): string {
    return target?.name ?? driver.database ?? MAIN;
  }

  function isOpen(limits: CallLimits): boolean {
    const name = nameOf(limits);
    return isClosed || (confirmed.has(name) && !waiting.has(name));
  }

  /** After a failover, even a stale read must not reach a node that lags behind the migration. */
  function afterMigration<T extends Freshness>(read: T, limits: CallLimits): T {
    return { ...read, minIndex: Math.max(read.minIndex ?? 0, confirmed.get(nameOf(limits)) ?? 0) };
  }

  function whenMigrated(limits: CallLimits, call: WaitingCall): void {
    if (isOpen(limits)) call.start(limits);
    else (waiting.get(nameOf(limits)) ?? startWaiting(limits)).add(call, limits);
  }

  function migrated(limits: CallLimits): Promise<CallLimits> {
    return new Promise((start, fail) => whenMigrated(limits, { bytes: 0, start, fail }));
  }

  /** Checks for as long as a call waits. */
  function startWaiting(first: CallLimits): WaitingCalls {
    const name = nameOf(first);
    const stop = new AbortController();
    const { signal } = stop;
    const limits = { ...restarting(DEFAULT_TIMEOUT_MS), signal, target: first.target && { name } };
    let problem: QuorliteError | null = null;
    const held = new WaitingCalls({
      clock,
      limits: remoteLimits,
      timeoutError: () => problem ?? notServed(null, 'not-applied'),
      abandoned() {
        waiting.delete(name);
        stop.abort();
      },
    });

    async function poll(): Promise<void> {
      for (let checks = 1; ; checks++) {
        const found = await check(driver, migration, limits);
        if (signal.aborted) return;
        if (typeof found === 'number') return release(found);
        problem = found;
        await driver.pause(backoff(MIGRATION_POLL_MS, checks, driver.random()), signal);
      }
    }

    function release(index: number): void {
      if (confirmed.size >= MAX_CONFIRMED) confirmed.delete(confirmed.keys().next().value!);
      confirmed.set(name, index);
      while (held.size > 0) held.startNext();
      waiting.delete(name);
    }

    waiting.set(name, held);
    poll().catch((error) => held.failAll(asQuorliteError(error, 'not-applied')));
    return held;
  }

  function bounded(query: DriverQuery, limits: CallLimits): DriverQuery {
    // Volatile caches have a log of their own.
    return query.call && isVolatile(query.sql) ? query : afterMigration(query, limits);
  }

  return {
    ...driver,
    write(operation, limits, done, code) {
      if (isOpen(limits)) return driver.write(operation, limits, done, code);
      const fail = (error: QuorliteError): void => done({ ok: false, index: 0, error });
      // The caller may change its parameters during the wait.
      const encoded = new ByteWriter();
      try {
        operation(encoded);
      } catch (error) {
        return fail(asQuorliteError(error, 'not-applied'));
      }
      const bytes = encoded.view();
      const start = (left: CallLimits): void =>
        driver.write((out) => out.raw(bytes), left, done, code);
      if (needsMigration(bytes[0]!)) whenMigrated(limits, { bytes: bytes.length, start, fail });
      else start(limits);
    },
    query(query, limits, done) {
      if (query.call && !needsMigration(query.sql)) return driver.query(query, limits, done);
      whenMigrated(limits, {
        bytes: query.sql.length,
        start: (left) => driver.query(bounded(query, left), left, done),
        fail: (error) => done(error, null),
      });
    },
    async stream(query, limits) {
      const left = await migrated(limits);
      return driver.stream(afterMigration(query, left), left);
    },
    async *export(freshness, limits, form) {
      const left = await migrated(limits);
      yield* driver.export(afterMigration(freshness, left), left, form);
    },
    close() {
      isClosed = true;
      for (const held of waiting.values()) held.failAll(clientClosed('not-applied'));
      return driver.close();
    },
  };
}

/** Returns a log index with the migration, or the reason to check again. */
async function check(
  driver: Driver,
  migration: MigrationRef,
  limits: CallLimits,
): Promise<number | QuorliteError> {
  try {
    return (await driver.findMigration!(migration, limits)) ?? migrationMissing(migration);
  } catch (thrown) {
    const error = asQuorliteError(thrown, 'not-applied');
    if (error.retryable) return error;
    throw error;
  }
}
