/**
 * Per-caller state shared by all access checks: token validity, table scope, limits, queues and
 * auditing.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Callback } from '../../../node/contract.ts';
import { reportedName } from '../../../node/in-database.ts';
import { ADMIN, Claim, type SharedPool } from '../../../node/pools.ts';
import { tokenEnded } from '../../../state-machine/modules/tokens.ts';
import { reword } from '../../../state-machine/replay/rewording.ts';
import type { Deadline } from '../../../util/deadline.ts';
import { asQuorliteError, type Outcome, QuorliteError } from '../../../util/error.ts';
import type { ShareKey } from '../../../util/shares.ts';
import {
  type Grant,
  hasRight,
  isRestricted,
  isSyncOnly,
  type Right,
  type TokenLimits,
} from '../../../wire/access/grant.ts';
import { type TableScope, tableScopeOf, writtenTablesOf } from '../../../wire/access/scope.ts';
import { MAINTENANCE_STEPS } from '../../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../../wire/databases.ts';
import type { ResultTable } from '../../json/response-budget.ts';
import type { Holder, Lifetime } from '../contract.ts';
import type { ApiPools } from '../pools.ts';
import { limitsOf } from '../sync-limits.ts';
import type { Audit, AuditAction, AuditLevel, WriteDetails } from './audit.ts';
import { DatabaseAccess } from './databases.ts';
import type { Job, Queue } from './queue.ts';
import type { SharedNode } from './quotas.ts';
import { checkRight } from './rights.ts';
import { sentColumnBytes, sentRowBytes } from './sent-bytes.ts';
import type { TokenShare } from './token-share.ts';

export interface GuardContext extends SharedNode {
  readonly audit?: Audit | undefined;
  readonly pools: ApiPools;
}

export class Guard {
  readonly context: GuardContext;
  readonly holder: Holder;
  readonly lifetime: Lifetime;
  /** Null for the API secret, which is only audited. */
  readonly share: TokenShare | null;
  readonly poolOwner: string;
  readonly grant: Grant;
  readonly limits: TokenLimits;
  readonly databases: DatabaseAccess;
  readonly isNarrowed: boolean;
  readonly isSyncOnly: boolean;
  /** Null allows all tables. */
  readonly tables: TableScope | null;
  /** The encoded scopes attached to reads and writes (`wire/access/scope.ts`). */
  readonly readScope: string | undefined;
  readonly writeScope: string | undefined;

  constructor(context: GuardContext, holder: Holder, lifetime: Lifetime, share: TokenShare | null) {
    this.context = context;
    this.holder = holder;
    this.lifetime = lifetime;
    this.share = share;
    this.poolOwner = hasRight(holder.grant, 'admin') ? ADMIN : holder.id;
    this.grant = holder.grant;
    this.limits = limitsOf(holder.grant);
    this.isSyncOnly = isSyncOnly(holder.grant);
    this.databases = new DatabaseAccess(context.service, holder);
    this.isNarrowed = isRestricted(holder.grant);
    this.tables = tableScopeOf(holder.grant);
    this.readScope = this.tables ? JSON.stringify(this.tables) : undefined;
    const storedId = holder.kind === 'token' ? holder.id : '';
    this.writeScope = storedId + writtenTablesOf(holder.grant) || undefined;
  }

  /** Throws `UNAUTHENTICATED`, `FORBIDDEN` or `NOT_READY`. */
  needs(right: Right): void {
    if (this.lifetime.hasEnded()) throw tokenEnded();
    checkRight(this.grant, right);
    const refuse = this.context.service.inside?.refuseNonAdmins;
    if (refuse && this.poolOwner !== ADMIN) throw refuse();
  }

  audit(
    level: AuditLevel | null,
    action: AuditAction,
    error: QuorliteError | null,
    database?: DatabaseId | string,
    details?: WriteDetails,
  ): void {
    const { audit, service } = this.context;
    if (audit === undefined) return;
    const name =
      typeof database === 'string'
        ? database
        : reportedName(service.inside?.replica.stateMachine, database);
    audit.record(this.holder, level, action, error, details, name ?? service.databaseName);
  }

  /** Checks `right`, runs a synchronous operation and audits it under the name of `database`. */
  runChecked<T>(
    right: Right,
    level: AuditLevel | null,
    action: AuditAction,
    run: () => T,
    database?: DatabaseId | string,
  ): T {
    try {
      this.needs(right);
      const value = run();
      this.audit(level, action, null, database);
      return value;
    } catch (error) {
      this.audit(level, action, asQuorliteError(error, 'not-applied'), database);
      throw error;
    }
  }

  /**
   * Calls back with null once the token is known to be valid and to have `right`, otherwise with
   * the error. `isExact` also rules out a revocation that this node has not applied yet.
   */
  whenAllowed(right: Right, done: (error: QuorliteError | null) => void, isExact?: boolean): void {
    this.lifetime.whenCurrent((error) => done(error ?? thrownBy(() => this.needs(right))), isExact);
  }

  /** Throws `NO_QUORUM` if the node would hand the call back, so that retries during an election use up no rate. */
  checkServes(deadline: Deadline): void {
    const refusal = this.context.service.inside?.availability?.refusal(deadline);
    if (refusal) throw refusal;
  }

  /** Takes `amount` of a pool. Returns an idempotent release function. Throws `RATE_LIMITED` or `OVERLOADED`. */
  hold(pool: SharedPool, database: ShareKey = MAIN_ID, amount: number = 1): () => void {
    if (this.share === null) return () => {};
    const claim = new Claim({ owner: this.poolOwner, database });
    claim.add(pool, amount);
    return () => claim.close();
  }

  /** Counts a stream that pins a snapshot, and calls `close` if the token ends first. Otherwise like `hold`. */
  holdStream(database: DatabaseId | undefined, close: () => void): () => void {
    const release = this.hold(this.context.pools.rowStreams, database);
    const unwatch = this.lifetime.onEnd(close);
    return () => {
      release();
      unwatch();
    };
  }

  /** The step budget of the token's writes; undefined if it is the cluster's. */
  get maxSteps(): number | undefined {
    const { timeMs, writeSteps } = this.limits;
    if (timeMs === undefined && writeSteps === undefined) return undefined;
    const steps = Math.min(writeSteps ?? 0, MAINTENANCE_STEPS - 1);
    return Math.max(steps, this.context.service.settings()['hardSteps']!);
  }

  /** Whether its writes have only the ordinary budget. */
  get isBrief(): boolean {
    const { timeMs, writeSteps } = this.limits;
    return timeMs !== undefined && writeSteps === undefined;
  }

  /** The `subject` of its idempotency keys. It is a hash, so that the log does not name the user. */
  get keySubject(): string | undefined {
    if (this.holder.kind !== 'jwt') return undefined;
    return bytesToHex(sha256(new TextEncoder().encode(this.holder.name)).subarray(0, 16));
  }

  get isBounded(): boolean {
    return (this.limits.rows ?? this.limits.bytes) !== undefined;
  }

  /** Counts results as the client protocol sends them. JSON endpoints also count their own encoding. */
  tooLarge(results: readonly ResultTable[], outcome: Outcome): QuorliteError | null {
    const { rows: maxRows = Infinity, bytes: maxBytes = Infinity } = this.limits;
    let [count, bytes] = [0, 0];
    for (const { columns, rows = [] } of results) {
      count += rows.length;
      if (maxBytes === Infinity || bytes > maxBytes) continue;
      bytes += sentColumnBytes(columns);
      for (const row of rows) bytes += sentRowBytes(row);
    }
    const tooMany = count > maxRows;
    if (!tooMany && bytes <= maxBytes) return null;
    const limit = tooMany ? `${maxRows} rows` : `${maxBytes} bytes`;
    return new QuorliteError(
      'RESULT_TOO_LARGE',
      `the result exceeds this token's limit of ${limit}`,
      {
        outcome,
      },
    );
  }
}

/** Returns the error that `run` throws, or null. */
export function thrownBy(run: () => void): QuorliteError | null {
  try {
    run();
    return null;
  } catch (error) {
    // Some checks are shared with the state machine and have its stored wording.
    return reword(asQuorliteError(error, 'not-applied'));
  }
}

/**
 * Runs a request when `queue` has a free slot. Returns a cancel function, which reports whether the
 * request had started.
 */
export function runQueued<T>(
  queue: Queue | undefined,
  { client, database, bytes, timeoutMs, isDelayed }: Omit<Job, 'start' | 'refuse'>,
  run: (timeoutMs: number, done: Callback<T>) => () => void,
  done: Callback<T>,
): () => boolean {
  let state: 'waits' | 'runs' | 'over' = 'waits';
  let stop: (() => void) | undefined;
  function leave(): void {
    if (state === 'runs') queue?.leave(database, bytes);
    state = 'over';
  }
  function finish(error: QuorliteError | null, value: T | null): void {
    leave();
    done(error, value);
  }
  function start(leftMs: number): void {
    if (state === 'over') queue?.leave(database, bytes);
    else {
      state = 'runs';
      stop = run(leftMs, finish);
    }
  }
  const refuse = (error: QuorliteError): unknown => state === 'waits' && finish(error, null);
  if (queue) queue.enter({ client, database, bytes, timeoutMs, isDelayed, start, refuse });
  else start(timeoutMs);
  return () => {
    const hadStarted = state !== 'waits';
    stop?.();
    leave();
    return hadStarted;
  };
}
