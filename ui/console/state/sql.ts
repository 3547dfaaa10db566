/** The SQL view's state: runs statements, and holds their results and an in-memory history. */
import { batch, type Signal, signal } from '@preact/signals';
import { mayRead } from '../../../src/wire/may-read.ts';
import { splitStatements } from '../../../src/wire/sql-statements.ts';
import { Tokens } from '../../../src/wire/sql-tokenizer.ts';
import type { JsonValue } from '../../kit/values.ts';
import type {
  Column,
  ExecuteResponse,
  Problem,
  QueryResponse,
  StatementResponse,
  TxnResponse,
} from '../logic/api-types.ts';
import { needsTransaction } from '../logic/needs-transaction.ts';
import { type PlanStep, planTree } from '../logic/plan.ts';
import { refreshSchema } from './schema.ts';
import { ApiError, problemIn, refusal, send, signedIn } from './session.ts';

/** The read consistency level. */
export type Level = 'linearizable' | 'session' | 'stale' | 'bounded';

/** The result of one statement. */
export interface Outcome {
  readonly sql: string;
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly JsonValue[])[];
  /** Null for reads. */
  readonly rowsAffected: number | null;
  /** Null if unknown. */
  readonly index: number | null;
  readonly lagMs: number | null;
  readonly ms: number;
  readonly plan: readonly PlanStep[] | null;
  readonly problem: Problem | null;
  /** Retries the write with the same idempotency key. Null if no retry is offered. */
  readonly again: (() => void) | null;
}

export interface HistoryItem {
  readonly id: number;
  readonly sql: string;
  readonly at: number;
  readonly failed: boolean;
}

const FIRST_QUERY = 'SELECT name, type FROM sqlite_schema';
/** The editor's content. */
export const sqlText: Signal<string> = signal(FIRST_QUERY);
/** An example for an empty database. */
const FIRST_TABLE = `CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL);
INSERT INTO notes (text) VALUES ('the first row');
SELECT * FROM notes;`;

export function offerFirstTable(): void {
  sqlText.value = FIRST_TABLE;
}

export const level: Signal<Level> = signal('linearizable');
/** Applies to the level `bounded`. */
export const maxLagMs: Signal<number> = signal(1000);
/** Whether to run several statements as one transaction. */
export const together: Signal<boolean> = signal(false);
/** The results of the latest run. */
export const outcomes: Signal<readonly Outcome[]> = signal([]);
export const running: Signal<AbortController | null> = signal(null);
/** Newest first. */
export const sqlHistory: Signal<readonly HistoryItem[]> = signal([]);

const MAX_HISTORY = 100;
const CHANGES_SCHEMA = /\b(?:create|drop|alter)\b/i;

/** This tab's last write, which `session` reads must include. */
let written: { readonly index: number; readonly history: string } | null = null;

/** Clears all state on sign-out. */
signedIn.subscribe((yes) => {
  if (yes) return;
  batch(() => {
    running.peek()?.abort();
    outcomes.value = [];
    sqlHistory.value = [];
    // Preserve the editor's content if the token expired, so that work continues after signing in.
    if (refusal.peek() === '') sqlText.value = FIRST_QUERY;
    written = null;
  });
});

export function statementsIn(text: string): string[] {
  const { statements, rest } = splitStatements(text);
  return rest === '' ? [...statements] : [...statements, rest];
}

/** Runs the statements in order until one fails, or as one transaction. */
export async function run(text: string): Promise<void> {
  const statements = statementsIn(text);
  if (statements.length === 0 || running.peek() !== null) return;
  const asTransaction = statements.length > 1 && (together.peek() || needsTransaction(statements));
  await track(text, async (signal) => {
    if (asTransaction) {
      await transaction(statements, signal);
      return;
    }
    for (const sql of statements) {
      if (!(await single(sql, signal))) break;
    }
  });
}

/** Shows the query plans without running the statements. */
export async function explain(text: string): Promise<void> {
  const statements = statementsIn(text);
  if (statements.length === 0 || running.peek() !== null) return;
  await track(text, async (signal) => {
    for (const sql of statements) {
      const tokens = new Tokens(sql);
      const isExplain = tokens.take('EXPLAIN', 'QUERY', 'PLAN') || tokens.take('EXPLAIN');
      const bare = isExplain ? sql.slice(tokens.at) : sql;
      const begun = performance.now();
      try {
        const body = { sql: `EXPLAIN QUERY PLAN ${bare}`, consistency: 'stale' };
        const { rows, index } = await send<QueryResponse>('v1/query', body, { signal });
        add({ sql: bare, begun, index, plan: planTree(rows) });
      } catch (error) {
        add({ sql: bare, begun, problem: problemIn(error) });
        return;
      }
    }
  });
}

async function track(text: string, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const controller = new AbortController();
  running.value = controller;
  outcomes.value = [];
  const id = (sqlHistory.peek()[0]?.id ?? 0) + 1;
  try {
    await work(controller.signal);
  } finally {
    batch(() => {
      running.value = null;
      const failed = outcomes.peek().some(({ problem }) => problem !== null);
      const others = sqlHistory.peek().filter(({ sql }) => sql !== text);
      sqlHistory.value = [{ id, sql: text, at: Date.now(), failed }, ...others].slice(
        0,
        MAX_HISTORY,
      );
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

/** Returns true on success. */
async function single(sql: string, signal: AbortSignal): Promise<boolean> {
  if (!mayRead(sql)) return write(sql, signal, newKey());
  const begun = performance.now();
  try {
    const response = await send<QueryResponse>('v1/query', { sql, ...freshness() }, { signal });
    const { columns, rows, index, lagMs } = response;
    // A linearizable result is current, so the node's lag estimate is irrelevant.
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
    // The statement starts like a read but writes, such as `WITH … INSERT`.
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
    const response = await send<ExecuteResponse>('v1/execute', { sql }, { signal, key });
    written = response;
    add({ sql, begun, index: response.index, ...resultOf(response) });
    return true;
  } catch (error) {
    const problem = problemIn(error);
    add({ sql, begun, problem, again: retryOf(problem, (next) => write(sql, next, key)) });
    return false;
  }
}

function resultOf({ rowsAffected, columns = [], rows = [] }: StatementResponse): Partial<Outcome> {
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
    const response = await send<TxnResponse>('v1/txn', body, { signal, key });
    written = response;
    response.results.forEach((result, i) => {
      add({ sql: statements[i]!, begun, index: response.index, ...resultOf(result) });
    });
  } catch (error) {
    const problem = problemIn(error);
    const sql = statements[problem.statement ?? 0]!;
    const again = retryOf(problem, (next) => transaction(statements, next, key));
    add({ sql, begun, problem, again });
  }
}

/** A write with an unknown outcome is safe to retry under its idempotency key. */
function retryOf(
  problem: Problem,
  work: (signal: AbortSignal) => Promise<unknown>,
): (() => void) | null {
  if (problem.outcome !== 'unknown') return null;
  return () => {
    if (running.peek() !== null) return;
    const text = sqlHistory.peek()[0]?.sql ?? '';
    void track(text, async (signal) => void (await work(signal)));
  };
}

/** Returns an idempotency key. `crypto.randomUUID` exists only in secure contexts. */
export function newKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
