/**
 * Per-token quotas for connections, sessions, live queries and transactions on one node. Each
 * defaults to a fraction of the node's capacity, so that a leak in one program cannot lock out the
 * others.
 */

import type { NodeLimits } from '../../../config/limits.ts';
import type { NodeService } from '../../../node/contract.ts';
import { NODE_QUERIES } from '../../../node/live/limits.ts';
import type { Platform, TimerHandle } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
import { fitsShare, reserveOf, Shares } from '../../../util/shares.ts';
import type { TokenLimits } from '../../../wire/access/grant.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import { type DatabaseId, MAIN_ID } from '../../../wire/databases.ts';
import { STEP_CODE } from '../../../wire/operation.ts';
import type { CommandOutcome } from '../../../wire/result.ts';
import {
  FLAG_PIPELINED,
  idleLimitMs,
  MODES,
  State,
  type Step,
  type StepResponse,
  stepResponseOf,
  writeStep,
} from '../../../wire/transaction-steps.ts';
import type { Holder } from '../contract.ts';
import { SessionGroup } from '../session-group.ts';

export interface SharedNode {
  readonly service: NodeService;
  readonly platform: Pick<Platform, 'clock' | 'timers'>;
  readonly limits: NodeLimits;
}

type Kind = 'connections' | 'sessions' | 'liveQueries' | 'transactions';

interface OpenTransaction {
  readonly id: string;
  readonly database: DatabaseId;
  /** 0 until the leader has responded. */
  ticket: number;
  /** Number of steps in flight. */
  running: number;
  completedAt: number;
  maxIdleMs: number;
  /** Rolls it back when the token of its last step expires. */
  expiry?: TimerHandle | undefined;
}

/** Methods that acquire a slot throw `RATE_LIMITED` if the quota is exhausted. */
/** The reserve for a token's other databases. A limit that the operator has `given` is a maximum, and has none. */
export function reserveAbove(given: number | undefined, limit: number): number {
  return given === undefined ? reserveOf(limit) : 0;
}

export class Quotas {
  /** The sessions that were opened or resumed through this node. */
  readonly sessions: SessionGroup = new SessionGroup();
  readonly #context: SharedNode;
  readonly #limits: TokenLimits;
  readonly #inUse = { connections: new Shares(), liveQueries: new Shares() };
  readonly #transactions = new Map<string, OpenTransaction>();

  constructor(context: SharedNode, limits: TokenLimits) {
    this.#context = context;
    this.#limits = limits;
  }

  /** Acquires a slot. Returns an idempotent release function. */
  hold(kind: 'connections' | 'liveQueries', database: DatabaseId = MAIN_ID): () => void {
    const all = kind === 'connections' ? this.#context.limits.maxConnections : NODE_QUERIES;
    const max = this.#limits[kind] ?? Math.ceil(all / 2);
    const reserve = reserveAbove(this.#limits[kind], max);
    if (!this.#inUse[kind].fits(database, 1, max, reserve)) throw quotaExceeded(kind, max);
    return this.#inUse[kind].hold(database);
  }

  /** Evicts a session if the token is at its limit. Returns the error if none is idle. */
  makeRoomForSession(): QuorliteError | undefined {
    const { service } = this.#context;
    const max = this.#limits.sessions ?? Math.ceil(service.settings()['sessions']! / 2);
    return this.sessions.makeRoom(max, service) ? undefined : quotaExceeded('sessions', max);
  }

  /**
   * Acquires a slot for a step that begins a transaction, and tracks later steps. Call the returned
   * function with the outcome.
   */
  step(
    { action, id, ticket, flags, statement }: Step,
    holder: Holder,
    database: DatabaseId = MAIN_ID,
  ): ((outcome: CommandOutcome) => void) | undefined {
    const { clock, timers } = this.#context.platform;
    const isBegin = MODES.some((mode) => mode === action);
    const key = `${database} ${id}`;
    const transaction =
      this.#transactions.get(key) ?? (isBegin ? this.#begin(key, id, database) : undefined);
    // A step with another ticket does not reach the transaction, and a pipelined statement needs none.
    const isEarly = ticket === 0 && statement !== undefined && (flags & FLAG_PIPELINED) !== 0;
    const hasTicket = ticket !== 0 && ticket === transaction?.ticket;
    if (!transaction || !(isBegin || action === 'rollback' || hasTicket || isEarly))
      return undefined;
    if (isBegin) {
      // The leader may have taken any attempt of the begin.
      const ms = idleLimitMs(flags, this.#context.limits.transactionIdleMs);
      transaction.maxIdleMs = Math.max(transaction.maxIdleMs, ms);
    }
    transaction.running++;
    if (transaction.expiry !== undefined) timers.cancel(transaction.expiry);
    transaction.expiry = undefined;
    return (outcome) => {
      transaction.running--;
      transaction.completedAt = clock.monotonicMs();
      if (isBegin) transaction.ticket ||= stepResultOf(outcome)?.ticket ?? 0;
      const isFinal = isEarly ? hasAborted(outcome) : isFinalStep(action, outcome, transaction);
      const isFinished = isFinal && this.#transactions.get(key) === transaction;
      if (isFinished) this.#transactions.delete(key);
      else if (transaction.running === 0) this.#watchExpiry(key, transaction, holder.expiresAt);
    };
  }

  /** The leader aborts the transactions of revoked tokens. It knows nothing of a JWT, and the log's clock does not advance under the write lock. */
  #watchExpiry(key: string, transaction: OpenTransaction, expiresAt: number | null): void {
    const { service, platform, limits } = this.#context;
    const leftMs = (expiresAt ?? Infinity) - platform.clock.wallMs();
    if (leftMs >= transaction.maxIdleMs) return;
    transaction.expiry = platform.timers.after(Math.max(0, leftMs), () => {
      this.#transactions.delete(key);
      const { id, database } = transaction;
      const out = new ByteWriter();
      writeStep(out, STEP_CODE, { action: 'rollback', id, ticket: 0, number: 0, flags: 0 });
      service.write(
        { code: STEP_CODE, operation: out.view(), database, timeoutMs: limits.requestTimeoutMs },
        () => {},
      );
    });
  }

  #begin(key: string, id: string, database: DatabaseId): OpenTransaction {
    const { limits, platform } = this.#context;
    const now = platform.clock.monotonicMs();
    // Half of a node's transactions are for readers, and one token must not take all of those.
    const max = this.#limits.transactions ?? Math.max(1, Math.ceil(limits.maxTransactions / 4));
    const isIdle = (_: string, { running, completedAt, maxIdleMs }: OpenTransaction) =>
      running === 0 && now - completedAt > maxIdleMs;
    if (!hasCapacity(this.#transactions, max, isIdle)) {
      const own = [...this.#transactions.values()].filter((open) => open.database === database);
      const reserve = reserveAbove(this.#limits.transactions, max);
      if (!fitsShare(own.length, this.#transactions.size, 1, max, reserve))
        throw quotaExceeded('transactions', max);
    }
    const transaction = { id, database, ticket: 0, running: 0, completedAt: now, maxIdleMs: 0 };
    this.#transactions.set(key, transaction);
    return transaction;
  }
}

function stepResultOf(outcome: CommandOutcome): StepResponse | undefined {
  if (!outcome.ok || outcome.result.type !== 'statements') return undefined;
  return stepResponseOf(outcome.result.results);
}

/** Without an error, the state `ended` means that a statement overtook its begin. */
function hasAborted(outcome: CommandOutcome): boolean {
  const response = stepResultOf(outcome);
  return response?.state === State.ended && 'code' in response.results;
}

/**
 * Whether the transaction has finished or never began. After a timeout or cancellation it counts
 * until it is idle.
 */
function isFinalStep(
  action: Step['action'],
  outcome: CommandOutcome,
  { ticket }: OpenTransaction,
): boolean {
  if (outcome.ok) return action === 'commit' || stepResultOf(outcome)?.state === State.ended;
  const { code } = outcome.error;
  // The leader rejects a commit that is too far ahead of the statements, and keeps the transaction.
  if (code === 'BAD_REQUEST' && ticket !== 0) return false;
  return code !== 'TIMEOUT' && code !== 'ABORTED' && (action === 'commit' || ticket === 0);
}

/** Whether another entry fits, after removing finished ones if necessary. */
function hasCapacity<K, V>(
  open: Map<K, V>,
  max: number,
  isFinished: (key: K, value: V) => boolean,
): boolean {
  if (open.size < max) return true;
  for (const [key, value] of open) if (isFinished(key, value)) open.delete(key);
  return open.size < max;
}

function quotaExceeded(kind: Kind, max: number): QuorliteError {
  return new QuorliteError('RATE_LIMITED', `this token has reached its ${kind} limit of ${max}`, {
    hint: `close unused ones, or use a token with a higher limits.${kind}`,
  });
}
