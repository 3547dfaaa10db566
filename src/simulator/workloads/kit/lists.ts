/** Lists in rows, for the workloads that transact on them: the statements, random transactions, and the verdict. */
import type { Random } from '../../../runtime/virtual/random.ts';
import type { ErrorCode } from '../../../wire/error.ts';
import type { Statement } from '../../../wire/operation.ts';
import { History } from '../../checkers/history.ts';
import { checkListAppend, type ListStep } from '../../checkers/list-append.ts';
import type { WorkloadContext } from '../../contract.ts';
import type { Actor } from './actor.ts';
import { eventually } from './attempt.ts';
import { demandGood } from './oracles.ts';

const KEYS = [0, 1, 2, 3];
/** Guards watch whole tables: with one, they would never have to tell two apart. */
const TABLES = [0, 1];

/** The lists of one workload, and all that was done to them. */
export class Lists {
  readonly #context: WorkloadContext;
  readonly #name: string;
  readonly #history = new History<readonly ListStep[], readonly ListStep[]>();
  #values = 0;

  /** `name` begins the names of its tables. */
  constructor(context: WorkloadContext, name: string) {
    this.#context = context;
    this.#name = name;
  }

  async setup(): Promise<void> {
    const tables = TABLES.map((key) => `CREATE TABLE ${this.table(key)} (key PRIMARY KEY, list);`);
    const rows = KEYS.map((key) => `INSERT INTO ${this.table(key)} VALUES (${key}, '');`);
    await this.#context.connect().batch([...tables, ...rows].join('\n'));
  }

  table(key: number): string {
    return `${this.#name}_${key % TABLES.length}`;
  }

  /** Up to four steps, of which about the share `appends` append. */
  plan(random: Random, appends: number): ListStep[] {
    return Array.from({ length: random.between(1, 4) }, () => {
      const key = random.pick(KEYS);
      return random.chance(appends) ? { key, value: ++this.#values } : { key };
    });
  }

  /** A read answers one row with the column `list`. */
  sqlOf(step: ListStep): string {
    const table = this.table(step.key);
    return 'value' in step
      ? `UPDATE ${table} SET list = list || ' ${step.value}' WHERE key = ${step.key}`
      : `SELECT list FROM ${table} WHERE key = ${step.key}`;
  }

  /** Records a transaction, whose `call` tells its steps as they went. */
  record(
    actor: Actor,
    what: string,
    steps: readonly ListStep[],
    call: () => Promise<readonly ListStep[]>,
    expected?: readonly ErrorCode[],
  ): Promise<unknown> {
    return actor.record(what, this.#history, steps, call, expected);
  }

  /** A random transaction by `txn`. Some end in a statement that fails. */
  transact(actor: Actor): Promise<unknown> {
    const steps = this.plan(actor.random, 0.6);
    const statements: Statement[] = steps.map((step) => ({ sql: this.sqlOf(step) }));
    const fails = actor.random.chance(0.1);
    if (fails) statements.push({ sql: this.failing(actor.random) });
    const call = async (): Promise<ListStep[]> => {
      const results = await actor.db.txn(statements);
      return steps.map((step, at) => stepWith(step, results[at]!.rows[0]?.['list']));
    };
    return this.record(actor, 'txns', steps, call, fails ? ['SQL_CONSTRAINT'] : []);
  }

  /** Spoils a list, and then breaks a constraint. */
  failing(random: Random, conflicts: readonly string[] = ['ABORT', 'FAIL', 'ROLLBACK']): string {
    const table = this.table(random.pick(KEYS));
    return `UPDATE OR ${random.pick(conflicts)} ${table} SET list = list || ' 0', key = 9`;
  }

  /** A linearizable read of all lists in one statement. */
  read(actor: Actor): Promise<unknown> {
    return this.record(actor, 'reads', [], () => this.#readAll(actor.db));
  }

  async check(): Promise<void> {
    const db = this.#context.connect();
    const last = this.#history.begin([]);
    last.ok(await eventually(this.#context, 'a read', () => this.#readAll(db)));
    demandGood(checkListAppend(this.#history.calls));
  }

  async #readAll(db: Actor['db']): Promise<ListStep[]> {
    const { rows } = await db.queryRaw(`SELECT ${KEYS.map((key) => `(${this.sqlOf({ key })})`)}`);
    return KEYS.map((key) => stepWith({ key }, rows[0]![key]));
  }
}

/** The step as it went: a read with the list that `text` holds. */
export function stepWith(step: ListStep, text: unknown): ListStep {
  if ('value' in step) return step;
  return { key: step.key, list: String(text).split(' ').slice(1).map(Number) };
}
