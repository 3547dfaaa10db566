/**
 * Access checks for writes: rights, limits and queueing. A write enters the log with the token's
 * scope, and with sessions and idempotency keys private to the token.
 */

import type { NodeService, WriteRequest } from '../../../node/contract.ts';
import { ADMIN } from '../../../node/pools.ts';
import { operationBytes } from '../../../node/writes/encode-command.ts';
import { QuorliteError } from '../../../util/error.ts';
import { hasRight } from '../../../wire/access/grant.ts';
import { tableScopeOf } from '../../../wire/access/scope.ts';
import { actionsCalledBy } from '../../../wire/action-subject.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import { CLUSTER_SHARE, type DatabaseId, MAIN_ID } from '../../../wire/databases.ts';
import { readLoggedStatements } from '../../../wire/logged-statements.ts';
import {
  MAX_OVERHEAD_PER_BYTE,
  MeteredReader,
  STATEMENT_OVERHEAD_BYTES,
} from '../../../wire/metered-reader.ts';
import { VOLATILE_CODES } from '../../../wire/modules/cache.ts';
import { changesOwnRecord, PROTECT } from '../../../wire/modules/databases.ts';
import { fencingStatement } from '../../../wire/modules/locks/fencing.ts';
import {
  FIRST_MODULE_CODE,
  FLAG_SLOW,
  hasCalls,
  isStep,
  isUserWrite,
  Op,
  operationIsSlow,
} from '../../../wire/operation.ts';
import { readOperation, readStatement, readTransaction } from '../../../wire/operation-reader.ts';
import { type CommandOutcome, failureOf, type OperationResult } from '../../../wire/result.ts';
import {
  decodeStep,
  FLAG_WORKING,
  isLockOnly,
  ownedStep,
  withoutExclusive,
  withoutWorking,
} from '../../../wire/transaction-steps.ts';
import { MAX_LARGE_UPLOAD_WRITES, readUploadedWrite, UPLOAD_HEAD } from '../../../wire/upload.ts';
import { readParams } from '../../../wire/value.ts';
import { isOutOfOrder } from '../../../wire/write-order.ts';
import type { ResultTable } from '../../json/response-budget.ts';
import { maxParsedBytes } from '../pools.ts';
import type { AuditLevel } from './audit.ts';
import { type Guard, runQueued, thrownBy } from './guard.ts';
import { PAID_ATTEMPTS } from './paid-writes.ts';
import type { Queue } from './queue.ts';
import type { Quotas } from './quotas.ts';
import { checkTransactionCall, checkWrite, rightFor } from './rights.ts';
import { countOpening, countWrite } from './session-limits.ts';
import { isAboutSession, sessionOpenedBy, TokenSessions } from './sessions.ts';
import type { TokenShare } from './token-share.ts';
import {
  boundToUser,
  checkUploader,
  checkUserKey,
  isSentAsUser,
  meterWork,
  withoutSchema,
} from './user-writes.ts';

/**
 * Above this size, an operation that was encoded here is passed as a function, which skips a slow
 * second validation.
 */
const LONG_BYTES = 64 * 1024;
/** Maximum time for which a write with an unknown outcome holds its slot. */
const HELD_SLOT_MS = 10_000;
/** What validation retains of each parameter list. */
const LIST_BYTES = 8;
/** The pool of steps is sized for at least this many pending writes. */
const MIN_PENDING_STEPS = 1024;
const NOTHING = new Uint8Array(0);

export function guardedWrite(guard: Guard): NodeService['write'] {
  const { context, share, holder, writeScope: scope } = guard;
  const sessions = share && new TokenSessions(holder.id);
  const hasLongWrite = (): boolean => context.service.hasLongWrite?.() === true;

  function requestOf(given: WriteRequest, bytes: Uint8Array, timeoutMs: number): WriteRequest {
    const { session, key } = given;
    const isLong = typeof given.operation === 'function' && bytes.length > LONG_BYTES;
    // Fields are listed explicitly, because a spread costs more than all the checks.
    return {
      operation: isLong ? (out) => out.raw(bytes) : bytes,
      database: given.database,
      code: bytes[0]!,
      session: session && sessions ? { ...session, id: sessions.idOf(session.id) } : session,
      key: key && { ...key, scope: holder.id, subject: guard.keySubject },
      trace: given.trace,
      isOfToken: guard.poolOwner !== ADMIN,
      scope,
      // A request can ask only for the ordinary budget, which no token's is below.
      maxSteps: given.maxSteps ?? guard.maxSteps,
      waitForLongWrites: given.waitForLongWrites,
      failover: given.failover,
      isRemote: given.isRemote,
      timeoutMs,
    } satisfies WriteRequest & Record<keyof WriteRequest, unknown>;
  }

  return (request, done) => {
    const { operation, database, timeoutMs } = request;
    let bytes: Uint8Array = NOTHING;
    let updateQuotas: ((outcome: CommandOutcome) => void) | undefined;
    let releaseSession: (() => void) | undefined;
    let paidAttempts = 0;
    function finish(error: QuorliteError | null, given: CommandOutcome | null): void {
      const outcome: CommandOutcome = given
        ? shown(guard, bytes, given)
        : { ok: false, index: 0, error: error! };
      if (!outcome.ok && request.session && isOutOfOrder(outcome.error))
        share?.paid?.add(request.session, bytes, (paidAttempts || PAID_ATTEMPTS) - 1);
      releaseSession?.();
      updateQuotas?.(given ?? outcome);
      auditWrite(guard, bytes, database, outcome);
      done(outcome);
    }
    const refusal = thrownBy(() => {
      bytes = operationBytes(operation);
      if (!isStep(bytes[0])) guard.checkServes(request);
      paidAttempts = share?.paid?.take(request.session, bytes) ?? 0;
      const isOfUser = isSentAsUser(guard, bytes);
      if (isOfUser || guard.isSyncOnly) admitUserWrite(guard, bytes, isOfUser, paidAttempts > 0);
      else if (isStep(bytes[0]!)) bytes = admitStep(guard, bytes);
      else admitWrite(guard, bytes, paidAttempts > 0);
      if (changesOwnRecord(bytes[0])) bytes = guard.databases.bindChange(bytes);
      if (database || !isOfCluster(bytes)) guard.databases.check(database);
      if (bytes[0] === Op.upload && hasRight(guard.grant, 'sync'))
        checkUploader(guard, bytes, database);
      if (share && bytes[0] === Op.upload) bytes = withinRate(bytes, share);
      if (guard.isSyncOnly && request.key) checkUserKey(guard, request.key.key, database);
      if (isOfUser) {
        bytes = boundToUser(guard, bytes);
        checkDecodedSize(bytes, maxParsedBytes(context.limits), decodeForSize);
      }
      // The frame's buffer is reused.
      if (bytes === operation) bytes = new Uint8Array(bytes);
      bytes = sessions?.renamed(bytes) ?? bytes;
      updateQuotas = share ? acquireQuota(guard, share.quotas, bytes, database) : undefined;
      // Volatile caches keep their own record of a session.
      if (share && request.session && bytes[0]! < VOLATILE_CODES)
        releaseSession = countWrite(guard, share.quotas, sessions!.idOf(request.session.id));
    });
    if (refusal !== null) {
      finish(refusal, null);
      return () => {};
    }
    // A transaction must not queue after writes that wait for its lock.
    const queue = isStep(bytes[0]!) ? undefined : share?.writes;
    const queuedAs = isOfCluster(bytes) ? CLUSTER_SHARE : (database ?? MAIN_ID);
    const cancel = runQueued<CommandOutcome>(
      queue,
      {
        client: guard,
        database: queuedAs,
        bytes: bytes.length,
        timeoutMs,
        isDelayed: request.waitForLongWrites ? hasLongWrite : undefined,
      },
      (leftMs, ran) => {
        const overRate = isUserWrite(bytes[0]) && thrownBy(() => meterWork(guard, database));
        if (overRate) {
          ran(overRate, null);
          return () => {};
        }
        return context.service.write(requestOf(request, bytes, leftMs), (outcome) => {
          if (queue && !outcome.ok && outcome.error.outcome === 'unknown')
            holdSlot(context.service, queue, queuedAs, request.failover);
          ran(null, outcome);
        });
      },
      finish,
    );
    return () => {
      if (!cancel()) finish(new QuorliteError('ABORTED', 'the caller cancelled the request'), null);
    };
  };
}

/** Whether a caller without access to `main` may send this command of `main`. */
function isOfCluster(operation: Uint8Array): boolean {
  return isAboutSession(operation) || changesOwnRecord(operation[0]);
}

/**
 * Counts the session or transaction that an operation opens. Returns a callback for its outcome.
 * Throws `RATE_LIMITED`.
 */
function acquireQuota(
  guard: Guard,
  quotas: Quotas,
  operation: Uint8Array,
  database: DatabaseId | undefined,
): ((outcome: CommandOutcome) => void) | undefined {
  if (isStep(operation[0]!)) return acquireStep(guard, quotas, operation, database);
  const session = sessionOpenedBy(operation);
  return session === undefined ? undefined : countOpening(guard, quotas, session);
}

/** Steps bypass the token's queue, so they have a pool. A plain commit or rollback only frees resources. */
function acquireStep(
  guard: Guard,
  quotas: Quotas,
  operation: Uint8Array,
  database: DatabaseId = MAIN_ID,
): (outcome: CommandOutcome) => void {
  const { pools, limits } = guard.context;
  const step = decodeStep(operation);
  // The minimum bounds their number, and the maximum lets a step of any size run alone.
  const least = limits.maxPendingBytes / Math.max(limits.maxPendingWrites, MIN_PENDING_STEPS);
  const size = Math.floor(Math.min(Math.max(operation.length, least), limits.maxPendingBytes / 4));
  const isFree = (step.action === 'commit' && !step.operation) || step.action === 'rollback';
  const bytes = isFree ? 0 : size;
  if (bytes > 0) pools.steps.checkFits({ owner: guard.poolOwner, database }, bytes);
  const updateQuota = quotas.step(step, guard.holder, database);
  const release = guard.hold(pools.steps, database, bytes);
  return (outcome) => {
    release();
    updateQuota?.(outcome);
  };
}

/**
 * A write with an unknown outcome may still be applied, so it holds its slot until the node has
 * caught up with the log. A node that cannot serve frees it, so that the queued writes are handed back too.
 */
function holdSlot(
  service: NodeService,
  queue: Queue,
  database: DatabaseId,
  failover?: boolean,
): void {
  queue.occupy(database);
  service.whenFresh({ consistency: 'linearizable', timeoutMs: HELD_SLOT_MS, failover }, () =>
    queue.leave(database),
  );
}

/** Admits an operation under the `sync` right: actions, and the sessions that clients need for them. */
function admitUserWrite(
  guard: Guard,
  operation: Uint8Array,
  hasActions: boolean,
  isPaid: boolean,
): void {
  const isAllowed = hasActions || isAboutSession(operation);
  guard.needs(isAllowed ? 'sync' : 'write');
  const { refuseUsers, refuseAction } = guard.context.service.inside?.pulls ?? {};
  if (hasActions && refuseUsers) throw refuseUsers();
  for (const name of hasActions && refuseAction ? actionsCalledBy(operation) : []) {
    const refusal = refuseAction?.(name);
    if (refusal) throw refusal;
  }
  if (!isPaid) guard.share?.count(hasActions ? 'writes' : 'sessions');
  checkBounds(guard, operation, false);
}

/** Throws if the caller may not send the operation, or exceeds a rate limit. */
function admitWrite(guard: Guard, operation: Uint8Array, isPaid: boolean = false): void {
  const share = isPaid ? undefined : guard.share;
  if (isUserWrite(operation[0]))
    throw new QuorliteError('FORBIDDEN', 'a client cannot choose the user of an action');
  guard.needs(rightFor(operation) === 'edit' ? 'edit' : 'write');
  if (isAboutSession(operation)) share?.count('sessions');
  else if (operation[0]! < FIRST_MODULE_CODE) share?.count('writes');
  if (hasCalls(operation, 0)) share?.count('calls');
  checkBounds(guard, operation, operationIsSlow(operation));
  checkDecodedSize(operation, maxParsedBytes(guard.context.limits), decodeForSize);
  checkWrite(guard.grant, operation);
}

/**
 * Admits a transaction step, and returns it bound to the caller. Without the `edit` right it is
 * read-only.
 */
function admitStep(guard: Guard, step: Uint8Array): Uint8Array {
  const { action, flags, statement, operation, lock } = decodeStep(step);
  if (lock) checkTransactionCall(guard.grant, fencingStatement(lock));
  // It would escape the check of its database.
  if (changesOwnRecord(operation?.[0])) guard.needs('admin');
  if (operation) admitWrite(guard, operation);
  // These two flags can stop all writes indefinitely, so a token that may write only some gets an ordinary lock.
  const mayExclude = (): boolean => hasRight(guard.grant, 'write') && !tableScopeOf(guard.grant);
  if (isLockOnly(action, flags)) {
    guard.needs('edit');
    if (!mayExclude()) step = withoutExclusive(step);
  } else if (statement && flags & FLAG_WORKING && !mayExclude()) step = withoutWorking(step);
  const mayWrite = hasRight(guard.grant, 'edit');
  // A rollback releases the lock even if the token is no longer valid.
  if (action !== 'rollback') guard.needs('read');
  if (action !== 'rollback' && action !== 'commit') {
    guard.share?.count(action === 'call' ? 'calls' : mayWrite ? 'writes' : 'reads');
    checkBounds(guard, statement ?? NOTHING, (flags & FLAG_SLOW) !== 0);
    checkDecodedSize(statement ?? NOTHING, STATEMENT_OVERHEAD_BYTES, readStatement);
  }
  if (action === 'call')
    checkTransactionCall(guard.grant, readStatement(new ByteReader(statement!)));
  const { id, kind, name } = guard.holder;
  const subject = kind === 'jwt' ? name : undefined;
  return ownedStep(step, id, mayWrite, guard.isBrief, guard.grant.begin, subject);
}

/** The node decodes an operation several times, without a bound of its own. Throws `ENTRY_TOO_LARGE`. */
function checkDecodedSize(
  bytes: Uint8Array,
  maxBytes: number,
  decode: (input: MeteredReader) => unknown,
): void {
  if (bytes.length * MAX_OVERHEAD_PER_BYTE > maxBytes) decode(new MeteredReader(maxBytes, bytes));
}

/** The parameter lists of `many` are decoded one at a time, so they do not add up. */
function decodeForSize(input: MeteredReader): unknown {
  const [code] = input.bytes;
  if (code !== Op.txn && code !== Op.connection) return readOperation(input);
  input.skip(1);
  function readList(): undefined {
    const { overhead } = input;
    readParams(input);
    input.overhead = overhead + LIST_BYTES;
  }
  if (code === Op.connection) return readLoggedStatements(input, readList);
  return readTransaction(input, () => readStatement(input, readList));
}

function checkBounds(guard: Guard, operation: Uint8Array, isSlow: boolean): void {
  const { limits } = guard;
  if (operation.length > (limits.bytes ?? Infinity)) {
    const message = `the write has ${operation.length} bytes, but this token is limited to ${limits.bytes}`;
    throw new QuorliteError('ENTRY_TOO_LARGE', message, { hint: 'split it into smaller writes' });
  }
  if (isSlow && guard.isBrief) {
    throw new QuorliteError(
      'FORBIDDEN',
      'a token with a timeMs limit cannot run slow writes or migrations',
      { hint: 'use a token that also has a writeSteps limit' },
    );
  }
}

/** Audits a write. Transaction steps and non-atomic batches succeed as a whole, and carry the errors of their statements. */
function auditWrite(
  guard: Guard,
  operation: Uint8Array,
  database: DatabaseId | undefined,
  outcome: CommandOutcome,
): void {
  if (!guard.context.audit) return;
  const [level, { index }, first] = [levelOf(operation), outcome, failureOf(outcome)];
  if (first === null || !outcome.ok || outcome.result.type !== 'statements') {
    guard.audit(level, operation, first, database, { index });
    return;
  }
  const errors = outcome.result.results.map((one) => ('error' in one ? one.error : null));
  const error = errors.find((one) => one?.code === 'FORBIDDEN') ?? first;
  guard.audit(level, operation, error, database, {
    index,
    ran: true,
    errors: isStep(operation[0]!) ? undefined : errors,
  });
}

function levelOf(operation: Uint8Array): AuditLevel | null {
  if (isAboutSession(operation)) return null;
  if (operation[0] === PROTECT.code) return 'admin';
  return !isStep(operation[0]!) && rightFor(operation) === 'admin' ? 'admin' : 'writes';
}

/** The outcome as the caller may see it. A device needs the whole result of its upload. */
function shown(guard: Guard, operation: Uint8Array, outcome: CommandOutcome): CommandOutcome {
  const visible = isUserWrite(operation[0]) ? withoutSchema(outcome) : outcome;
  return operation[0] === Op.userUpload ? visible : bounded(guard, visible);
}

/** Replaces the outcome with an error if its rows exceed the token's limits. */
function bounded(guard: Guard, outcome: CommandOutcome): CommandOutcome {
  const error =
    outcome.ok && guard.isBounded && guard.tooLarge(tablesOf(outcome.result), 'applied');
  return error ? { ok: false, index: outcome.index, error } : outcome;
}

export function tablesOf(result: OperationResult): readonly ResultTable[] {
  if (result.type === 'statement') return [result.result];
  return result.type === 'statements' ? result.results.filter((one) => 'rowsAffected' in one) : [];
}

/**
 * Returns the upload with as many of its first writes as the rate allows; the device sends the rest again. The first
 * write has been counted already. Throws `BAD_REQUEST`.
 */
function withinRate(upload: Uint8Array, share: TokenShare): Uint8Array {
  const input = new ByteReader(upload, 1);
  UPLOAD_HEAD.read(input);
  const head = upload.subarray(0, input.at);
  const count = input.uint();
  // The state machine refuses it.
  if (count > MAX_LARGE_UPLOAD_WRITES) return upload;
  let allowed = 1;
  while (allowed < count && share.take('writes')) allowed++;
  if (allowed >= count) return upload;
  const start = input.at;
  for (let left = allowed; left > 0; left--) readUploadedWrite(input);
  const out = new ByteWriter();
  out.raw(head);
  out.uint(allowed);
  out.raw(upload.subarray(start, input.at));
  return out.take();
}
