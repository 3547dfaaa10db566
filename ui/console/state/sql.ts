/** Runs what somebody types into the SQL view, and says how many statements are remembered until the page is left. */
import { batch, type Signal, signal } from '@preact/signals';
import { mayRead } from '../../../src/wire/may-read.ts';
import { splitStatements } from '../../../src/wire/sql-statements.ts';
import { Tokens } from '../../../src/wire/sql-tokenizer.ts';
import type { JsonValue } from '../../kit/values.ts';
import type {
  Column,
  ExecuteAnswer,
  Problem,
  QueryAnswer,
  StatementAnswer,
  TxnAnswer,
} from '../logic/api-types.ts';
import { needsOneCall } from '../logic/one-call.ts';
import { type PlanStep, planTree } from '../logic/plan.ts';
import { refreshSchema } from './schema.ts';
import { ApiError, problemIn, refusal, send, signedIn } from './session.ts';

/** How fresh rows must be. */
export type Level = 'linearizable' | 'session' | 'stale' | 'bounded';

/** What one statement gave. */
export interface Outcome {
  readonly sql: string;
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly JsonValue[])[];
  /** Null for reads. */
  readonly rowsAffected: number | null;
  /** Null while it is not known. */
  readonly index: number | null;
  readonly lagMs: number | null;
  readonly ms: number;
  readonly plan: readonly PlanStep[] | null;
  readonly problem: Problem | null;
  /** The write can be asked for again under the same key; null when it cannot. */
  readonly again: (() => void) | null;
}

/** A text that was run. */
export interface Past {
  readonly id: number;
  readonly sql: string;
  readonly at: number;
  readonly failed: boolean;
}

const FIRST_QUERY = 'SELECT name, type FROM sqlite_schema';
/** The text in the editor. */
export const sqlText: Signal<string> = signal(FIRST_QUERY);
/** Something to begin with, where there is no table. */
const FIRST_TABLE = `CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL);
INSERT INTO notes (text) VALUES ('the first row');
SELECT * FROM notes;`;

/** Puts statements into the editor that make a table. */
export function offerFirstTable(): void {
  sqlText.value = FIRST_TABLE;
}

/** For reads. */
export const level: Signal<Level> = signal('linearizable');
/** With `bounded`. */
export const maxLagMs: Signal<number> = signal(1000);
/** Several statements: all or nothing. */
export const together: Signal<boolean> = signal(false);
/** What the newest run gave, statement by statement. */
export const outcomes: Signal<readonly Outcome[]> = signal([]);
/** Ends what runs; null when nothing does. */
export const running: Signal<AbortController | null> = signal(null);
/** Newest first. */
export const past: Signal<readonly Past[]> = signal([]);

/** Texts that are kept. */
const KEPT = 100;
const CHANGES_SCHEMA = /\b(?:create|drop|alter)\b/i;

/** The newest write of this page: what `session` reads must show. */
let written: { readonly index: number; readonly history: string } | null = null;

/** Leaves nothing for the next one who signs in. */
signedIn.subscribe((yes) => {
  if (yes) return;
  batch(() => {
    running.peek()?.abort();
    outcomes.value = [];
    past.value = [];
    // Whose token ended while typing goes on with a new one.
    if (refusal.peek() === '') sqlText.value = FIRST_QUERY;
    written = null;
  });
});

/** The statements in a text. */
export function statementsIn(text: string): string[] {
  const { statements, rest } = splitStatements(text);
  return rest === '' ? [...statements] : [...statements, rest];
}

/** Runs a text: its statements one after the other until one fails, or as one transaction. */
export async function run(text: string): Promise<void> {
  const statements = statementsIn(text);
  if (statements.length === 0 || running.peek() !== null) return;
  const asTransaction = statements.length > 1 && (together.peek() || needsOneCall(statements));
  await follow(text, async (signal) => {
    if (asTransaction) {
      await transaction(statements, signal);
      return;
    }
    for (const sql of statements) {
      if (!(await single(sql, signal))) break;
    }
  });
}

/** Shows the plans of the statements in a text; runs none of them. */
export async function explain(text: string): Promise<void> {
  const statements = statementsIn(text);
  if (statements.length === 0 || running.peek() !== null) return;
  await follow(text, async (signal) => {
    for (const sql of statements) {
      const tokens = new Tokens(sql);
      const isExplain = tokens.take('EXPLAIN', 'QUERY', 'PLAN') || tokens.take('EXPLAIN');
      const bare = isExplain ? sql.slice(tokens.at) : sql;
      const begun = performance.now();
      try {
        const body = { sql: `EXPLAIN QUERY PLAN ${bare}`, consistency: 'stale' };
        const { rows, index } = await send<QueryAnswer>('v1/query', body, { signal });
        add({ sql: bare, begun, index, plan: planTree(rows) });
      } catch (error) {
        add({ sql: bare, begun, problem: problemIn(error) });
        return;
      }
    }
  });
}

async function follow(text: string, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const controller = new AbortController();
  running.value = controller;
  outcomes.value = [];
  const id = (past.peek()[0]?.id ?? 0) + 1;
  try {
    await work(controller.signal);
  } finally {
    batch(() => {
      running.value = null;
      const failed = outcomes.peek().some(({ problem }) => problem !== null);
      const others = past.peek().filter(({ sql }) => sql !== text);
      past.value = [{ id, sql: text, at: Date.now(), failed }, ...others].slice(0, KEPT);
    });
    if (CHANGES_SCHEMA.test(text)) void refreshSchema();
  }
}

type Part = Partial<Omit<Outcome, 'ms'>> & { readonly sql: string; readonly begun: number };

function finished({ begun, ...part }: Part): Outcome {
  return {
    columns: [],
    rows: [],
    rowsAffected: null,
    index: null,
    lagMs: null,
    plan: null,
    problem: null,
    again: null,
    ...part,
    ms: performance.now() - begun,
  };
}

function add(part: Part): void {
  outcomes.value = [...outcomes.value, finished(part)];
}

/** True when it went well. */
async function single(sql: string, signal: AbortSignal): Promise<boolean> {
  if (!mayRead(sql)) return write(sql, signal, newKey());
  const begun = performance.now();
  try {
    const answer = await send<QueryAnswer>('v1/query', { sql, ...freshness() }, { signal });
    const { columns, rows, index, lagMs } = answer;
    // A linearizable answer is the newest there is: how old the clock of this node thinks it may be says nothing.
    add({
      sql,
      begun,
      columns,
      rows,
      index,
      lagMs: level.peek() === 'linearizable' ? null : lagMs,
    });
    return true;
  } catch (error) {
    // One that begins like a read and writes, such as WITH … INSERT.
    if (error instanceof ApiError && error.problem.code === 'SQL_READ_ONLY') {
      return write(sql, signal, newKey());
    }
    add({ sql, begun, problem: problemIn(error) });
    return false;
  }
}

function freshness(): object {
  if (level.peek() === 'bounded') return { consistency: { maxLagMs: maxLagMs.peek() } };
  if (level.peek() !== 'session' || written === null) return { consistency: level.peek() };
  return { consistency: 'session', minIndex: written.index, history: written.history };
}

async function write(sql: string, signal: AbortSignal, key: string): Promise<boolean> {
  const begun = performance.now();
  try {
    const answer = await send<ExecuteAnswer>('v1/execute', { sql }, { signal, key });
    written = answer;
    add({ sql, begun, index: answer.index, ...resultOf(answer) });
    return true;
  } catch (error) {
    const problem = problemIn(error);
    add({ sql, begun, problem, again: retryOf(problem, (next) => write(sql, next, key)) });
    return false;
  }
}

function resultOf({ rowsAffected, columns = [], rows = [] }: StatementAnswer): Partial<Outcome> {
  return { rowsAffected, columns, rows };
}

async function transaction(
  statements: readonly string[],
  signal: AbortSignal,
  key = newKey(),
): Promise<void> {
  const begun = performance.now();
  try {
    const body = { statements: statements.map((sql) => ({ sql })) };
    const answer = await send<TxnAnswer>('v1/txn', body, { signal, key });
    written = answer;
    answer.results.forEach((result, i) => {
      add({ sql: statements[i]!, begun, index: answer.index, ...resultOf(result) });
    });
  } catch (error) {
    const problem = problemIn(error);
    const sql = statements[problem.statement ?? 0]!;
    const again = retryOf(problem, (next) => transaction(statements, next, key));
    add({ sql, begun, problem, again });
  }
}

/** A write whose fate is unknown may be sent again: under its key it happens once. */
function retryOf(
  problem: Problem,
  work: (signal: AbortSignal) => Promise<unknown>,
): (() => void) | null {
  if (problem.outcome !== 'unknown') return null;
  return () => {
    if (running.peek() !== null) return;
    const text = past.peek()[0]?.sql ?? '';
    void follow(text, async (signal) => void (await work(signal)));
  };
}

/** An idempotency key. `crypto.randomUUID` is there in secure contexts only. */
export function newKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
