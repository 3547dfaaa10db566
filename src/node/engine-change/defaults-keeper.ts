/** Before an engine switch, rewrites the rows whose values it would change (`changed-defaults.ts`), one database at a time. */
import type { Engine } from '../../../wasm/engine.ts';
import { quotedName } from '../../sql/names.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { asQuorliteError } from '../../util/error.ts';
import { backoff } from '../../util/retry.ts';
import { cleaningOperation } from '../../wire/cleaning.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { reportedName } from '../in-database.ts';
import type { Node } from '../node.ts';
import { type ChangedDefault, changedDefaults, hasChangedRows } from './changed-defaults.ts';
import { isLeading, LeaderWork } from './leader-work.ts';
import { rewriteSteps } from './rewrite-steps.ts';

const RETRY_MS = [2000, 600_000] as const;

/** The columns of one database that still need a rewrite. */
interface Pending {
  readonly machine: StateMachine;
  readonly columns: ChangedDefault[];
  failure?: {
    readonly text: string;
    readonly count: number;
    readonly retryAt: number;
  };
}

export class DefaultsKeeper {
  readonly #node: Node;
  readonly #target: Engine;
  readonly #pending = new Map<DatabaseId, Pending>();
  #isRunning = false;

  constructor(node: Node, target: Engine) {
    this.#node = node;
    this.#target = target;
  }

  /** Called for each new schema that the target can use, and with undefined for any other. */
  inspect(id: DatabaseId, machine: StateMachine | undefined): void {
    this.#pending.delete(id);
    if (machine === undefined || machine.lacksEngine) return;
    try {
      const columns = changedDefaults(machine, this.#target);
      if (columns.length > 0) this.#pending.set(id, { machine, columns });
    } catch (error) {
      // The schema is damaged for both engines, so it has no values to keep.
      const fields = { database: reportedName(machine, id), reason: (error as Error).message };
      this.#node.options.logger.warn('column defaults not compared', fields);
    }
  }

  /** A database whose rows cannot be rewritten. */
  get problem(): { readonly database: DatabaseId; readonly text: string } | null {
    for (const [database, { failure }] of this.#pending)
      if (failure) return { database, text: failure.text };
    return null;
  }

  /** Continues the work, and returns the number of unfinished databases. A dry run writes nothing. */
  step(isDryRun: boolean): number {
    if (isDryRun) return 0;
    if (!this.#isRunning && this.#pending.size > 0 && isLeading(this.#node)) {
      this.#isRunning = true;
      void this.#round(new LeaderWork(this.#node)).finally(() => {
        this.#isRunning = false;
      });
    }
    return this.#pending.size;
  }

  async #round(work: LeaderWork): Promise<void> {
    for (const [id, pending] of [...this.#pending]) {
      const { failure, machine, columns } = pending;
      if (failure && this.#node.now() < failure.retryAt) continue;
      try {
        for (; columns.length > 0; columns.shift()) await this.#keep(work, machine, columns[0]!);
        if (this.#pending.get(id) === pending) this.#pending.delete(id);
      } catch (error) {
        if (work.isAbandoned) return;
        const text = problemText(machine, columns[0]!, asQuorliteError(error).message);
        const count = (failure?.count ?? 0) + 1;
        const retryAt = this.#node.now() + backoff(RETRY_MS, count);
        pending.failure = { text, count, retryAt };
        if (text !== failure?.text)
          this.#node.options.logger.warn('engine not switched yet', { reason: text });
      }
    }
  }

  async #keep(work: LeaderWork, machine: StateMachine, column: ChangedDefault): Promise<void> {
    const { id } = machine.database;
    try {
      for await (const step of rewriteSteps(column, (sql, params) => work.query(id, sql, params)))
        await work.write(id, cleaningOperation(step));
    } catch (error) {
      // The application may have rewritten the rows itself.
      if (work.isAbandoned || hasChangedRows(machine, this.#target, column)) throw error;
    }
  }
}

function problemText(machine: StateMachine, changed: ChangedDefault, reason: string): string {
  const [table, column] = [changed.table, changed.column].map(quotedName);
  const name = reportedName(machine, machine.database.id);
  const where = name === undefined ? '' : `in the database "${name}", `;
  return `${where}it would change ${column} in older rows of table ${table}, and rewriting them failed (${reason}): run UPDATE ${table} SET ${column} = ${column}`;
}
