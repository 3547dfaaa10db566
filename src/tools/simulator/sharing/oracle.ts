/**
 * Knows the state at every log index. From the cluster, it takes only the order of the writes and the version of the
 * definition. It replays the writes on the model, which must allow each call and give the cluster's rows.
 */
import { readAll } from '../../../features/devices/offline/replica-reads.ts';
import type { StateMachine } from '../../../state-machine/contract.ts';
import { must } from '../../../util/assert.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { demand } from '../contract.ts';
import { definitionOf, USERS } from './application.ts';
import { markersIn } from './markers.ts';
import {
  applyCall,
  type Call,
  copyOf,
  linesOf,
  NO_TABLES,
  refusalOf,
  type State,
  type Tables,
  visibleTo,
} from './model.ts';

const ALL_SHARED = { ...definitionOf(1).tables, notices: { columns: ['id', 'text', 'draft'] } };

export class Oracle {
  /** Whether the journal may lose its end. */
  expectsRestore = false;
  /** Each call with the number of steps that preceded it. */
  readonly #calls = new Map<string, { readonly call: Call; readonly steps: number }>();
  readonly #serverWrites = new Map<string, (tables: Tables) => void>();
  /** The applied writes, each with the tables after it. */
  readonly #journal: { readonly id: string; readonly tables: Tables }[] = [];
  /** All states, including those between two writes of an entry. */
  readonly #steps: State[] = [{ version: 0, tables: NO_TABLES }];
  readonly #states = new Map<LogIndex, State>();
  /** The markers that each user was entitled to at some log index. */
  readonly #revealed = new Map(USERS.map((user) => [user, new Set<string>()]));
  /** The calls that must never be applied, each with the reason. */
  readonly #excluded = new Map<string, string>();
  #index: LogIndex = 0;
  #hash = '';
  #lastNumber = 0;

  get latest(): State {
    return this.#steps.at(-1)!;
  }

  nextNumber(): number {
    return ++this.#lastNumber;
  }

  addCall(call: Call): void {
    this.#calls.set(call.call, { call, steps: this.#steps.length });
  }

  addServerWrite(id: string, apply: (tables: Tables) => void): void {
    this.#serverWrites.set(id, apply);
  }

  stateAt(index: LogIndex): State {
    const state = this.#states.get(index);
    demand(state, () => `a device is at index ${index}, which no member has applied`);
    return state;
  }

  /** The version of the definition at `index`; 0 if it is unknown. */
  versionAt(index: LogIndex): number {
    return this.#states.get(index)?.version ?? 0;
  }

  isApplied(id: string): boolean {
    return this.#journal.some((write) => write.id === id);
  }

  /** Those of the calls that are applied must be so in this order. */
  demandOrder(ids: readonly string[]): void {
    const applied = this.#journal.map(({ id }) => id).filter((id) => ids.includes(id));
    const expected = ids.filter((id) => applied.includes(id));
    demand(`${applied}` === `${expected}`, `the calls ${expected} were applied as ${applied}`);
  }

  mayKnow(user: string, marker: string): boolean {
    return must(this.#revealed.get(user)).has(marker);
  }

  /** The call must not be applied, now or later. */
  exclude(id: string, reason: string): void {
    demand(!this.isApplied(id), () => `call ${id} is applied, although ${reason}`);
    this.#excluded.set(id, reason);
  }

  /** Checks that some state since the call justifies its rejection, and returns the reason. */
  explainRejection(id: string, code: string): string {
    const { call, steps } = must(this.#calls.get(id));
    this.exclude(id, `it was rejected with ${code}`);
    if (code === 'CONFLICT' && call.action !== 'ping') return 'a rejected key or a row count';
    const reason = this.#steps
      .slice(steps - 1)
      .map((state) => refusalOf(call, state))
      .find(Boolean);
    demand(
      reason && code === 'FORBIDDEN',
      () => `nothing explains ${code} for ${JSON.stringify(call)}`,
    );
    return reason;
  }

  /** Call it between the entries of every member. */
  observe(machine: StateMachine): void {
    const { index } = machine.applied;
    if (index <= this.#index) return;
    const hash = machine.databaseHash();
    if (hash !== this.#hash) this.#follow(machine);
    this.#index = index;
    this.#hash = hash;
    this.#states.set(index, this.latest);
  }

  #follow(machine: StateMachine): void {
    const where = `at index ${machine.applied.index}`;
    const names = readAll(machine, 'SELECT name FROM sqlite_schema').flat();
    const select = (columns: string, table: string): unknown[][] =>
      names.includes(table) ? readAll(machine, `SELECT ${columns} FROM ${table}`) : [];
    const version = Number(select('version', 'quorlite_sharing')[0]?.[0] ?? 0);
    const journal = select('id, user', 'journal') as [string, string][];
    const found = Object.entries(ALL_SHARED).flatMap(([table, { columns }]) =>
      select(columns.join(), table).map((row) => lineOf(table, row)),
    );

    const lost = this.#journal.splice(journal.length);
    demand(lost.length === 0 || this.expectsRestore, `writes are lost ${where}`);
    this.#steps.push({ version, tables: this.#journal.at(-1)?.tables ?? NO_TABLES });
    for (const [id, user] of journal.slice(this.#journal.length)) this.#replay(id, user, where);
    demandRows(`the cluster ${where}`, found, this.latest.tables);
    for (const [user, revealed] of this.#revealed) {
      const visible = JSON.stringify(visibleTo(user, this.latest));
      for (const marker of markersIn(visible)) revealed.add(marker);
    }
  }

  #replay(id: string, user: string, where: string): void {
    const tables = copyOf(this.latest.tables);
    const call = this.#calls.get(id)?.call;
    const what = `${JSON.stringify(call ?? id)} took effect ${where}`;
    demand(!this.isApplied(id), `${what} for the second time`);
    demand(!this.#excluded.has(id), `${what}, although ${this.#excluded.get(id)}`);
    if (call === undefined) must(this.#serverWrites.get(id))(tables);
    else {
      const refusal = refusalOf(call, this.latest);
      demand(user === call.user, `as a call of ${user}, ${what}`);
      demand(refusal === null, `despite ${refusal}, ${what}`);
      applyCall(call, tables, 'cluster');
    }
    this.#journal.push({ id, tables });
    this.#steps.push({ ...this.latest, tables });
  }
}

/** A row of SQLite in the form of `linesOf`. */
export function lineOf(table: string, row: readonly unknown[]): string {
  const values = row.map((value) => (value instanceof Uint8Array ? value.length : value));
  return `${table} ${JSON.stringify(values)}`;
}

export function demandRows(what: string, found: readonly string[], tables: Tables): void {
  const missing = new Set(linesOf(tables));
  const surplus = found.filter((line) => !missing.delete(line));
  demand(
    surplus.length + missing.size === 0,
    () => `${what} differs from the model: it has {${surplus}}, and lacks {${[...missing]}}`,
  );
}
