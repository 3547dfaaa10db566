/**
 * The slow query log: records statement shapes and plans, and retains the most recent. A stalled
 * disk makes thousands of statements slow together, so analysis and planning are rate-limited.
 */
import type { Platform } from '../../platform/contract.ts';
import type { LogFields, Logger } from '../../platform/logger.ts';
import { shapeOf, type Unbound, unboundStatements } from '../../sql/shape.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { NodeService, WriteRequest } from '../contract.ts';
import { reportedName } from '../in-database.ts';
import { REQUEST_ROUND_TRIPS } from '../peers/link-timeouts.ts';
import { type LoggedStatement, shorten, statementOf } from './statement-text.ts';

const MAX_SHAPES = 100;
const SHAPES_PER_SECOND = 100;
/** Each this many characters of SQL cost one more unit of the shape budget. */
const SHAPE_CHARACTERS = 1000;
const PLANS_PER_SECOND = 10;
/** Maximum distinct statements planned per transaction or script. */
const PLANNED_STATEMENTS = 5;
const PLAN_TIMEOUT_MS = 1000;
/** Other statements have no plan, and some PRAGMAs take effect when they are compiled. */
const HAS_PLAN = /^(SELECT|WITH|VALUES|INSERT|REPLACE|UPDATE|DELETE)\b/i;

/** Statistics of the slow runs of one statement shape in one database. */
export interface SlowQuery {
  readonly shape: string;
  /** The database's id and name. Both are absent for `main`. */
  readonly databaseId?: DatabaseId | undefined;
  readonly database?: string | undefined;
  count: number;
  /** The runs that a slow or distant link between nodes explains. */
  linkCount: number;
  totalMs: number;
  maxMs: number;
  /** Milliseconds since 1970. */
  lastAt: number;
  /** Lines of `EXPLAIN QUERY PLAN`, indented; '' when there is none. */
  plan: string;
}

export class SlowQueries {
  readonly #core: NodeService;
  readonly #platform: Platform;
  readonly #logger: Logger;
  /** Least recently slow first. */
  readonly #byShape = new Map<string, SlowQuery>();
  #budget = { second: -1, shapes: 0, plans: 0 };

  constructor(core: NodeService, platform: Platform, logger: Logger) {
    this.#core = core;
    this.#platform = platform;
    this.#logger = logger;
  }

  /** Sorted by total time, descending. Forgets the statements of deleted databases. */
  list(): SlowQuery[] {
    const databases = this.#core.inside?.replica.stateMachine.databases;
    for (const [key, { databaseId }] of this.#byShape)
      if (databaseId && databases?.get(databaseId) === undefined) this.#byShape.delete(key);
    return [...this.#byShape.values()].sort((a, b) => b.totalMs - a.totalMs);
  }

  /** Logs a slow statement. `fields` include its duration. */
  async note(what: LoggedStatement | WriteRequest, fields: LogFields): Promise<void> {
    const second = Math.floor(this.#platform.clock.monotonicMs() / 1000);
    if (second !== this.#budget.second)
      this.#budget = { second, shapes: SHAPES_PER_SECOND, plans: PLANS_PER_SECOND };
    const texts = this.#budget.shapes-- > 0 ? textsOf(what) : [];
    for (const { length } of texts) this.#budget.shapes -= Math.floor(length / SHAPE_CHARACTERS);
    const { database = MAIN_ID } = what;
    const query =
      texts.length > 0
        ? this.#count(database, texts, Number(fields['ms']), fields['code'] === undefined)
        : undefined;
    if (query && this.#budget.plans-- > 0) query.plan = await this.#plan(database, texts);
    this.#logger.warn('slow query', {
      ...fields,
      shape: query?.shape,
      plan: query?.plan || undefined,
    });
  }

  #count(
    databaseId: DatabaseId,
    texts: readonly string[],
    ms: number,
    isCompiled: boolean,
  ): SlowQuery {
    const shape = shorten([...new Set(texts.map((text) => shapeOf(text, isCompiled)))].join('; '));
    const key = `${databaseId} ${shape}`;
    const database = reportedName(this.#core.inside?.replica.stateMachine, databaseId);
    const query = this.#byShape.get(key) ?? {
      shape,
      ...(database !== undefined && { databaseId, database }),
      count: 0,
      linkCount: 0,
      totalMs: 0,
      maxMs: 0,
      lastAt: 0,
      plan: '',
    };
    query.count++;
    if (this.#isDueToLink(ms)) query.linkCount++;
    query.totalMs += ms;
    query.maxMs = Math.max(query.maxMs, ms);
    query.lastAt = this.#platform.clock.wallMs();
    this.#byShape.delete(key);
    this.#byShape.set(key, query);
    if (this.#byShape.size > MAX_SHAPES) this.#byShape.delete(this.#byShape.keys().next().value!);
    return query;
  }

  #isDueToLink(ms: number): boolean {
    const node = this.#core.inside;
    return (
      !!node?.replica.slowLink || ms < REQUEST_ROUND_TRIPS * (node?.timeouts?.quorumRttMs ?? 0)
    );
  }

  async #plan(database: DatabaseId, texts: readonly string[]): Promise<string> {
    const statements = texts.flatMap(unboundStatements).filter(({ sql }) => HAS_PLAN.test(sql));
    const different = [...new Map(statements.map((one) => [shapeOf(one.sql, true), one])).values()];
    const lines: string[] = [];
    for (const statement of different.slice(0, PLANNED_STATEMENTS)) {
      lines.push(...planLines(await this.#explain(database, statement)));
    }
    return shorten(lines.join('\n'));
  }

  /** Runs in a later event-loop tick. Returns no rows if the statement does not compile. */
  #explain(
    database: DatabaseId,
    { sql, parameters }: Unbound,
  ): Promise<readonly (readonly SqlValue[])[]> {
    const request = {
      database,
      sql: `EXPLAIN QUERY PLAN ${sql}`,
      params: new Array<null>(parameters).fill(null),
      consistency: 'stale',
      timeoutMs: PLAN_TIMEOUT_MS,
    } as const;
    return new Promise((resolve) => {
      this.#platform.timers.soon(() =>
        this.#core.query(request, (_, result) => resolve(result?.rows ?? [])),
      );
    });
  }
}

function textsOf(what: LoggedStatement | WriteRequest): readonly string[] {
  if ('operation' in what) return statementOf(what, true, String)?.texts ?? [];
  return what.sql ? [what.sql] : [];
}

function planLines(rows: readonly (readonly SqlValue[])[]): string[] {
  const depths = new Map<unknown, number>();
  return rows.map(([id, parent, , detail]) => {
    const depth = (depths.get(parent) ?? -1) + 1;
    depths.set(id, depth);
    return `${'  '.repeat(depth)}${detail}`;
  });
}
