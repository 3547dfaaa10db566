/**
 * Assembles the `Client` API on top of an embedded or remote `Driver`. SQL calls are in `writes.ts`
 * and `reads.ts`.
 */

import { withInvalidated } from '../features/devices/sharing/client/invalidated.ts';
import type { BackupRequest } from '../node/backup-contract.ts';
import type { ClusterStatus, MemberRequest } from '../node/contract.ts';
import { repeatWhileCatchingUp } from '../util/catching-up.ts';
import { resolveDeadline } from '../util/deadline.ts';
import { asQuorliteError, badRequest } from '../util/error.ts';
import { databaseNameIn } from '../wire/databases.ts';
import { download } from './backup-download.ts';
import {
  CALL_OPTIONS,
  callOptionsIn,
  checkAddress,
  checkMember,
  checkOptions,
  createCallLimits,
  type FillLimits,
  FRESHNESS_OPTIONS,
  freshness,
  memberFlags,
} from './call-options.ts';
import type { Backups, CallOptions, Client, IntegerMode, MemberOptions } from './contract.ts';
import { databaseDriver } from './database-driver.ts';
import { Dates } from './dates.ts';
import { type CallLimits, DRIVER, type Driver } from './driver.ts';
import { importer } from './importer.ts';
import { ClientTransactions } from './interactive/begin.ts';
import { createLiveQueries } from './live/client.ts';
import { CachedReads } from './live/query-cache.ts';
import { createModuleCalls } from './module-calls.ts';
import { createCaches } from './modules/cache/client.ts';
import { createChanges } from './modules/changes/client.ts';
import { createCounterList, createCounters } from './modules/counters.ts';
import { createDatabases } from './modules/databases.ts';
import { createLocks, type LockHolder } from './modules/locks/client.ts';
import { createTokens } from './modules/tokens.ts';
import { createTopics } from './modules/topics/client.ts';
import { createWebhooks } from './modules/webhooks.ts';
import { NestedSet } from './nested-set.ts';
import { createReads, createStreams, routeQueries } from './reads.ts';
import { createRun } from './run.ts';
import { createSequences } from './sequences.ts';
import { createWrites } from './writes.ts';

/** Default timeout of creating, verifying and restoring a backup. */
const BACKUP_TIMEOUT_MS = 3_600_000;

const EXPORT_OPTIONS = ['format', 'tables', 'spreadsheet', 'folder', ...FRESHNESS_OPTIONS];

export interface ClientDefaults {
  readonly integers: IntegerMode;
  readonly timeoutMs: number | undefined;
}

/** What a client shares with its database handles. None of it refers to an idle handle. */
interface Shared {
  readonly transport: Driver;
  readonly integers: IntegerMode;
  readonly callLimits: FillLimits;
  readonly dates: Dates;
  readonly cache: CachedReads;
  readonly published: { index: number };
}

/** The open work of a client, including that of its handles. */
interface Root {
  readonly liveQueries: Set<AbortController>;
  readonly holder: LockHolder;
  transactions(): ClientTransactions;
}

/** Throws `BAD_REQUEST` for invalid defaults. */
export function createClient(transport: Driver, { integers, timeoutMs }: ClientDefaults): Client {
  return assemble(transport, {
    transport,
    integers,
    callLimits: createCallLimits(timeoutMs),
    dates: new Dates(transport),
    cache: new CachedReads(transport),
    published: { index: 0 },
  });
}

/** With `root`, the result is a database handle. */
function assemble(transport: Driver, shared: Shared, root?: Root): Client {
  const { integers, callLimits, dates, cache } = shared;
  const liveQueries = new NestedSet(root?.liveQueries, transport.onRequestEnd);
  const { live, stopAll } = createLiveQueries(transport, dates, integers, callLimits, liveQueries);
  /** The transport, plus Date parameters and the query cache. */
  const driver: Driver = {
    ...transport,
    // The cache encodes parameters itself.
    convertsParams: () => !cache.options.byDefault && transport.convertsParams?.() === true,
    query: routeQueries(transport, dates, cache),
    write: (operation, limits, done, code) =>
      transport.write(operation, limits, cache.afterWrite(done), code),
    async stream(query, limits) {
      const params = await dates.params(query.params, limits);
      return transport.stream({ ...query, params }, limits);
    },
  };
  const reads = createReads(driver, integers, callLimits);
  const { execute, txn, batch, migrate, act, setSettings } = createWrites(
    transport,
    dates,
    cache,
    integers,
    callLimits,
  );
  const calls = createModuleCalls(transport, integers, callLimits);
  // A change of the catalog or of the sharing definition counts as a write for the query cache.
  const uncached: Driver = { ...transport, write: driver.write };
  const catalogCalls = createModuleCalls(uncached, integers, callLimits);
  const { lock, close, holder, ...locks } = createLocks(calls, transport, root?.holder);
  const limitsOf = checkedLimits(callLimits);
  async function changeMember(
    request: MemberRequest,
    options?: MemberOptions,
  ): Promise<ClusterStatus> {
    checkMember(request.id);
    const limits = limitsOf('a membership change', options, ['force', 'dryRun']);
    const change = () => driver.admin({ ...request, ...memberFlags(options) }, limits);
    return limits.waitForLongWrites ? repeatWhileCatchingUp(change) : change();
  }
  let interactive: ClientTransactions | undefined;
  const transactions = (): ClientTransactions =>
    (interactive ??= new ClientTransactions(
      { driver, dates, integers, callLimits },
      root?.transactions(),
    ));
  const client: Client & { readonly [DRIVER]: Driver } = {
    [DRIVER]: driver,
    execute,
    ...reads,
    run: createRun(reads.queryRaw, execute, integers),
    stream: createStreams(driver, integers, callLimits),
    live,
    queryCache: {
      configure: async (options) => cache.configure(options),
      stats: async () => cache.stats(),
      clear: async () => cache.clear(),
    },
    txn,
    begin: async (options) => transactions().begin(options),
    transaction: async (body, options) => transactions().run(body, options),
    batch,
    migrate: (migrations, options) =>
      withInvalidated(migrate(migrations, options), client, callOptionsIn(options)),
    act,
    async share(definition, options) {
      const limits = limitsOf('share', options);
      const { share } = await loadShare();
      return share(uncached, definition, limits);
    },
    counter: createCounters(calls),
    counters: createCounterList(calls),
    cache: createCaches(calls, lock, transport),
    lock,
    ...locks,
    ...createTopics(calls, transport, shared.published),
    changes: createChanges(calls, transport, integers),
    database: (name) =>
      assemble(
        databaseDriver(shared.transport, databaseNameIn(name)),
        shared,
        root ?? { liveQueries, holder, transactions },
      ),
    databases: createDatabases(catalogCalls, (request) =>
      slowBackupRequest(driver, callLimits, 'fork', request),
    ),
    sequences: createSequences(execute, reads.queryRaw),
    webhooks: createWebhooks(calls),
    tokens: createTokens(calls.write),
    backups: createBackups(driver, callLimits),
    settings: {
      get: async (options) => ({ ...(await driver.settings(limitsOf('settings.get', options))) }),
      set: setSettings,
    },
    cluster: {
      status: async (options) => driver.status(limitsOf('status', options)),
      add: async (member, options) => {
        checkOptions('a member', member, ['id', 'url', 'voter']);
        const { id, url, voter = true } = member;
        checkAddress(url);
        return changeMember({ op: 'addMember', id, url, voter }, options);
      },
      remove: (id, options) => changeMember({ op: 'removeMember', id }, options),
      promote: (id, options) => changeMember({ op: 'promote', id }, options),
      demote: (id, options) => changeMember({ op: 'demote', id }, options),
      transfer: async (to, options) => {
        if (to !== undefined) checkMember(to);
        return driver.admin({ op: 'transfer', to }, limitsOf('transfer', options));
      },
      switchEngine: async (engine, options) => {
        if (typeof engine !== 'string') throw badRequest('an engine name must be a string');
        const { dryRun } = memberFlags(options);
        return driver.admin(
          { op: 'switchEngine', engine, dryRun },
          limitsOf('switchEngine', options, ['dryRun']),
        );
      },
    },
    statements: {
      list: async (options) => driver.statements({}, limitsOf('statements.list', options)),
      async cancel(id, options) {
        if (typeof id !== 'string') throw badRequest('a statement ID must be a string');
        const limits = limitsOf('statements.cancel', options);
        return (await driver.statements({ cancel: id }, limits)).statements[0]!;
      },
    },
    snapshot: async (options) => {
      const { index } = await driver.snapshot(limitsOf('snapshot', options));
      return { index };
    },
    export(options = {}) {
      checkOptions('export', options, EXPORT_OPTIONS);
      const { consistency, minIndex, signal, timeoutMs, waitForLongWrites, ...form } = options;
      // The node validates their values.
      return driver.export(freshness(options), callLimits(options), form);
    },
    status: async (options) => driver.status(limitsOf('status', options)),
    import: async (input, options) =>
      (await importer()).runImport({ client, driver }, input, options),
    async discardImport(options) {
      checkOptions('discardImport', options, CALL_OPTIONS);
      return (await importer()).discardImport({ client, driver }, options);
    },
    metrics: async (options) => driver.metrics(limitsOf('metrics', options)),
    ready: async (options) => driver.ready(limitsOf('ready', options)),
    close: () =>
      close(async () => {
        if (interactive) await interactive.close();
        stopAll();
        if (!root) cache.close();
        return driver.close();
      }),
  };
  return client;
}

/** Like `callLimits`, but refuses options other than `CallOptions` and `own`. */
function checkedLimits(
  callLimits: FillLimits,
): (what: string, options: CallOptions | undefined, own?: readonly string[]) => CallLimits {
  return (what, options, own = []) => {
    checkOptions(what, options, [...own, ...CALL_OPTIONS]);
    return callLimits(options);
  };
}

function slowLimits(options: CallOptions = {}): CallOptions {
  return { signal: options.signal, ...resolveDeadline(options, BACKUP_TIMEOUT_MS) };
}

/** Sends a request that reads whole backups. Its times travel as strings, and the node refuses unknown fields. */
async function slowBackupRequest<T>(
  driver: Driver,
  callLimits: FillLimits,
  op: BackupRequest['op'],
  { signal, timeoutMs, waitForLongWrites, ...rest }: CallOptions,
): Promise<T> {
  const fields = Object.entries<unknown>(rest).map(([name, value]) => [
    name,
    value instanceof Date ? value.toJSON() : value,
  ]);
  return driver.backup(
    { ...Object.fromEntries(fields), op },
    callLimits(slowLimits({ signal, timeoutMs, waitForLongWrites })),
  );
}

function createBackups(driver: Driver, callLimits: FillLimits): Backups {
  async function send<T>(request: BackupRequest, options?: CallOptions): Promise<T> {
    checkOptions('this call on backups', options, CALL_OPTIONS);
    return driver.backup(request, callLimits(options));
  }
  const slow = <T>(op: BackupRequest['op'], options: CallOptions): Promise<T> =>
    slowBackupRequest(driver, callLimits, op, options);
  return {
    verify: (options = {}) => slow('verify', options),
    restore: (options) => slow('restore', options),
    restoreTables: (options) => slow('restoreTables', options),
    searchLog: (options = {}) => slow('searchLog', options),
    delete: (options) => slow('delete', options),
    create: (options) => send({ op: 'create' }, { ...options, ...slowLimits(options) }),
    flush: (options) => send({ op: 'flush' }, options),
    list: (options) => send({ op: 'list' }, options),
    async *download(name, options) {
      yield* download(
        (request) => send(request, options),
        name,
        callLimits(options).timeoutMs,
        () => driver.monotonicMs(),
      );
    },
  };
}

/** Few programs call `share`, and its code is a tenth of a client. */
function loadShare() {
  return import('../features/devices/sharing/client/share.ts').catch((error: unknown) => {
    throw asQuorliteError(error, 'not-applied');
  });
}
