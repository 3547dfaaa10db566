/** Computes the query plans of statement shapes on demand, and keeps each until the schema changes. */
import type { Timers } from '../../../platform/contract.ts';
import { type Unbound, unboundStatements } from '../../../sql/shape.ts';
import type { DatabaseId } from '../../../wire/databases.ts';
import type { SqlValue } from '../../../wire/value.ts';
import type { NodeService } from '../../contract.ts';
import { shorten } from '../statement-text.ts';
import type { ShapeTotals } from './shape-totals.ts';

/** Maximum statements planned per transaction or script. */
export const PLANNED_STATEMENTS = 5;
const PLAN_TIMEOUT_MS = 1000;
/** Other statements have no plan, and some PRAGMAs take effect when they are compiled. */
const HAS_PLAN = /^(SELECT|WITH|VALUES|INSERT|REPLACE|UPDATE|DELETE)\b/i;
/** What a plan may scan besides the application's tables and its own intermediate results. */
const NO_TABLE = /^(sqlite_|\(|(\d+ )?CONSTANT ROW|\d+-ROW VALUES)| VIRTUAL TABLE /;

export class Plans {
  readonly #core: NodeService;
  readonly #timers: Timers;
  readonly #known = new WeakMap<ShapeTotals, { schemaAt: number; plan: Promise<string> }>();

  constructor(core: NodeService, timers: Timers) {
    this.#core = core;
    this.#timers = timers;
  }

  /** Lines of `EXPLAIN QUERY PLAN`, indented; '' when there is none. */
  of(totals: ShapeTotals): Promise<string> {
    const schemaAt = this.#core.schema?.(totals.database)?.changedAt() ?? Number.NaN;
    let known = this.#known.get(totals);
    if (known?.schemaAt !== schemaAt) {
      known = { schemaAt, plan: this.#plan(totals) };
      this.#known.set(totals, known);
    }
    return known.plan;
  }

  async #plan(totals: ShapeTotals): Promise<string> {
    const statements = totals.samples.flatMap(unboundStatements);
    const planned = statements.filter(({ sql }) => HAS_PLAN.test(sql));
    const lines: string[] = [];
    for (const statement of planned.slice(0, PLANNED_STATEMENTS)) {
      const rows = await this.#explain(totals.database, statement);
      if (rows === null) this.#known.delete(totals);
      else lines.push(...planLines(rows));
    }
    return shorten(lines.join('\n'));
  }

  /** Runs in a later event-loop tick. Returns no rows if the statement does not compile, and null if the node is too busy. */
  #explain(
    database: DatabaseId,
    { sql, parameters }: Unbound,
  ): Promise<readonly (readonly SqlValue[])[] | null> {
    const request = {
      database,
      sql: `EXPLAIN QUERY PLAN ${sql}`,
      params: new Array<null>(parameters).fill(null),
      consistency: 'stale',
      isMaintenance: true,
      timeoutMs: PLAN_TIMEOUT_MS,
    } as const;
    return new Promise((resolve) => {
      this.#timers.soon(() =>
        this.#core.query(request, (error, result) =>
          resolve(result?.rows ?? (error?.retryable ? null : [])),
        ),
      );
    });
  }
}

/** Whether a plan reads a whole table or index, or builds a temporary index from one. */
export function hasScan(plan: string): boolean {
  const intermediate = plan.matchAll(/^ *(?:CO-ROUTINE|MATERIALIZE) (.+)$/gm);
  const results = new Set(Array.from(intermediate, ([, name]) => name));
  const steps = plan.matchAll(/^ *(?:SCAN (.+)|SEARCH (.+) USING AUTOMATIC .+)$/gm);
  const names = Array.from(steps, ([, scanned, indexed]) => scanned ?? indexed!);
  return names.some((name) => !results.has(name) && !NO_TABLE.test(name));
}

function planLines(rows: readonly (readonly SqlValue[])[]): string[] {
  const depths = new Map<unknown, number>();
  return rows.map(([id, parent, , detail]) => {
    const depth = (depths.get(parent) ?? -1) + 1;
    depths.set(id, depth);
    return `${'  '.repeat(depth)}${detail}`;
  });
}
