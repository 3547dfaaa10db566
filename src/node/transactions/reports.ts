/** What operators see of transactions and long writes: the status, the list of running statements, and the log. */

import { amendError, type QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import type { Running } from '../statements-contract.ts';
import type { LongWrite } from '../writes/pending-write.ts';
import type { ActiveDatabase, Holder, Work } from './holder.ts';
import type { Host } from './host.ts';
import { databaseField, describeWrite, tokenName } from './long-writes.ts';

/** A statement of the lock holder counts as a long write after this time. */
const LONG_MS = 100;
/** The leader logs a write that makes others wait for this long. */
const LOG_MS = 1000;
const LISTED_SQL_BYTES = 8192;

export class Reports {
  readonly #host: Host;
  readonly #end: (holder: Holder, why: QuorliteError) => void;
  /** The statements that have counted as long. */
  readonly #described = new WeakMap<Work, LongWrite>();
  readonly #logged = new WeakSet<LongWrite>();

  constructor(host: Host, end: (holder: Holder, why: QuorliteError) => void) {
    this.#host = host;
    this.#end = end;
  }

  /** The lock holder's statement, if it has been running for a while. */
  longStatement({ lock: { holder } }: ActiveDatabase): Work | null {
    const work = holder?.snapshot ? holder.work : null;
    return work && this.#host.now() - work.since >= LONG_MS ? work : null;
  }

  longWrite(database: ActiveDatabase): LongWrite | null {
    const work = this.longStatement(database);
    if (work === null) return database.long.current;
    if (!this.#described.has(work))
      this.#described.set(work, {
        ...describeWrite(this.#host, work.command),
        startedAt: work.since,
      });
    return this.#described.get(work)!;
  }

  /** Stops what `longWrite` has reported with this id. */
  cancel({ lock: { holder }, long }: ActiveDatabase, id: number, error: QuorliteError): boolean {
    if (long.cancel(id, error)) return true;
    const work = holder?.work;
    if (!work || this.#described.get(work)?.id !== id) return false;
    this.#end(holder, error);
    return true;
  }

  /** Logs each long write once. */
  log(database: ActiveDatabase, now: number): void {
    const write = this.longWrite(database);
    if (write === null || this.#logged.has(write) || now - write.startedAt < LOG_MS) return;
    const { id, token, sql, migration, startedAt } = write;
    const named = databaseField(this.#host.replica.stateMachine, write.database);
    const file = migration && { migration: migration.name };
    const fields = { id, ...named, token, ...file, sql, ms: Math.round(now - startedAt) };
    this.#logged.add(write);
    // A transaction's statement may be an ordinary one on a busy machine.
    const event = this.longStatement(database)
      ? 'a transaction holds the write lock: other SQL writes wait'
      : 'long write is running: other SQL writes wait';
    this.#host.options.logger.info(event, fields);
  }

  /** In a gate that `isLocal`, the lock holder waits until it has a loan. */
  *running(
    holders: Iterable<Holder>,
    databases: readonly ActiveDatabase[],
    isLocal: boolean = false,
  ): Iterable<Running> {
    const { stateMachine } = this.#host.replica;
    const queued = new Set(databases.flatMap(({ lock }) => lock.waiters));
    for (const holder of holders) {
      // The borrower lists its transactions.
      if (holder.kind === 'lock' && holder.isLoan) continue;
      const { lock, long } = holder.database;
      const isWaiting =
        queued.has(holder) || (holder.holdsLock && holder.snapshot === null && isLocal);
      yield {
        key: holder,
        kind: 'transaction',
        ...databaseField(stateMachine, holder.machine.database.id),
        mode: holder.mode,
        state: isWaiting ? 'waiting' : holder.state.name === 'idle' ? 'idle' : 'running',
        token: tokenName(this.#host, holder.scope) ?? null,
        sql: newestSql(holder),
        startedAt: holder.arrivedAt,
        ...(holder.holdsLock && !isWaiting && { waitingWriters: lock.waiting + long.waiting }),
        cancel: () => this.#end(holder, cancelledByOperator()),
      };
    }
    for (const { lock, long } of databases) {
      if (long.running === null) continue;
      const { status, isProposed } = long.running;
      const { id, database, token, sql, migration, startedAt, steps, maxSteps } = status;
      yield {
        key: status,
        kind: 'write',
        ...databaseField(stateMachine, database),
        state: isProposed ? 'committed' : 'running',
        token: token || null,
        sql,
        ...(migration && { migration }),
        startedAt,
        waitingWriters: lock.waiting + long.waiting,
        ...(maxSteps > 0 && { progress: { steps, maxSteps } }),
        cancel: (error) => long.cancel(id, error),
      };
    }
  }
}

/** A read-only transaction does not retain the statements that have finished. */
function newestSql(holder: Holder): string {
  const finished = holder.kind === 'transaction' ? holder.transcript.at(-1) : undefined;
  const statement = holder.work?.statement ?? finished;
  if (statement === undefined) return `BEGIN ${holder.mode.toUpperCase()}`;
  const input = new ByteReader(statement.bytes);
  return new TextDecoder().decode(input.raw(Math.min(input.uint(), LISTED_SQL_BYTES)));
}

function cancelledByOperator(): QuorliteError {
  const hint = 'ask the operator before you retry it';
  const error = transactionEnded('an operator cancelled it, and nothing was applied', hint);
  return amendError(error, { retryable: false });
}
