/**
 * Wraps `NodeService` with a caller's access checks. `EveryCall` makes the compiler demand an
 * access rule for each new method.
 */

import type { BackupPart, BackupRequest } from '../../../node/backup-contract.ts';
import type { Callback, NodeService } from '../../../node/contract.ts';
import type { FeedSource } from '../../../node/observers/feed-contract.ts';
import { isCrash } from '../../../state-machine/database/errors.ts';
import { selectAllOf } from '../../../state-machine/database/sql-text.ts';
import type { DatabaseExport } from '../../../state-machine/reads/export.ts';
import { enforceReadScope } from '../../../state-machine/scope/enforce.ts';
import { QuorliteError } from '../../../util/error.ts';
import { coversDatabase, type Right } from '../../../wire/access/grant.ts';
import {
  type DatabaseId,
  invalidDatabaseName,
  isDatabaseName,
  MAIN,
  MAIN_ID,
  noSuchDatabase,
} from '../../../wire/databases.ts';
import type { Caller, Holder, Lifetime } from '../contract.ts';
import { issuedBefore } from '../credentials/issue-time.ts';
import { payerOf } from '../pools.ts';
import type { AuditAction, AuditLevel } from './audit.ts';
import { Guard, type GuardContext } from './guard.ts';
import { guardedPull } from './pulls.ts';
import { guardedQuery, guardedStream } from './reads.ts';
import { forbiddenWhenRestricted } from './rights.ts';
import { syncService } from './sync-service.ts';
import type { TokenShare } from './token-share.ts';
import { guardedWrite } from './writes.ts';

type EveryCall = { [K in keyof Required<NodeService>]: NodeService[K] };

export function guardedCaller(
  context: GuardContext,
  holder: Holder,
  lifetime: Lifetime,
  share: TokenShare | null,
): Caller {
  const guard = new Guard(context, holder, lifetime, share);
  const service = guardedService(guard) as NodeService;
  return {
    name: holder.name,
    id: holder.id,
    holder,
    poolOwner: guard.poolOwner,
    isSyncOnly: guard.isSyncOnly,
    service: guard.isSyncOnly ? syncService(guard, service) : service,
    pull: guardedPull(guard),
    needs: (right, op = right, database) =>
      guard.runChecked(right, null, { op }, () => {}, database),
    learnRevocations: () =>
      new Promise((resolve, reject) =>
        lifetime.whenCurrent((error) => (error ? reject(error) : resolve()), true),
      ),
    audit: (op) => guard.audit('admin', { op }, null),
    connect: (database, right = 'read') =>
      guard.runChecked(right, null, { op: 'connect' }, () => connect(guard, database)),
    onEnd: lifetime.onEnd,
  };
}

function connect(guard: Guard, database: string | undefined): () => void {
  const payer = payerOf(guard, database);
  const { connections } = guard.context.pools;
  if (guard.share) connections.checkFits(payer, 1);
  const releaseQuota = guard.share?.quotas.hold('connections');
  const release = guard.hold(connections, payer.database);
  return () => {
    releaseQuota?.();
    release();
  };
}

function guardedService(guard: Guard): EveryCall {
  const { service } = guard.context;
  const { databases } = guard;
  /** For calls that expose all data, regardless of scope. With null, `run` itself hides other databases. */
  function unrestricted<T>(right: Right, op: string, database: DatabaseId | null, run: () => T): T {
    function checked(): T {
      if (database !== null) databases.check(database);
      if (guard.isNarrowed || guard.isBounded) throw forbiddenWhenRestricted(`the ${op}`);
      guard.share?.count('reads');
      return run();
    }
    return guard.runChecked(right, 'all', { op }, checked, database ?? undefined);
  }
  return {
    databaseId: service.databaseId,
    databaseName: service.databaseName,
    findDatabase: service.findDatabase && guardedFind(guard),
    write: guardedWrite(guard),
    query: guardedQuery(guard),
    stream: guardedStream(guard),
    openExport(tables, database) {
      const open = (): DatabaseExport => guardedExport(guard, tables, database);
      return guard.runChecked(
        'read',
        'admin',
        { op: 'export', on: tables?.join() },
        open,
        database,
      );
    },
    feed:
      service.feed &&
      ((database) => {
        function open(): FeedSource {
          databases.check(database);
          return service.feed!(database);
        }
        return guard.runChecked('observe', 'admin', { op: 'observe' }, open, database);
      }),
    // The log has values that were deleted or overwritten.
    log:
      service.log &&
      ((request) =>
        unrestricted('observe', 'log', null, () => databases.visibleLog(service.log!(request)))),
    databaseHash: (database) =>
      unrestricted('read', 'hash of the database', database ?? MAIN_ID, () =>
        service.databaseHash(database),
      ),
    onApplied: (listener, tables, database) =>
      unrestricted('read', 'news of tables', database ?? MAIN_ID, () =>
        service.onApplied(listener, tables, database),
      ),
    tablesRead(sql, database, known) {
      databases.check(database);
      return service.tablesRead(sql, database, known);
    },
    settings(database) {
      // Those of `main` are the cluster's, which every client needs.
      if (database) databases.check(database);
      return service.settings(database);
    },
    metrics() {
      // They have no names, but show the size of `main` and the activity of all databases.
      if (databases.opens(MAIN_ID)) return service.metrics();
      throw new QuorliteError('FORBIDDEN', `metrics require a token that opens "${MAIN}"`);
    },
    whenFresh(request, done) {
      const right = guard.isSyncOnly ? 'sync' : 'read';
      let isWanted = true;
      const leave = service.whenFresh(request, (error) => {
        if (error) done(error);
        else guard.whenAllowed(right, (refusal) => isWanted && done(refusal));
      });
      return () => {
        isWanted = false;
        leave();
      };
    },

    admin(request, timeoutMs, done) {
      const { op, ...what } = request;
      asAdmin(guard, { op, on: JSON.stringify(what) }, done, (then) =>
        service.admin(request, timeoutMs, then),
      );
    },
    statements(request, timeoutMs, done) {
      const { cancel } = request;
      const run = (then: typeof done): void => service.statements(request, timeoutMs, then);
      // The console polls the list, so it is audited like a read.
      if (cancel === undefined) asAdmin(guard, { op: 'statements.list' }, done, run, 'all');
      else asAdmin(guard, { op: 'statements.cancel', on: cancel }, done, run);
    },
    checkpoint: (done, timeoutMs) =>
      asAdmin(guard, { op: 'snapshot' }, done, (then) => service.checkpoint(then, timeoutMs)),
    compact:
      service.compact &&
      ((request, done) =>
        asAdmin(
          guard,
          { op: 'compact', on: request.start ? 'start' : 'status' },
          done,
          (then) => service.compact!(request, then),
          'admin',
          request.database,
        )),
    backups: service.backups && guardedBackups(guard, service.backups),

    // Node information, available to every caller with the `read` right.
    id: service.id,
    url: service.url,
    get replica() {
      return service.replica;
    },
    now: service.now?.bind(service),
    ready: (timeoutMs, done, restarts) => service.ready(timeoutMs, done, restarts),
    hasLongWrite: service.hasLongWrite?.bind(service),
    status: () => service.status(),
    summary: service.summary?.bind(service),
    leaderStatus: service.leaderStatus?.bind(service),
    live: () => service.live(),
    readiness: () => service.readiness(),
    whenFailed: service.whenFailed?.bind(service),

    // Internal: never available through an endpoint.
    inside: undefined,
    peek: undefined,
    schema: undefined,
    handOver: undefined,
    shutdown: (done) =>
      done(new QuorliteError('FORBIDDEN', 'a node cannot be shut down with a token')),
  };
}

/** A name outside the grant is never looked up, so neither the error nor its timing shows whether it exists. */
function guardedFind(guard: Guard): NodeService['findDatabase'] {
  const { service } = guard.context;
  return (name, wait, done) => {
    function refuse(error: QuorliteError = noSuchDatabase(name)): void {
      const reason = new QuorliteError('FORBIDDEN', 'this token cannot open the database');
      guard.audit(null, { op: 'open' }, reason, name);
      done(error, null);
    }
    if (!isDatabaseName(name)) done(invalidDatabaseName(), null);
    else if (name !== MAIN && !coversDatabase(guard.grant, name)) refuse();
    else {
      return service.findDatabase!(name, { ...wait, owner: guard.poolOwner }, (error, id) => {
        if (!id || guard.databases.opens(id)) done(error, id);
        else if (guard.databases.isTooNew(id)) refuse(issuedBefore('FORBIDDEN'));
        else refuse();
      });
    }
    return () => {};
  };
}

function asAdmin<T>(
  guard: Guard,
  action: AuditAction & { readonly op: string },
  done: Callback<T>,
  run: (done: Callback<T>) => void,
  level: AuditLevel = 'admin',
  database?: DatabaseId | string,
): void {
  const finish: Callback<T> = (error, value) => {
    guard.audit(level, action, error, database);
    done(error, value);
  };
  // These calls bypass the log's check of the token. Those on statements must work while a write blocks the cluster.
  const isExact = !action.op.startsWith('statements.');
  guard.whenAllowed('admin', (error) => (error ? finish(error, null) : run(finish)), isExact);
}

/** The database that a request restores, searches or creates. The request has not been validated yet. */
function targetOf(request: BackupRequest): DatabaseId | string | undefined {
  const { to, database, databaseId } = request as { readonly [field: string]: unknown };
  const target = to ?? database ?? databaseId;
  return typeof target === 'number' || isDatabaseName(target) ? target : undefined;
}

function guardedBackups(guard: Guard, backups: BackupPart): BackupPart {
  return {
    get isReplaying() {
      return backups.isReplaying;
    },
    status: () => backups.status(),
    numbers: () => backups.numbers(),
    last: (done) => done(),
    detectsStalls: backups.detectsStalls,
    ask: (request, timeoutMs) =>
      new Promise((resolve, reject) =>
        asAdmin(
          guard,
          { op: 'backup', on: String(request.op) },
          (error, value) => (error ? reject(error) : resolve(value)),
          (done) =>
            backups.ask(request, timeoutMs).then(
              (value) => done(null, value),
              (error) => done(error, null),
            ),
          'admin',
          targetOf(request),
        ),
      ),
  };
}

/**
 * Opens an export of `tables`, or of all. A table-scoped token must name tables that it may read,
 * and a token with result limits cannot export. Throws `FORBIDDEN` or `RATE_LIMITED`.
 */
function guardedExport(
  guard: Guard,
  tables: readonly string[] | undefined,
  database: DatabaseId | undefined,
): DatabaseExport {
  const { readScope: scope } = guard;
  guard.databases.check(database);
  if (guard.isBounded) {
    throw new QuorliteError('FORBIDDEN', 'a token with a rows or bytes limit cannot export');
  }
  if (scope && !tables)
    throw forbiddenWhenRestricted('an export of all tables', 'specify the tables');
  guard.share?.count('reads');
  const pages = guard.context.service.openExport(tables, database);
  try {
    if (scope) checkTables(pages, tables!, scope);
    const close = (): void => {
      release();
      pages.close();
    };
    const release = guard.holdStream(database, close);
    return {
      ...pages,
      check: () => guard.needs('read'),
      read(maxBytes) {
        guard.needs('read');
        if (scope) throw forbiddenWhenRestricted('an export of all tables');
        return pages.read(maxBytes);
      },
      close,
    };
  } catch (error) {
    pages.close();
    throw error;
  }
}

/**
 * Runs in the tick that pinned the pages, so that views and virtual tables resolve as they will in
 * the export.
 */
function checkTables(pages: DatabaseExport, tables: readonly string[], scope: string): void {
  let taken: ReturnType<DatabaseExport['readers']['take']> | undefined;
  try {
    taken = pages.readers.take();
    const { reader } = taken;
    for (const table of tables)
      enforceReadScope(reader, reader.prepare(selectAllOf(table))!, scope);
  } catch (error) {
    taken?.give(isCrash(error));
    throw pages.explain(error);
  }
  taken.give(false);
}
