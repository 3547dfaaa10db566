/** Assembles the clients of a node in offline mode from the driver of an ordinary client. */
import {
  CALL_OPTIONS,
  checkOptions,
  createCallLimits,
  type FillLimits,
} from '../../../client/call-options.ts';
import { createClient } from '../../../client/client.ts';
import type { Client } from '../../../client/contract.ts';
import type { Driver, DriverQuery } from '../../../client/driver.ts';
import { isOrmQuery } from '../../../client/live/orm-query.ts';
import { createRun } from '../../../client/run.ts';
import type { QueryOptions } from '../../../client/statements.ts';
import { yieldingDriver } from '../../../client/yielding-driver.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { OfflineClient, OfflineNode } from './contract.ts';
import { needsConnection, onlyActions, PARTIAL_PREFIX, READ_PREFIX } from './protocol.ts';
import { SyncClient, type SyncClientOptions } from './sync-client.ts';

const DEFAULTS = { integers: 'auto', timeoutMs: undefined } as const;
const QUERIES = [
  'query',
  'queryOne',
  'queryOptional',
  'queryValue',
  'queryColumn',
  'queryRaw',
  'stream',
] as const;

type Read = (sql: never, params?: never, options?: QueryOptions) => unknown;

/**
 * Resolves when the first status has arrived, or could not be fetched. Closing either client closes both. `soon` calls back
 * in a later event-loop iteration. `acceptsPartial` is the option `shared: 'partial'`, which each tab sets for itself.
 */
export async function openOfflineClients(
  driver: Driver,
  options: SyncClientOptions & {
    soon(callback: () => void): void;
    readonly acceptsPartial?: boolean;
  },
): Promise<OfflineNode> {
  const callLimits = createCallLimits(undefined);
  const syncClient = new SyncClient(driver, callLimits, options);
  const { sync } = syncClient;
  const ordinary = createClient(yieldingDriver(driver, options.soon), DEFAULTS);
  const prefix = options.acceptsPartial ? READ_PREFIX + PARTIAL_PREFIX : READ_PREFIX;
  const localDriver: Driver = {
    ...driver,
    write: (operation, limits, done) => syncClient.write(operation, limits, done),
    query: (query, limits, done) => driver.query(withPendingWrites(query, prefix), limits, done),
    stream: (query, limits) => driver.stream(withPendingWrites(query, prefix), limits),
    close: async () => {},
  };
  const local = createClient(yieldingDriver(localDriver, options.soon), DEFAULTS);

  async function close(): Promise<void> {
    await local.close();
    await syncClient.close();
    await ordinary.close();
  }

  const clientFor = (read: Pick<QueryOptions, 'consistency'> | undefined): Client =>
    (read?.consistency ?? 'stale') === 'stale' ? local : ordinary;

  function routed(name: (typeof QUERIES)[number]): Read {
    return (sql, params, read) => {
      const target = clientFor(read);
      // The query cache would not notice a pending write.
      return (target[name] as Read)(
        sql,
        params,
        target === local && read?.cache ? { ...read, cache: false } : read,
      );
    };
  }

  const reads = Object.fromEntries(QUERIES.map((name) => [name, routed(name)])) as object as Pick<
    Client,
    (typeof QUERIES)[number]
  >;
  const refuse = (what: string, alternative?: string) => async (): Promise<never> => {
    if (sync.status().shared) throw onlyActions();
    throw needsConnection(what, alternative);
  };
  const transaction = refuse('an interactive transaction', 'send its statements with txn');
  const lock = refuse('a lock');
  const client = {
    ...ordinary,
    ...reads,
    execute: local.execute,
    txn: local.txn,
    batch: local.batch,
    act: createAct(local, ordinary, syncClient, callLimits),
    run: createRun(reads.queryRaw, local.execute, DEFAULTS.integers),
    live: ((query: never, second?: never, third?: never) =>
      clientFor((isOrmQuery(query) && second) || third).live(
        query,
        second,
        third,
      )) as Client['live'],
    async ready(call) {
      checkOptions('ready', call, CALL_OPTIONS);
      await local.queryRaw('SELECT 1', undefined, call);
    },
    database: () => {
      throw new QuorliteError('NOT_SUPPORTED', 'a device in offline mode has one database', {
        hint: 'start a node for each database, with its own storage and URLs that end in /databases/NAME',
      });
    },
    begin: transaction,
    transaction,
    migrate: refuse('a migration'),
    import: refuse('an import'),
    lock,
    semaphore: lock,
    lead: lock,
    sync,
    close,
  } satisfies Client & { readonly sync: unknown };
  await syncClient.started;
  return { client: client as Client as OfflineClient, online: { ...ordinary, close }, sync };
}

function withPendingWrites(query: DriverQuery, prefix: string): DriverQuery {
  return { ...query, sql: prefix + query.sql, consistency: 'stale', minIndex: undefined };
}

/** A shared device cannot run an action of a group that it has omitted, so `client.act` calls it in the cluster. */
function createAct(
  local: Client,
  online: Client,
  syncClient: SyncClient,
  callLimits: FillLimits,
): Client['act'] {
  const { sync } = syncClient;
  /** Keeps the order of the calls that wait. */
  let previous: Promise<unknown> = Promise.resolve();

  function isListed(group: unknown): boolean {
    return sync.status().shared?.omittedGroups.includes(String(group)) === true;
  }

  /** The status lists only so many groups. */
  function mayBeUnlisted(): boolean {
    const { shared } = sync.status();
    return shared !== undefined && shared.omitted > shared.omittedGroups.length;
  }

  const inCluster: Client['act'] = async (name, args, options) => {
    const settled = syncClient.awaitSettled(callLimits(options));
    const turn = Promise.allSettled([previous, settled]).then(() => {});
    previous = turn;
    await turn;
    if (!(await settled)) {
      const { online: isOnline, lastError } = sync.status();
      const reason = isOnline ? 'earlier calls are still pending' : 'it is offline';
      throw new QuorliteError(
        'NOT_READY',
        `the action was not applied: its group is not on this device, which has reached its limits, and ${reason}`,
        { hint: 'try again when the device has synced', cause: lastError ?? undefined },
      );
    }
    const result = await online.act(name, args, options);
    return { ...result, confirmed: Promise.resolve(result) };
  };

  return (name, args, options) => {
    const group = args?.['group'];
    if (group === undefined) return local.act(name, args, options);
    if (isListed(group)) return inCluster(name, args, options);
    return local.act(name, args, options).catch((error: QuorliteError) => {
      if (error.code !== 'FORBIDDEN' || !(isListed(group) || mayBeUnlisted())) throw error;
      return inCluster(name, args, options);
    });
  };
}
