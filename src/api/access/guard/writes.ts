/** The way of a token's write: rights, limits, its turn; then it goes into the log with its scope, under sessions and keys of its own. */

import type { NodeService, WriteRequest } from '../../../node/contract.ts';
import { operationBytes } from '../../../node/writes/encode-command.ts';
import { QuorliteError } from '../../../wire/error.ts';
import { releaseOf } from '../../../wire/feature-level.ts';
import { hasRight } from '../../../wire/grant.ts';
import type { Rows } from '../../../wire/live.ts';
import {
  FIRST_MODULE_CODE,
  FLAG_SLOW,
  hasCalls,
  isStep,
  operationIsSlow,
} from '../../../wire/operation.ts';
import { type CommandOutcome, failureOf, type OperationResult } from '../../../wire/result.ts';
import { decodeStep, ownedStep } from '../../../wire/transaction-steps.ts';
import type { AuditLevel } from './audit.ts';
import { type Guard, inTurn, thrownBy } from './guard.ts';
import type { Queue } from './queue.ts';
import type { Quotas } from './quotas.ts';
import { checkWrite, rightFor } from './rights.ts';
import { isAboutSession, OwnSessions, sessionOpenedBy } from './sessions.ts';

/** What was encoded here needs no second look, which takes long from so many bytes on. */
const LONG_BYTES = 64 * 1024;
/** Longest time for which a write that was given up keeps its place. */
const KEPT_PLACE_MS = 10_000;
const NOTHING = new Uint8Array(0);

/** `NodeService.write` for one caller. */
export function guardedWrite(guard: Guard): NodeService['write'] {
  const { host, share, holder, writeScope: scope } = guard;
  const sessions = share && new OwnSessions(holder.id);

  function requestOf(given: WriteRequest, bytes: Uint8Array, timeoutMs: number): WriteRequest {
    const { session, key } = given;
    const isLong = typeof given.operation === 'function' && bytes.length > LONG_BYTES;
    // Every field by its name: a spread costs more than all checks together.
    return {
      operation: isLong ? (out) => out.raw(bytes) : bytes,
      code: bytes[0],
      session: session && sessions ? { ...session, id: sessions.idOf(session.id) } : session,
      key: key && { ...key, scope: holder.id },
      trace: given.trace,
      scope,
      timeoutMs,
    } satisfies WriteRequest & Record<keyof WriteRequest, unknown>;
  }

  return (request, done) => {
    const { operation, timeoutMs } = request;
    let bytes: Uint8Array = NOTHING;
    let tellQuotas: ((outcome: CommandOutcome) => void) | undefined;
    function answer(error: QuorliteError | null, given: CommandOutcome | null): void {
      const outcome: CommandOutcome = given
        ? bounded(guard, given)
        : { ok: false, index: 0, error: error! };
      tellQuotas?.(given ?? outcome);
      noteWrite(guard, bytes, outcome);
      done(outcome);
    }
    const refusal = thrownBy(() => {
      bytes = operationBytes(operation);
      if (isStep(bytes[0]!)) bytes = admitStep(guard, bytes);
      else admitWrite(guard, bytes);
      // The bytes of a frame are used again.
      if (bytes === operation) bytes = new Uint8Array(bytes);
      bytes = sessions?.renamed(bytes) ?? bytes;
      tellQuotas = share ? takePlace(share.quotas, bytes) : undefined;
    });
    if (refusal !== null) {
      answer(refusal, null);
      return () => {};
    }
    // A transaction must not stand in line behind writes that wait for its lock.
    const queue = isStep(bytes[0]!) ? undefined : share?.writes;
    const giveUp = inTurn<CommandOutcome>(
      queue,
      { client: guard, bytes: bytes.length, timeoutMs },
      (leftMs, ran) =>
        host.service.write(requestOf(request, bytes, leftMs), (outcome) => {
          if (queue && !outcome.ok && outcome.error.outcome === 'unknown')
            keepPlace(host.service, queue);
          ran(null, outcome);
        }),
      answer,
    );
    return () => {
      if (!giveUp()) answer(new QuorliteError('ABORTED', 'the caller cancelled the request'), null);
    };
  };
}

/** Counts the session or transaction that an operation opens; returns what wants its outcome. Throws `RATE_LIMITED`. */
function takePlace(
  quotas: Quotas,
  operation: Uint8Array,
): ((outcome: CommandOutcome) => void) | undefined {
  if (isStep(operation[0]!)) return quotas.step(decodeStep(operation));
  const session = sessionOpenedBy(operation);
  return session === undefined ? undefined : quotas.openSession(session);
}

/** A write that was given up on its way is still applied: its place is free when the node has caught up with the log. */
function keepPlace(service: NodeService, queue: Queue): void {
  queue.occupy();
  service.whenFresh({ consistency: 'linearizable', timeoutMs: KEPT_PLACE_MS }, () => queue.leave());
}

/** Throws for an encoded operation that a caller may not send, or not now. */
function admitWrite(guard: Guard, operation: Uint8Array): void {
  const { share } = guard;
  guard.needs('write');
  if (isAboutSession(operation)) share?.count('sessions');
  else if (operation[0]! < FIRST_MODULE_CODE) share?.count('writes');
  if (hasCalls(operation, 0)) share?.count('calls');
  checkBounds(guard, operation, operationIsSlow(operation));
  checkWrite(guard.grant, operation);
}

/** The same for a step of an interactive transaction; returns it as the caller's own. A reader's cannot write. */
function admitStep(guard: Guard, step: Uint8Array): Uint8Array {
  const { action, flags, statement } = decodeStep(step);
  const mayWrite = hasRight(guard.grant, 'write');
  // Its lock is given back even when its token has ended.
  if (action !== 'rollback') guard.needs('read');
  if (action !== 'rollback' && action !== 'commit') {
    guard.share?.count(mayWrite ? 'writes' : 'reads');
    checkBounds(guard, statement ?? NOTHING, (flags & FLAG_SLOW) !== 0);
  }
  return ownedStep(step, guard.holder.id, mayWrite, guard.limits.timeMs !== undefined);
}

function checkBounds(guard: Guard, operation: Uint8Array, isSlow: boolean): void {
  const { limits } = guard;
  if (operation.length > (limits.bytes ?? Infinity)) {
    const message = `the write has ${operation.length} bytes, but this token is limited to ${limits.bytes}`;
    throw new QuorliteError('ENTRY_TOO_LARGE', message, { hint: 'split it into smaller writes' });
  }
  if (limits.timeMs !== undefined && isSlow) {
    throw new QuorliteError(
      'FORBIDDEN',
      'a token with a timeMs limit cannot run slow writes or migrations',
    );
  }
  // Older nodes could not read the command.
  if (guard.writeScope && (guard.host.service.inside?.replica.stateMachine.level ?? 1) < 2) {
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `a write with a restricted token requires ${releaseOf(2)} on all nodes`,
    );
  }
}

/** Audits a write. Transaction steps and non-atomic batches succeed as a whole, and carry the errors of their statements. */
function noteWrite(guard: Guard, operation: Uint8Array, outcome: CommandOutcome): void {
  if (!guard.host.audit) return;
  const [level, { index }, first] = [levelOf(operation), outcome, failureOf(outcome)];
  if (first === null || !outcome.ok || outcome.result.type !== 'statements') {
    guard.note(level, operation, first, { index });
    return;
  }
  const errors = outcome.result.results.map((one) => ('error' in one ? one.error : null));
  const error = errors.find((one) => one?.code === 'FORBIDDEN') ?? first;
  guard.note(level, operation, error, {
    index,
    ran: true,
    errors: isStep(operation[0]!) ? undefined : errors,
  });
}

function levelOf(operation: Uint8Array): AuditLevel | null {
  if (isAboutSession(operation)) return null;
  return !isStep(operation[0]!) && rightFor(operation) === 'admin' ? 'admin' : 'writes';
}

/** The outcome without rows beyond the caller's limits. */
function bounded(guard: Guard, outcome: CommandOutcome): CommandOutcome {
  const error = outcome.ok && guard.isBounded && guard.tooLarge(rowsOf(outcome.result), 'applied');
  return error ? { ok: false, index: outcome.index, error } : outcome;
}

function rowsOf(result: OperationResult): Rows {
  if (result.type === 'statement') return result.result.rows ?? [];
  if (result.type !== 'statements') return [];
  return result.results.flatMap((one) => ('rows' in one && one.rows) || []);
}
