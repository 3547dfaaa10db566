/** Runs the scripts of the SQL view, and holds their results. */
import { bytesToHex } from '@noble/hashes/utils.js';
import { batch, computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import { mayRead } from '../../../src/sql/may-read.ts';
import { splitStatements } from '../../../src/sql/statements.ts';
import { Tokens } from '../../../src/sql/tokenizer.ts';
import { controlOf } from '../../../src/state-machine/interactive/control.ts';
import type { JsonValue } from '../../kit/values.ts';
import type {
  Column,
  ExecuteResponse,
  Problem,
  QueryResponse,
  StatementResponse,
  TxnResponse,
  Written,
} from '../logic/api-types.ts';
import { type PlanStep, planTree } from '../logic/plan.ts';
import { partsOf } from '../logic/script.ts';
import { currentTab, remember, tabs } from './queries.ts';
import { refreshSchema } from './schema.ts';
import { ApiError, localRead, NOT_SENT, problemIn, send, signedIn } from './session.ts';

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
  /** Nothing of the statement's transaction was applied. */
  readonly isRolledBack: boolean;
  /** Retries the write with the same idempotency key. Null if no retry is offered. */
  readonly again: (() => void) | null;
}

export const level: Signal<Level> = signal('linearizable');
/** Applies to the level `bounded`. */
export const maxLagMs: Signal<number> = signal(1000);
/** Whether to run several statements as one transaction. */
export const together: Signal<boolean> = signal(false);
/** The results of the latest run, by query tab. */
const results: Signal<ReadonlyMap<number, readonly Outcome[]>> = signal(new Map());
export const outcomes: ReadonlySignal<readonly Outcome[]> = computed(
  () => results.value.get(currentTab.value) ?? [],
);
export const running: Signal<AbortController | null> = signal(null);
/** The query tab of the latest run. */
let runningTab = 0;

const CHANGES_SCHEMA = /\b(?:create|drop|alter)\b/i;

/** This tab's last write, which `session` reads must include. */
let written: Written | null = null;

/** Clears all state on sign-out. */
signedIn.subscribe((yes) => {
  if (yes) return;
  batch(() => {
    running.peek()?.abort();
    results.value = new Map();
    written = null;
  });
});

export function statementsIn(text: string): string[] {
  const { statements, rest } = splitStatements(text);
  return rest === '' ? [...statements] : [...statements, rest];
}

/** Runs the statements and transactions of a script in order, until one fails. */
export async function run(text: string): Promise<void> {
  const statements = statementsIn(text);
  if (statements.length === 0 || running.peek() !== null) return;
  const parts = partsOf(statements, together.peek());
  await track(text, async (signal) => {
    if ('error' in parts) {
      const hint = 'nothing was run; a transaction must begin and end within one run';
      const problem = { ...NOT_SENT, detail: parts.error, hint };
      add({ sql: parts.sql, begun: performance.now(), problem });
      return;
    }
    for (const { mode, statements } of parts) {
      const succeeded = await (mode === 'single'
        ? single(statements[0]!, signal)
        : (mode === 'atomic' ? transaction : interactive)(statements, signal));
      if (!succeeded) break;
    }
  });
}

/** Shows the query plans without running the statements. */
export async function explain(text: string): Promise<void> {
  const statements = statementsIn(text);
  if (statements.length === 0 || running.peek() !== null) return;
  await track(text, async (signal) => {
    for (const sql of statements) {
      if (controlOf(sql) !== null) continue;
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

/** `text` is '' for a retry, which the history leaves out. */
async function track(text: string, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const controller = new AbortController();
  running.value = controller;
  runningTab = currentTab.peek();
  show([]);
  try {
    await work(controller.signal);
  } finally {
    running.value = null;
    if (text !== '')
      remember(
        text,
        shownSoFar().some(({ problem }) => problem !== null),
      );
    if (signedIn.peek() && (text === '' || CHANGES_SCHEMA.test(text)))
      void refreshSchema(written ?? undefined);
  }
}

function shownSoFar(): readonly Outcome[] {
  return results.peek().get(runningTab) ?? [];
}

/** Also frees the results of closed tabs. */
function show(shown: readonly Outcome[]): void {
  const all = [...results.peek(), [runningTab, shown] as const];
  results.value = new Map(all.filter(([tab]) => tabs.peek().some(({ id }) => id === tab)));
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
    isRolledBack: false,
    ...part,
    ms: performance.now() - begun,
  };
}

function add(part: Part): void {
  show([...shownSoFar(), finished(part)]);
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
  return localRead(written);
}

async function write(sql: string, signal: AbortSignal, key: string): Promise<boolean> {
  const begun = performance.now();
  try {
    const response = await send<ExecuteResponse>('v1/execute', { sql }, { signal, key });
    written = response;
    add({ sql, begun, index: response.index, ...resultOf(sql, response) });
    return true;
  } catch (error) {
    const problem = problemIn(error);
    add({ sql, begun, problem, again: retryOf(problem, (next) => write(sql, next, key)) });
    return false;
  }
}

function resultOf(sql: string, response: StatementResponse): Partial<Outcome> {
  const { rowsAffected, columns = [], rows = [] } = response;
  const isRead = rowsAffected === 0 && columns.length > 0 && mayRead(sql);
  return { rowsAffected: isRead ? null : rowsAffected, columns, rows };
}

async function transaction(
  statements: readonly string[],
  signal: AbortSignal,
  key = newKey(),
): Promise<boolean> {
  const begun = performance.now();
  try {
    const body = { statements: statements.map((sql) => ({ sql })) };
    const response = await send<TxnResponse>('v1/txn', body, { signal, key });
    written = response;
    const { index } = response;
    const done = statements.map((sql, i) =>
      finished({ sql, begun, index, ...resultOf(sql, response.results[i]!) }),
    );
    show([...shownSoFar(), ...done]);
    return true;
  } catch (error) {
    const problem = problemIn(error);
    const sql = statements[problem.statement ?? 0]!;
    const again = retryOf(problem, (next) => transaction(statements, next, key));
    add({ sql, begun, problem, again, isRolledBack: problem.outcome === 'not-applied' });
    return false;
  }
}

/** Runs a block from BEGIN to COMMIT or ROLLBACK. Results appear only when its outcome is known. */
async function interactive(block: readonly string[], signal: AbortSignal): Promise<boolean> {
  const done: Outcome[] = [];
  const last = block.at(-1)!;
  let path = '';
  let sql = block[0]!;
  let begun = performance.now();
  const rollBack = (): Promise<unknown> =>
    // The leader also rolls back a transaction that stays idle.
    send(path, undefined, { method: 'DELETE' }).catch(() => {});
  try {
    const { mode } = controlOf(sql) as { mode?: string };
    const { id } = await send<{ id: string }>('v1/transactions', { mode }, { signal });
    path = `v1/transactions/${id}`;
    for (sql of block.slice(1, -1)) {
      begun = performance.now();
      const response = await send<StatementResponse>(`${path}/execute`, { sql }, { signal });
      done.push(finished({ sql, begun, ...resultOf(sql, response) }));
    }
  } catch (error) {
    if (path !== '') await rollBack();
    const problem = { ...problemIn(error), outcome: 'not-applied' } as const;
    add({ sql, begun, problem, isRolledBack: true });
    return false;
  }
  if (controlOf(last)?.verb === 'rollback') {
    await rollBack();
    const all = [...done, finished({ sql: last, begun })];
    show([...shownSoFar(), ...all.map((outcome) => ({ ...outcome, isRolledBack: true }))]);
    return true;
  }
  const key = newKey();
  async function commit(next: AbortSignal): Promise<boolean> {
    try {
      const response = await send<TxnResponse>(`${path}/commit`, {}, { signal: next, key });
      if (response.index > 0) written = response;
      show([
        ...shownSoFar(),
        ...done,
        finished({ sql: last, begun, index: response.index || null }),
      ]);
      return true;
    } catch (error) {
      const problem = problemIn(error);
      add({ sql: last, begun, problem, again: retryOf(problem, commit) });
      return false;
    }
  }
  return commit(signal);
}

/** A write with an unknown outcome is safe to retry under its idempotency key. */
function retryOf(
  problem: Problem,
  work: (signal: AbortSignal) => Promise<unknown>,
): (() => void) | null {
  if (problem.outcome !== 'unknown') return null;
  return () => {
    if (running.peek() !== null) return;
    void track('', async (signal) => void (await work(signal)));
  };
}

/** Returns an idempotency key. `crypto.randomUUID` exists only in secure contexts. */
export function newKey(): string {
  return bytesToHex(crypto.getRandomValues(new Uint8Array(16)));
}
