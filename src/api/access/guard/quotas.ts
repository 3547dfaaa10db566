/**
 * How many connections, sessions, live queries and transactions one token may keep open at a node. Unless its limits say, that is a part of
 * what there is, so that a program that leaks them locks nobody else out.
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
  type StepAnswer,
  stepAnswer,
} from '../../../wire/transaction-steps.ts';

/** The node that tokens share. */
export interface SharedNode {
  readonly service: NodeService;
  readonly platform: Pick<Platform, 'clock' | 'timers'>;
  readonly limits: NodeLimits;
}

type Kind = 'connections' | 'sessions' | 'liveQueries' | 'transactions';

/** A transaction that began at this node. */
interface Begun {
  /** 0 until the leader has told it. */
  ticket: number;
  /** Steps without an answer. */
  running: number;
  answeredAt: number;
}

/** What one token has open. Whatever takes a place throws `RATE_LIMITED` when there is none. */
export class Quotas {
  readonly #host: SharedNode;
  readonly #limits: TokenLimits;
  readonly #held = { connections: 0, liveQueries: 0 };
  /** Ids of the sessions that were opened here, with how often each is on its way into the log. */
  readonly #sessions = new Map<number, number>();
  readonly #transactions = new Map<string, Begun>();

  constructor(host: SharedNode, limits: TokenLimits) {
    this.#host = host;
    this.#limits = limits;
  }

  /** Takes a place; returns how to give it back, which may be done twice. */
  hold(kind: 'connections' | 'liveQueries'): () => void {
    const all = kind === 'connections' ? this.#host.limits.maxConnections : NODE_QUERIES;
    const most = this.#limits[kind] ?? Math.ceil(all / 2);
    if (this.#held[kind] >= most) throw full(kind, most);
    this.#held[kind]++;
    let isHeld = true;
    return () => {
      if (isHeld) this.#held[kind]--;
      isHeld = false;
    };
  }

  /** Takes a place for as long as the cluster has the session, wherever it is closed. Returns what to call with the answer. */
  openSession(id: number): (() => void) | undefined {
    const { service } = this.#host;
    const machine = service.inside?.replica.stateMachine;
    if (machine === undefined) return undefined;
    const sessions = this.#sessions;
    const most = this.#limits.sessions ?? Math.ceil(service.settings()['sessions']! / 2);
    const isOver = (one: number, opening: number) => opening === 0 && !machine.hasSession(one);
    if (!sessions.has(id) && !makeRoom(sessions, most, isOver)) throw full('sessions', most);
    sessions.set(id, (sessions.get(id) ?? 0) + 1);
    return () => void sessions.set(id, sessions.get(id)! - 1);
  }

  /** Takes a place for a step that begins a transaction, and follows the later ones. Returns what to call with the answer. */
  step({ action, id, ticket }: Step): ((outcome: CommandOutcome) => void) | undefined {
    const { clock } = this.#host.platform;
    const isBegin = MODES.some((mode) => mode === action);
    const begun = this.#transactions.get(id) ?? (isBegin ? this.#begin(id) : undefined);
    // With another ticket a step does not reach the transaction.
    if (!begun || !(isBegin || action === 'rollback' || ticket === begun.ticket)) return undefined;
    begun.running++;
    return (outcome) => {
      begun.running--;
      begun.answeredAt = clock.monotonicMs();
      if (isBegin) begun.ticket ||= answerIn(outcome)?.ticket ?? 0;
      const isOver = ends(action, outcome, begun) && this.#transactions.get(id) === begun;
      if (isOver) this.#transactions.delete(id);
    };
  }

  #begin(id: string): Begun {
    const { limits, platform } = this.#host;
    const now = platform.clock.monotonicMs();
    // Half of a node's are for those that only read: one token must not take them all.
    const most = this.#limits.transactions ?? Math.max(1, Math.ceil(limits.maxTransactions / 4));
    const isIdle = (_: string, { running, answeredAt }: Begun) =>
      running === 0 && now - answeredAt > limits.transactionIdleMs;
    if (!makeRoom(this.#transactions, most, isIdle)) throw full('transactions', most);
    const begun = { ticket: 0, running: 0, answeredAt: now };
    this.#transactions.set(id, begun);
    return begun;
  }
}

function answerIn(outcome: CommandOutcome): StepAnswer | undefined {
  if (!outcome.ok || outcome.result.type !== 'statements') return undefined;
  return stepAnswer(outcome.result.results);
}

/** Whether a transaction is over with this step, or has never begun. Where nobody waited for the answer, it lasts until it is idle. */
function ends(action: Step['action'], outcome: CommandOutcome, { ticket }: Begun): boolean {
  if (outcome.ok) return action === 'commit' || answerIn(outcome)?.state === State.ended;
  const { code } = outcome.error;
  return code !== 'TIMEOUT' && code !== 'ABORTED' && (action === 'commit' || ticket === 0);
}

/** Whether one more fits, if need be without those that are over. */
function makeRoom<K, V>(
  open: Map<K, V>,
  most: number,
  isOver: (key: K, value: V) => boolean,
): boolean {
  if (open.size < most) return true;
  for (const [key, value] of open) if (isOver(key, value)) open.delete(key);
  return open.size < most;
}

function full(kind: Kind, most: number): QuorliteError {
  return new QuorliteError('RATE_LIMITED', `this token has reached its ${kind} limit of ${most}`, {
    hint: `close unused ones, or use a token with a higher limits.${kind}`,
  });
}
