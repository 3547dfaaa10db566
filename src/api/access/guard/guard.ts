/** What all checks of one caller share: whether its token is in force, its tables, its turn, its audit. */
import { tokenEnded } from '../../../modules/tokens/state.ts';
import type { Callback } from '../../../node/contract.ts';
import { rowBytes } from '../../../state-machine/kept.ts';
import { reword } from '../../../state-machine/rewording.ts';
import { asQuorliteError, type Outcome, QuorliteError } from '../../../wire/error.ts';
import { type Grant, isNarrowed, type Right, type TokenLimits } from '../../../wire/grant.ts';
import type { Rows } from '../../../wire/live.ts';
import { type TableScope, tableScopeOf } from '../../../wire/scope.ts';
import type { Holder, Lifetime } from '../contract.ts';
import type { Audit, AuditLevel, Deed, WriteDetails } from './audit.ts';
import type { Job, Queue } from './queue.ts';
import type { SharedNode } from './quotas.ts';
import { checkRight } from './rights.ts';
import type { Share } from './share.ts';

/** The node that is guarded. */
export interface GuardHost extends SharedNode {
  readonly audit?: Audit | undefined;
}

/** See the file's comment. */
export class Guard {
  readonly host: GuardHost;
  readonly holder: Holder;
  readonly lifetime: Lifetime;
  /** Null for the API secret, which is only audited. */
  readonly share: Share | null;
  readonly grant: Grant;
  readonly limits: TokenLimits;
  readonly isNarrowed: boolean;
  /** Null: all. */
  readonly tables: TableScope | null;
  /** What goes with its reads, and with its writes (`wire/scope.ts`). */
  readonly readScope: string | undefined;
  readonly writeScope: string | undefined;

  constructor(host: GuardHost, holder: Holder, lifetime: Lifetime, share: Share | null) {
    this.host = host;
    this.holder = holder;
    this.lifetime = lifetime;
    this.share = share;
    this.grant = holder.grant;
    this.limits = holder.grant.limits ?? {};
    this.isNarrowed = isNarrowed(holder.grant);
    this.tables = tableScopeOf(holder.grant);
    this.readScope = this.tables ? JSON.stringify(this.tables) : undefined;
    this.writeScope = holder.kind === 'token' ? holder.id + (this.readScope ?? '') : this.readScope;
  }

  /** Throws `UNAUTHENTICATED`, `FORBIDDEN`. */
  needs(right: Right): void {
    if (this.lifetime.hasEnded()) throw tokenEnded();
    checkRight(this.grant, right);
  }

  note(
    level: AuditLevel | null,
    deed: Deed,
    error: QuorliteError | null,
    details?: WriteDetails,
  ): void {
    this.host.audit?.note(this.holder, level, deed, error, details);
  }

  /** Does what needs a right and answers at once. */
  act<T>(right: Right, level: AuditLevel | null, deed: Deed, run: () => T): T {
    try {
      this.needs(right);
      const value = run();
      this.note(level, deed, null);
      return value;
    } catch (error) {
      this.note(level, deed, asQuorliteError(error, 'not-applied'));
      throw error;
    }
  }

  /** Calls back when the token is known to be in force, with the right; else with the reason. */
  whenAllowed(right: Right, done: (error: QuorliteError | null) => void): void {
    this.lifetime.whenSure((error) => done(error ?? thrownBy(() => this.needs(right))));
  }

  /** Counts a stream that holds a snapshot; a token gets half of a node's. Returns how to end that. Throws `RATE_LIMITED`. */
  holdStream(): () => void {
    let { share } = this;
    if (share && share.streams >= this.host.limits.maxOpenStreams / 2) {
      throw new QuorliteError(
        'RATE_LIMITED',
        `this token has ${share.streams} streams open, which is the maximum`,
        {
          hint: 'close unused streams, or raise limits.maxOpenStreams on the node',
        },
      );
    }
    if (share) share.streams++;
    return () => {
      if (share) share.streams--;
      share = null;
    };
  }

  /** Whether its answers are limited. */
  get isBounded(): boolean {
    return (this.limits.rows ?? this.limits.bytes) !== undefined;
  }

  /** The error for rows beyond its limits, else null. */
  tooLarge(rows: Rows, outcome: Outcome): QuorliteError | null {
    const { rows: most = Infinity, bytes = Infinity } = this.limits;
    const tooMany = rows.length > most;
    if (!tooMany && rows.reduce((sum, row) => sum + rowBytes(row), 0) <= bytes) return null;
    const limit = tooMany ? `${most} rows` : `${bytes} bytes`;
    return new QuorliteError(
      'RESULT_TOO_LARGE',
      `the result exceeds this token's limit of ${limit}`,
      {
        outcome,
      },
    );
  }
}

/** What `run` throws, else null. */
export function thrownBy(run: () => void): QuorliteError | null {
  try {
    run();
    return null;
  } catch (error) {
    // Some checks are shared with the state machine and have its stored wording.
    return reword(asQuorliteError(error, 'not-applied'));
  }
}

/** Runs a request when it has a place in `queue`. Returns how to give up, which tells whether it was begun. */
export function inTurn<T>(
  queue: Queue | undefined,
  { client, bytes, timeoutMs }: Pick<Job, 'client' | 'bytes' | 'timeoutMs'>,
  run: (timeoutMs: number, done: Callback<T>) => () => void,
  done: Callback<T>,
): () => boolean {
  let state: 'waits' | 'runs' | 'over' = 'waits';
  let stop: (() => void) | undefined;
  function leave(): void {
    if (state === 'runs') queue?.leave();
    state = 'over';
  }
  function answer(error: QuorliteError | null, value: T | null): void {
    leave();
    done(error, value);
  }
  function start(leftMs: number): void {
    if (state === 'over') queue?.leave();
    else {
      state = 'runs';
      stop = run(leftMs, answer);
    }
  }
  const refuse = (error: QuorliteError): unknown => state === 'waits' && answer(error, null);
  if (queue) queue.enter({ client, bytes, timeoutMs, start, refuse });
  else start(timeoutMs);
  return () => {
    const wasBegun = state !== 'waits';
    stop?.();
    leave();
    return wasBegun;
  };
}
