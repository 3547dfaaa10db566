/**
 * Per-token quotas for connections, sessions, live queries and transactions on one node. Each
 * defaults to a fraction of the node's capacity, so that a leak in one program cannot lock out the
 * others.
 */
import type { NodeLimits } from '../../../config/limits.ts';
import type { NodeService } from '../../../node/contract.ts';
import { NODE_QUERIES } from '../../../node/live/limits.ts';
import type { Platform } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../wire/error.ts';
import type { TokenLimits } from '../../../wire/grant.ts';
import type { CommandOutcome } from '../../../wire/result.ts';
import {
  MODES,
  State,
  type Step,
  type StepResponse,
  stepResponseOf,
} from '../../../wire/transaction-steps.ts';

export interface SharedNode {
  readonly service: NodeService;
  readonly platform: Pick<Platform, 'clock' | 'timers'>;
  readonly limits: NodeLimits;
}

type Kind = 'connections' | 'sessions' | 'liveQueries' | 'transactions';

interface OpenTransaction {
  /** 0 until the leader has responded. */
  ticket: number;
  /** Number of steps in flight. */
  running: number;
  completedAt: number;
}

/** Methods that acquire a slot throw `RATE_LIMITED` if the quota is exhausted. */
export class Quotas {
  readonly #context: SharedNode;
  readonly #limits: TokenLimits;
  readonly #held = { connections: 0, liveQueries: 0 };
  /** Sessions opened through this node, each with its number of open operations in flight. */
  readonly #sessions = new Map<number, number>();
  readonly #transactions = new Map<string, OpenTransaction>();

  constructor(context: SharedNode, limits: TokenLimits) {
    this.#context = context;
    this.#limits = limits;
  }

  /** Acquires a slot. Returns an idempotent release function. */
  hold(kind: 'connections' | 'liveQueries'): () => void {
    const all = kind === 'connections' ? this.#context.limits.maxConnections : NODE_QUERIES;
    const max = this.#limits[kind] ?? Math.ceil(all / 2);
    if (this.#held[kind] >= max) throw quotaExceeded(kind, max);
    this.#held[kind]++;
    let isHeld = true;
    return () => {
      if (isHeld) this.#held[kind]--;
      isHeld = false;
    };
  }

  /**
   * Acquires a slot until the session is closed through any node. Call the returned function when
   * the write completes.
   */
  openSession(id: number): (() => void) | undefined {
    const { service } = this.#context;
    const machine = service.inside?.replica.stateMachine;
    if (machine === undefined) return undefined;
    const sessions = this.#sessions;
    const max = this.#limits.sessions ?? Math.ceil(service.settings()['sessions']! / 2);
    const isFinished = (one: number, opening: number) => opening === 0 && !machine.hasSession(one);
    if (!sessions.has(id) && !hasCapacity(sessions, max, isFinished))
      throw quotaExceeded('sessions', max);
    sessions.set(id, (sessions.get(id) ?? 0) + 1);
    return () => void sessions.set(id, sessions.get(id)! - 1);
  }

  /**
   * Acquires a slot for a step that begins a transaction, and tracks later steps. Call the returned
   * function with the outcome.
   */
  step({ action, id, ticket }: Step): ((outcome: CommandOutcome) => void) | undefined {
    const { clock } = this.#context.platform;
    const isBegin = MODES.some((mode) => mode === action);
    const transaction = this.#transactions.get(id) ?? (isBegin ? this.#begin(id) : undefined);
    // A step with another ticket does not reach the transaction.
    if (!transaction || !(isBegin || action === 'rollback' || ticket === transaction.ticket))
      return undefined;
    transaction.running++;
    return (outcome) => {
      transaction.running--;
      transaction.completedAt = clock.monotonicMs();
      if (isBegin) transaction.ticket ||= stepResultOf(outcome)?.ticket ?? 0;
      const isFinished =
        isFinalStep(action, outcome, transaction) && this.#transactions.get(id) === transaction;
      if (isFinished) this.#transactions.delete(id);
    };
  }

  #begin(id: string): OpenTransaction {
    const { limits, platform } = this.#context;
    const now = platform.clock.monotonicMs();
    // Half of a node's transactions are for readers, and one token must not take all of those.
    const max = this.#limits.transactions ?? Math.max(1, Math.ceil(limits.maxTransactions / 4));
    const isIdle = (_: string, { running, completedAt }: OpenTransaction) =>
      running === 0 && now - completedAt > limits.transactionIdleMs;
    if (!hasCapacity(this.#transactions, max, isIdle)) throw quotaExceeded('transactions', max);
    const transaction = { ticket: 0, running: 0, completedAt: now };
    this.#transactions.set(id, transaction);
    return transaction;
  }
}

function stepResultOf(outcome: CommandOutcome): StepResponse | undefined {
  if (!outcome.ok || outcome.result.type !== 'statements') return undefined;
  return stepResponseOf(outcome.result.results);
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
