/**
 * Resolves the deferred writes of one database on the leader (decision 0045).
 *
 * 1. A write exceeds the ordinary budget in the log, and is deferred. `add` takes it over, and reserves the write lock.
 * 2. When the log is drained, the state machine makes a trial run. Until it finishes, the write can be cancelled.
 * 3. The leader proposes the resolution: a long command if the trial succeeded, and otherwise only its error.
 * 4. After the last one, the postponed writes are proposed again and the lock is released.
 *
 * While the database is held, only maintenance runs. The other writes wait here without the lock, which maintenance needs.
 */

import { hardStepLimit } from '../../../wasm/limits.ts';
import { randomId } from '../../platform/contract.ts';
import { shapeOf } from '../../sql/shape.ts';
import type { ClusterMachine, StateMachine } from '../../state-machine/contract.ts';
import { LONG_FUEL_PER_STEP, longFuel } from '../../state-machine/database/fuel.ts';
import type { Progress } from '../../state-machine/database/offload.ts';
import type { TrialEnd } from '../../state-machine/database/trial.ts';
import { storedToken } from '../../state-machine/modules/tokens.ts';
import { isPostponement } from '../../state-machine/sessions/deferral.ts';
import { cpuBudget } from '../../state-machine/settings/cpu-budget.ts';
import type { ClusterSettings } from '../../state-machine/settings/settings.ts';
import { crc32c } from '../../util/crc32c.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { QuorliteError } from '../../util/error.ts';
import { tablesPart } from '../../wire/access/scope.ts';
import {
  type Command,
  type CommandHeader,
  decodeCommand,
  type LongRun,
  MAINTENANCE_STEPS,
  type Resolution,
  SEED_BYTES,
} from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { isImportRequest, isUserWrite, Op, operationIsSlow } from '../../wire/operation.ts';
import { decodeOperation } from '../../wire/operation-reader.ts';
import type { WriteOrder } from '../../wire/write-order.ts';
import { reportedName } from '../in-database.ts';
import { lowestCpuMs } from '../members/cpu-limit.ts';
import type { SharedTrial } from '../peers/frames.ts';
import { statementOf } from '../reports/statement-text.ts';
import { encodeCommand, NO_SESSION } from '../writes/encode-command.ts';
import { commandBytes, type LongWrite, type PendingWrite } from '../writes/pending-write.ts';
import { type Host, isLoneObject } from './host.ts';
import type { WriteLock } from './write-lock.ts';

/** A long write in a thread may take `slowSteps` for each this many pages of the database: 100 MB. */
const BUDGET_PAGES = 25_000;
const SQL_CHARACTERS = 200;
const TICK = Uint8Array.of(Op.tick);

/** The step budget of a long write in a thread. It only has to stop endless ones, so it grows with the database. */
export function longWriteSteps({ slowSteps }: ClusterSettings, pages: number): number {
  return Math.ceil(slowSteps * Math.max(1, pages / BUDGET_PAGES));
}

/** The name of the stored token in a command's scope. */
export function tokenName(host: Host, scope: string): string | undefined {
  const id = scope.slice(0, scope.length - tablesPart(scope).length);
  return storedToken(host.replica.stateMachine.main, id)?.name;
}

/** Names a database other than `main` in a report. */
export function databaseField(
  machine: ClusterMachine | undefined,
  id: DatabaseId | undefined,
): { readonly database?: string } {
  return id && machine ? { database: reportedName(machine, id)! } : {};
}

/** Like `databaseField`, and also for a database that was deleted. */
export function nameOf({ database }: StateMachine): { readonly database?: string } {
  return database.id === MAIN_ID ? {} : { database: database.name };
}

/** Describes an operation or a transaction step that starts now. */
export function describeWrite(
  host: Host,
  {
    body,
    scope = '',
    key,
    database = MAIN_ID,
  }: Pick<Command, 'database' | 'body' | 'scope' | 'key'>,
): LongWrite {
  const token = tokenName(host, scope) ?? key?.scope ?? '';
  const migration = lastMigration(body);
  const statement = statementOf({ operation: body }, migration === undefined, String);
  const sql = shapeOf(statement?.sql ?? '').slice(0, SQL_CHARACTERS) || `(${statement?.op})`;
  return {
    id: randomId(host.options.platform.entropy),
    database,
    sql,
    ...(migration && { migration }),
    token,
    startedAt: host.now(),
    steps: 0,
    maxSteps: 0,
  };
}

/** A call also sends the migrations that were applied before. Only its trial knows which one is running. */
function lastMigration(body: Uint8Array): LongWrite['migration'] {
  const operation = body[0] === Op.migrate ? decodeOperation(body) : undefined;
  if (operation?.op !== 'migrate') return undefined;
  const last = operation.migrations.toSorted((a, b) => a.id - b.id).at(-1);
  return last && { name: last.name.slice(0, SQL_CHARACTERS) };
}

type Lock = Pick<WriteLock<never>, 'reserve' | 'unreserve'>;

interface Job {
  readonly command: Command;
  /** The write and its retries. */
  writes: PendingWrite[];
  /** Set when it is the job's turn. */
  status: LongWrite | null;
  /** Set when it is cancelled, or resolved with an error. */
  failure: QuorliteError | null;
  isResolved: boolean;
  /** Its id in the `TrialJournal`, while it is recorded there. */
  journalId: number | null;
  /** The index after which its latest trial started, which names that trial for the followers. */
  sharedAfter: LogIndex | null;
  /** The earlier writes of its session that its resolution fails. */
  order: WriteOrder | undefined;
}

export class LongWrites {
  readonly #host: Host;
  readonly #machine: StateMachine;
  readonly #lock: Lock;

  /** In log order. The first is the one that runs. */
  #jobs: Job[] = [];
  /** The jobs that wait for the release of the database. */
  #afterIndexCheck: Job[] = [];
  #postponed: PendingWrite[] = [];
  #hasLock = false;
  #isClosed = false;
  #renewedAt: number;
  /** Discards the current trial. */
  #discard: (() => void) | null = null;

  constructor(host: Host, machine: StateMachine, lock: Lock) {
    this.#machine = machine;
    this.#host = host;
    this.#lock = lock;
    this.#renewedAt = host.now();
  }

  /** Whether long writes hold the write lock, or wait for it. */
  get isActive(): boolean {
    return this.#hasLock;
  }

  get current(): LongWrite | null {
    return this.#jobs[0]?.status ?? null;
  }

  /** The number of deferred and postponed writes, apart from the current one. */
  get waiting(): number {
    const jobs = this.#jobs.length + this.#afterIndexCheck.length;
    return jobs + this.#postponed.length - Number(this.current !== null);
  }

  /** The current write, unless it is known to fail. `isProposed` means that it is too late to cancel it. */
  get running(): {
    readonly status: LongWrite;
    readonly isProposed: boolean;
    readonly scope: string | undefined;
  } | null {
    const job = this.#jobs[0];
    if (!job?.status || job.failure !== null) return null;
    return { status: job.status, isProposed: job.isResolved, scope: job.command.scope };
  }

  /** Takes over a write that needs a trial. */
  add(write: PendingWrite): void {
    const command = decodeCommand(commandBytes(write));
    if (this.join(write, command)) return;
    this.#jobs.push({
      command,
      writes: [write],
      status: null,
      failure: null,
      isResolved: false,
      journalId: null,
      sharedAfter: null,
      // Such a write comes here first, so no entry has checked its order yet.
      order: write.isLarge || this.#host.options.storage.guard?.isFull ? command.order : undefined,
    });
    this.#reserve();
  }

  /** Takes over a write that must follow a deferred one. */
  postpone(write: PendingWrite): void {
    this.#postponed.push(write);
    this.#reserve();
  }

  /** Lets a retry wait for the outcome of its original. Returns false for any other write. */
  join(write: PendingWrite, header: CommandHeader): boolean {
    const job = this.#find(header);
    if (job === undefined) return false;
    if (job.isResolved) write.attempts++;
    job.writes = [...job.writes.filter(isWaiting), write];
    return true;
  }

  #find({ session, sequence, key }: CommandHeader): Job | undefined {
    return [...this.#afterIndexCheck, ...this.#jobs].find(({ command }) => {
      if (session !== 0 && command.session === session && command.sequence === sequence)
        return true;
      if (key === undefined || command.key === undefined) return false;
      return (
        command.key.scope === key.scope &&
        command.key.key === key.key &&
        equalBytes(command.key.hash, key.hash)
      );
    });
  }

  /** Stops the current write. Returns false if it has another id, or its resolution is already proposed. */
  cancel(id: number, error: QuorliteError): boolean {
    const job = this.#jobs[0];
    if (job?.status?.id !== id || job.isResolved) return false;
    job.failure ??= error;
    this.#discard?.();
    return true;
  }

  /** Called periodically. Stops a trial for which no caller waits any longer. */
  check(now: number): void {
    if (!this.#hasLock) this.#postponed = this.#postponed.filter(isWaiting);
    if (this.waiting > 0 && !this.#machine.awaitsIndexCheck) this.#reserve(false);
    const job = this.#jobs[0];
    if (job && !job.isResolved && !needsTrial(job)) this.#discard?.();
    const { proposals, stateMachine } = this.#host.replica;
    if (job && now - this.#renewedAt < stateMachine.main.settings()['sessionMs']! / 4) return;
    this.#renewedAt = now;
    // The sessions must not expire before their resolutions. Sequence number 0 renews a session and takes no slot.
    for (const {
      command: { session },
    } of this.#jobs)
      if (session !== 0) proposals.proposeAlone(this.#tick(session), false, () => {});
  }

  #tick(session: number): Uint8Array {
    const database = this.#machine.database.id;
    return encodeCommand({ ...NO_SESSION, session }, TICK, undefined, { database });
  }

  #reserve(mayPromote: boolean = true): void {
    if (this.#hasLock) return;
    this.#hasLock = true;
    this.#lock.reserve(() => {
      if (this.#isClosed) return;
      this.#postponed = this.#postponed.filter(isWaiting);
      const hasJobs = this.#jobs.length + this.#afterIndexCheck.length > 0;
      if (mayPromote && !hasJobs && this.#postponed.length > 0 && !this.#machine.awaitsIndexCheck)
        this.#promote(this.#postponed.shift()!);
      this.#next();
    });
  }

  /**
   * No caller waits for the writes that this one follows, so resolving it unblocks its session. A late retry of those
   * writes must not run after it.
   */
  #promote(write: PendingWrite): void {
    this.add(write);
    const job = this.#jobs[0]!;
    const { sessions } = this.#host.replica.stateMachine;
    const { session, sequence } = job.command;
    const skipped = sessions.unresolvedBefore(session, sequence, write.database);
    if (skipped.length > 0) job.order = { predecessor: 0, skipped };
  }

  /** Runs when all earlier SQL writes are applied. */
  #next(): void {
    if (this.#isClosed) return;
    const { proposals, stateMachine } = this.#host.replica;
    const { awaitsIndexCheck } = this.#machine;
    if (awaitsIndexCheck) {
      for (const job of this.#jobs) if (!isMaintenance(job)) this.#hold(job);
      this.#jobs = this.#jobs.filter(isMaintenance);
    } else this.#jobs.unshift(...this.#afterIndexCheck.splice(0));
    const job = this.#jobs[0];
    if (job === undefined) {
      this.#hasLock = false;
      if (!awaitsIndexCheck)
        for (const write of this.#postponed.splice(0)) proposals.enqueue(write);
      this.#lock.unreserve();
      return;
    }
    if (job.status === null) this.#record(job);
    job.status ??= describeWrite(this.#host, job.command);
    const start = (): void =>
      stateMachine.betweenEntries((isOpen) => {
        if (isOpen && !this.#isClosed) this.#try(job, job.status!);
      });
    if (stateMachine.hasThread || !needsTrial(job)) start();
    // The trial will block heartbeats. A slow entry makes the followers suspend their elections (rule T6).
    else proposals.proposeAlone(this.#tick(0), true, () => this.#soon(start));
  }

  #hold(job: Job): void {
    this.#forget(job);
    job.status = null;
    this.#afterIndexCheck.push(job);
  }

  /** The estimate of a write's CPU time can be too low. Without a record, every retry would then reset the leader again. */
  #record(job: Job): void {
    const { trials } = this.#host.options;
    if (trials === undefined) return;
    const id = crc32c(job.command.body);
    if (trials.begin(id)) job.journalId = id;
    else
      job.failure ??= overCpuLimit('the platform reset this node in earlier attempts of the write');
  }

  #forget(job: Job): void {
    if (job.journalId !== null) this.#host.options.trials!.end(job.journalId);
    job.journalId = null;
  }

  /** The cluster setting `cpuMs`. A leader applies its own limit before that is set. */
  get #cpuMs(): number {
    const { options, replica } = this.#host;
    return lowestCpuMs([replica.stateMachine.main.settings()['cpuMs'], options.cpuMs]);
  }

  #soon(run: () => void): void {
    this.#host.options.platform.timers.soon(run);
  }

  #try(job: Job, status: LongWrite): void {
    if (!needsTrial(job)) {
      this.#stop(job);
      return;
    }
    const { proposals } = this.#host.replica;
    const { body, scope = '' } = job.command;
    const seed = new Uint8Array(SEED_BYTES);
    this.#host.options.platform.entropy.fill(seed);
    const cpu = this.#cpuMs > 0 ? cpuBudget(this.#cpuMs) : undefined;
    status.maxSteps = Math.min(this.#budgetOf(job.command), cpu?.steps ?? Infinity);
    const startedAt = this.#host.now();
    const run = { steps: status.maxSteps, wall: proposals.wall(), seed };
    const progress = ({ steps, migration }: Progress): void => {
      status.steps = steps;
      if (migration === undefined) return;
      const { sql, ...position } = migration;
      status.sql = shapeOf(sql).slice(0, SQL_CHARACTERS);
      status.migration = position;
    };
    // An action gets little more fuel than it would alone in an entry.
    const fuelSteps = isUserWrite(body[0]) ? run.steps / 2 : run.steps;
    const request = {
      ...run,
      pages: cpu?.pages,
      fuel: longFuel(fuelSteps, this.#cpuMs),
      body,
      scope,
      isMaintenance: isMaintenance(job),
    };
    this.#unshare(job);
    job.sharedAfter = this.#machine.applied.index;
    this.#share(job.sharedAfter, request);
    // The trial may end in the middle of an entry, or before it has been returned.
    this.#discard = this.#machine.trial({ ...request, progress }, (end) =>
      this.#soon(() => this.#tried(job, run, end, this.#host.now() - startedAt)),
    );
  }

  /** Lets the followers run a trial too. */
  #share(after: LogIndex, request: SharedTrial['request']): void {
    this.#host.peering?.trials.share({ database: this.#machine.database.id, after, request });
  }

  /** Makes the followers discard the job's trial. */
  #unshare(job: Job): void {
    if (job.sharedAfter !== null) this.#share(job.sharedAfter, null);
    job.sharedAfter = null;
  }

  #budgetOf({ body, maxSteps: ofToken = Infinity }: Command): number {
    const machine = this.#machine;
    const settings = machine.settings() as ClusterSettings;
    const isOfOperator = ofToken === MAINTENANCE_STEPS || isImportRequest(body);
    const { writeSteps = Infinity } = machine.database.limits;
    const maxSteps = isOfOperator ? ofToken : Math.min(ofToken, writeSteps);
    if (machine.hasThread && !isUserWrite(body[0]))
      return Math.min(maxSteps, longWriteSteps(settings, machine.stats()['pages'] ?? 0));
    return Math.min(
      maxSteps,
      this.#isSlow(body) ? hardStepLimit(settings.slowSteps) : settings.hardSteps,
    );
  }

  #isSlow(body: Uint8Array): boolean {
    return operationIsSlow(body) || (isLoneObject(this.#host) && !isUserWrite(body[0]));
  }

  #tried(job: Job, run: LongRun, end: TrialEnd, ms: number): void {
    if (this.#isClosed) return;
    if (end === null || isPostponement(end.error)) {
      this.#next();
      return;
    }
    job.status!.steps = end.steps;
    if (!needsTrial(job)) {
      this.#stop(job);
      return;
    }
    const error = end.error ? this.#explain(end.error, end.steps, job) : this.#tooSlow(ms);
    // Replicas take the same steps as the trial, unless its module operations have other results by then.
    this.#resolve(job, error ? { error } : { ...run, steps: hardStepLimit(end.steps) }, ms);
  }

  /** A leader with a thread has a clock that measures the trial, which also covers work that is not counted. */
  #tooSlow(ms: number): QuorliteError | null {
    const cpuMs = this.#cpuMs;
    if (cpuMs === 0 || ms <= cpuMs / 2 || !this.#host.replica.stateMachine.hasThread) return null;
    return overCpuLimit(
      `the write took ${Math.round(ms)} ms on the leader, too long for a CPU limit of ${cpuMs} ms`,
    );
  }

  /** Replaces the advice to use `slow` where that would not help. */
  #explain(error: QuorliteError, steps: number, { command, status }: Job): QuorliteError {
    if (isUserWrite(command.body[0])) return error;
    const { maxSteps } = status!;
    const isTokenLimit = maxSteps === command.maxSteps;
    const cpuMs = this.#cpuMs;
    if (error.code !== 'SQL_TIMEOUT' || steps * LONG_FUEL_PER_STEP < longFuel(maxSteps, cpuMs))
      return error;
    if (cpuMs > 0 && (steps < maxSteps || maxSteps === cpuBudget(cpuMs).steps))
      return overCpuLimit(`the write might not finish within the CPU limit of ${cpuMs} ms`);
    if (maxSteps === this.#machine.database.limits.writeSteps)
      return overWriteSteps('write', maxSteps);
    if (!isTokenLimit && !this.#host.replica.stateMachine.hasThread && !this.#isSlow(command.body))
      return error;
    const remedy = isTokenLimit
      ? 'use a token with a higher limit'
      : 'raise the cluster setting slowSteps';
    return new QuorliteError(
      'SQL_TIMEOUT',
      `the write was stopped after ${maxSteps} steps, and nothing was applied`,
      {
        sqliteCode: error.sqliteCode,
        hint: `check it for endless recursion or a missing join condition, send it in smaller pieces, or ${remedy}`,
      },
    );
  }

  /** An abandoned write stays deferred, as after a change of leader, so its retry starts a new trial. */
  #stop(job: Job): void {
    if (job.failure === null) this.#finish(job, 'ABORTED');
    else this.#resolve(job, { error: job.failure });
  }

  #resolve(job: Job, resolution: Resolution, trialMs: number = 0): void {
    const { proposals } = this.#host.replica;
    const { command } = job;
    const isLong = !('error' in resolution);
    this.#forget(job);
    job.isResolved = true;
    job.failure = isLong ? null : resolution.error;
    if (isLong) for (const write of job.writes) write.attempts++;
    else this.#discard?.();
    const isExempt = isLong && isMaintenance(job);
    const extras = {
      database: command.database,
      resolution,
      maxSteps: isExempt ? MAINTENANCE_STEPS : undefined,
    };
    const encoded = isLong
      ? encodeCommand(command, command.body, command.scope, extras, job.order)
      : encodeCommand(command, TICK, undefined, extras, job.order);
    proposals.proposeAlone(encoded, isLong, (outcome) => {
      // Leadership is lost or the node stops, and `close` follows.
      if (outcome.index === 0) return;
      if (isLong) this.#host.replica.trialMs += trialMs;
      for (const write of job.writes) proposals.answer(write, outcome);
      if (!this.#isClosed) this.#finish(job, outcome.ok ? 'applied' : outcome.error.code);
    });
  }

  #finish(job: Job, result: string): void {
    const { id, token, sql, steps, startedAt, migration } = job.status!;
    const ms = Math.round(this.#host.now() - startedAt);
    const what = migration ? { migration: migration.name } : { sql };
    const fields = { id, ...nameOf(this.#machine), token, ...what, ms, steps, result };
    this.#host.options.logger.info('long write finished', fields);
    this.#forget(job);
    // The trial is still there if the write was abandoned, or its command was refused.
    this.#discard?.();
    this.#discard = null;
    // A follower may still be running a write that is committed.
    if (!job.isResolved || job.failure !== null) this.#unshare(job);
    this.#jobs.shift();
    this.#soon(() => this.#next());
  }

  /** Discards the trial, and returns the writes for the next leader. */
  close(): PendingWrite[] {
    this.#isClosed = true;
    if (this.#jobs[0]) this.#forget(this.#jobs[0]);
    this.#discard?.();
    const jobs = [...this.#afterIndexCheck.splice(0), ...this.#jobs.splice(0)];
    return [...jobs.flatMap(({ writes }) => writes), ...this.#postponed.splice(0)];
  }
}

export function overWriteSteps(what: 'write' | 'transaction', steps: number): QuorliteError {
  const message = `the ${what} was stopped after ${steps} steps (limit writeSteps of this database), and nothing was applied`;
  return new QuorliteError('SQL_TIMEOUT', message, {
    sqliteCode: 'SQLITE_INTERRUPT',
    hint: 'send it in smaller pieces, or raise that limit with databases.setLimits',
  });
}

function overCpuLimit(reason: string): QuorliteError {
  return new QuorliteError('SQL_TIMEOUT', `${reason}, and nothing was applied`, {
    sqliteCode: 'SQLITE_INTERRUPT',
    hint: 'send it in smaller pieces, or raise limits.cpu_ms and QUORLITE_CPU_MS of the Durable Objects; if no member is one, raise the cluster setting cpuMs',
  });
}

function isMaintenance({ command }: Job): boolean {
  return command.maxSteps === MAINTENANCE_STEPS;
}

function isWaiting({ done }: PendingWrite): boolean {
  return done !== null;
}

/** Whether a caller still waits for the write, and it may be committed. */
function needsTrial({ failure, writes }: Job): boolean {
  return failure === null && writes.some(isWaiting);
}
