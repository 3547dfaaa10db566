/**
 * `quorlite migrate up --prefix`: migrates many databases. The only record of progress is each database's own
 * table of migrations, so repeating an attempt or the whole command is safe.
 */
import { setTimeout } from 'node:timers/promises';
import type { CallOptions, Invalidated, MigrateResult } from '../../../client/contract.ts';
import { type DroppedTrigger, describeDroppedTriggers } from '../../../sql/dropped-triggers.ts';
import { oneLine } from '../../../util/control-characters.ts';
import { restarting } from '../../../util/deadline.ts';
import { amendError, asQuorliteError, type QuorliteError } from '../../../util/error.ts';
import { REHEARSAL_PREFIX } from '../../../wire/databases.ts';
import { ExitCode } from '../command.ts';
import { describeError } from '../errors.ts';
import { counted } from '../shell/tally.ts';
import { type Comparer, pendingOf } from './compare.ts';
import { type Cluster, rehearse } from './rehearse.ts';
import { describeInvalidated } from './sharing.ts';

/** The timeout of a database's first attempt. It doubles with each further one. */
const FIRST_ATTEMPT_MS = 2000;
const RETRY_PAUSE_MS = 500;
const PROGRESS_MS = 2000;

export interface Plan {
  readonly prefix: string;
  readonly compare: Comparer;
  readonly concurrency: number;
  readonly isRehearsal: boolean;
  /** Options of a database's last attempt. */
  readonly options: CallOptions & { readonly timeoutMs: number; readonly signal: AbortSignal };
}

interface Task {
  readonly database: string;
  timeoutMs: number;
  /** An attempt that timed out may have applied them since. */
  hadPending: boolean;
}

/** Prints progress and a summary, and resolves to the exit code. */
export async function migrateMany(cluster: Cluster, plan: Plan): Promise<number> {
  return new Rollout(cluster, plan, await databasesWith(cluster, plan.prefix)).run();
}

/** Omits the forks of rehearsals, and the databases that have moved away. */
export async function databasesWith({ client, calls }: Cluster, prefix: string): Promise<string[]> {
  const found = await client.databases.list({ ...calls, prefix });
  const present = found.filter(({ move }) => move?.state !== 'moved');
  return present.map(({ name }) => name).filter((name) => !name.startsWith(REHEARSAL_PREFIX));
}

class Rollout {
  readonly #cluster: Cluster;
  readonly #plan: Plan;
  readonly #total: number;
  /** A database that is busy moves to the end, so that it holds up no other. */
  readonly #queue: Task[];
  #next = 0;
  readonly #counts = { migrated: 0, upToDate: 0, deleted: 0 };
  readonly #failed: { readonly database: string; readonly error: object }[] = [];
  readonly #invalidated: (Invalidated & { readonly database: string })[] = [];
  readonly #droppedTriggers: (DroppedTrigger & { readonly database: string })[] = [];
  /** Set when the cluster itself is unavailable or rejects the token. It stops the run. */
  #fatal: QuorliteError | null = null;

  constructor(cluster: Cluster, plan: Plan, names: readonly string[]) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#total = names.length;
    this.#queue = names.map((database) => ({
      database,
      timeoutMs: FIRST_ATTEMPT_MS,
      hadPending: false,
    }));
  }

  async run(): Promise<number> {
    const { output } = this.#cluster;
    const { prefix, concurrency, isRehearsal } = this.#plan;
    const begun = performance.now();
    const progress = output.json
      ? undefined
      : setInterval(() => output.note(this.#text(), 'dim'), PROGRESS_MS);
    await Promise.all(Array.from({ length: concurrency }, () => this.#work()));
    clearInterval(progress);
    const ms = Math.round(performance.now() - begun);
    const [databases, failed, remaining] = [this.#total, this.#failed, this.#remaining];
    const isComplete = failed.length + remaining === 0;
    const sharing = this.#invalidated.length > 0 && { invalidated: this.#invalidated };
    const triggers = this.#droppedTriggers.length > 0 && { droppedTriggers: this.#droppedTriggers };
    output.result(
      {
        databases,
        ...this.#counts,
        failed,
        ...sharing,
        ...triggers,
        remaining,
        rehearsal: isRehearsal,
        ms,
      },
      () => {
        if (databases === 0) return output.line(`no database has the prefix "${prefix}"`);
        output.line(`${this.#text()} (${ms} ms)`);
        if (isRehearsal) output.line('this was a rehearsal: no database was changed');
        else if (!isComplete) output.line('run the command again to migrate the rest');
      },
    );
    if (this.#fatal !== null)
      throw amendError(this.#fatal, { message: `the run stopped: ${this.#fatal.message}` });
    return isComplete ? ExitCode.ok : ExitCode.failed;
  }

  get #remaining(): number {
    const { migrated, upToDate, deleted } = this.#counts;
    return this.#total - migrated - upToDate - deleted - this.#failed.length;
  }

  get #isStopped(): boolean {
    return this.#fatal !== null || this.#plan.options.signal.aborted;
  }

  #text(): string {
    const { migrated, upToDate, deleted } = this.#counts;
    const verb = this.#plan.isRehearsal ? 'rehearsed' : 'migrated';
    const parts = [
      `${migrated} ${verb}`,
      `${upToDate} up to date`,
      `${this.#failed.length} failed`,
    ];
    if (deleted > 0) parts.push(`${deleted} deleted meanwhile`);
    if (this.#remaining > 0) parts.push(`${this.#remaining} remaining`);
    return `${counted(this.#total, 'database')}: ${parts.join(', ')}`;
  }

  async #work(): Promise<void> {
    while (this.#next < this.#queue.length && !this.#isStopped) {
      const task = this.#queue[this.#next++]!;
      try {
        await this.#attempt(task);
        this.#counts[task.hadPending ? 'migrated' : 'upToDate']++;
      } catch (error) {
        if (!this.#isStopped) await this.#recover(task, asQuorliteError(error));
      }
    }
  }

  #isLastAttempt(task: Task): boolean {
    return task.timeoutMs >= this.#plan.options.timeoutMs;
  }

  async #attempt(task: Task): Promise<void> {
    const { options: last, isRehearsal, compare } = this.#plan;
    const options = this.#isLastAttempt(task) ? last : { ...last, ...restarting(task.timeoutMs) };
    const client = this.#cluster.client.database(task.database);
    try {
      const comparison = await compare(client, options).catch(asRetryable);
      if (pendingOf(comparison).length === 0) return;
      task.hadPending = true;
      const result = isRehearsal
        ? await rehearse(this.#cluster, task.database, comparison, options)
        : await comparison.apply(client, options);
      this.#report(task, result);
    } finally {
      await client.close();
    }
  }

  #report({ database }: Task, { invalidated, droppedTriggers }: Partial<MigrateResult>): void {
    const { output } = this.#cluster;
    if (invalidated) this.#invalidated.push({ database, ...invalidated });
    for (const trigger of droppedTriggers ?? [])
      this.#droppedTriggers.push({ database, ...trigger });
    if (output.json) return;
    if (invalidated) output.note(`${database}: ${describeInvalidated(invalidated)}`, 'warn');
    if (droppedTriggers)
      output.note(`${database}: ${oneLine(describeDroppedTriggers(droppedTriggers))}`, 'warn');
  }

  async #recover(task: Task, error: QuorliteError): Promise<void> {
    const { output } = this.#cluster;
    const { database } = task;
    const exists = await this.#exists(database);
    if (this.#isStopped) return;
    if (!exists) {
      this.#counts.deleted++;
    } else if ((error.retryable || error.outcome === 'unknown') && !this.#isLastAttempt(task)) {
      await setTimeout(RETRY_PAUSE_MS);
      task.timeoutMs *= 2;
      this.#queue.push(task);
    } else {
      this.#failed.push({ database, error: describeError(error) });
      if (!output.json) output.note(`${database}: ${error.code}: ${oneLine(error.message)}`, 'bad');
    }
  }

  /** Also separates a failure of the cluster from that of one database. */
  async #exists(database: string): Promise<boolean> {
    const { client, calls } = this.#cluster;
    const { signal } = this.#plan.options;
    try {
      const [first] = await client.databases.list({ ...calls, signal, prefix: database, limit: 1 });
      return first?.name === database;
    } catch (thrown) {
      const error = asQuorliteError(thrown);
      if (!['RATE_LIMITED', 'OVERLOADED', 'ABORTED'].includes(error.code)) this.#fatal ??= error;
      return true;
    }
  }
}

/** The history is a tiny table, so its read runs out of time only if it has waited for most of the attempt, as during an election. */
function asRetryable(thrown: unknown): never {
  const error = asQuorliteError(thrown);
  throw error.code === 'SQL_TIMEOUT' ? amendError(error, { retryable: true }) : error;
}
