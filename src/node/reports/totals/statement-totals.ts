/**
 * A server's totals for each statement shape, and its slow query log.
 *
 * Running time is reported by the code that runs a statement: the state machine, a long read, a stream or a transaction's
 * view. Waiting time is the rest of a call's latency, and is never logged as slow.
 */
import type { Platform } from '../../../platform/contract.ts';
import type { Logger } from '../../../platform/logger.ts';
import { hasD1Marker } from '../../../sql/d1-marker.ts';
import { shapeOf } from '../../../sql/shape.ts';
import type { Answer, Recorded } from '../../../state-machine/interactive/transcript.ts';
import { type AdmittedEntry, operationOf } from '../../../state-machine/sessions/admission.ts';
import { isUnresolved } from '../../../state-machine/sessions/deferral.ts';
import type { QuorliteError } from '../../../util/error.ts';
import { type DatabaseId, MAIN_ID } from '../../../wire/databases.ts';
import { FLAG_TRANSCRIPT, Op, runsSql } from '../../../wire/operation.ts';
import {
  type CommandOutcome,
  failureOf,
  type StatementFailure,
  type StatementResult,
} from '../../../wire/result.ts';
import type { NodeService, QueryRequest, WriteRequest } from '../../contract.ts';
import { reportedName } from '../../in-database.ts';
import type { NodeProbe, TimedStep } from '../../metrics/monitor.ts';
import { MAX_SQL_LENGTH, shorten, sqlAt, statementOf } from '../statement-text.ts';
import { costMs, type SlowQuery, worstFirst } from './contract.ts';
import { hasScan, PLANNED_STATEMENTS, Plans } from './plans.ts';
import { type ShapeOwner, ShapeTotals } from './shape-totals.ts';

/** When there are more shapes, the cheapest quarter is dropped. */
const MAX_SHAPES = 1000;
const LISTED_SHAPES = 100;
/** Characters of a statement that determine its shape. They cover an ORM's insert of a thousand rows. */
const SHAPED_LENGTH = 131_072;
/** The cache of shapes by SQL is emptied at this many characters. Each entry counts as at least `ENTRY_LENGTH`. */
const CACHED_LENGTH = 1024 * 1024;
const ENTRY_LENGTH = 256;
/** A write that runs or waits for this long is always counted, and is not sampled. */
const COSTLY_MS = { running: 1, waiting: 100 } as const;
/** Shorter holds of the write lock are what every transaction needs. */
const MIN_HELD_MS = 10;
/** Maximum statements of a lock holder that determine its shape. */
const HOLDER_STATEMENTS = 20;

export interface TotalsOptions {
  readonly platform: Platform;
  readonly logger: Logger;
  /** They may change while the node runs. */
  readonly settings: { readonly slowQueryMs: number };
}

export class StatementTotals implements NodeProbe, ShapeOwner {
  /** The number of lines in the slow query log. */
  slowCount = 0;
  readonly #core: NodeService;
  readonly #options: TotalsOptions;
  readonly #plans: Plans;
  readonly #byShape = new Map<string, ShapeTotals>();
  /** SQL that has compiled, with its shape and the totals that it was last counted in. */
  readonly #bySql = new Map<string, { readonly shape: string; totals?: ShapeTotals }>();
  #cachedLength = 0;
  readonly #runs = new Sampler();
  readonly #waits = new Sampler();

  constructor(core: NodeService, options: TotalsOptions) {
    this.#core = core;
    this.#options = options;
    this.#plans = new Plans(core, options.platform.timers);
  }

  get slowQueryMs(): number {
    return this.#options.settings.slowQueryMs;
  }

  now(): number {
    return this.#options.platform.clock.monotonicMs();
  }

  // Running time.

  tallyOf(database: DatabaseId, sql: string, isCompiled: boolean): ShapeTotals {
    const known = this.#bySql.get(sql);
    if (known?.totals?.database === database && !known.totals.isDropped) return known.totals;
    const totals = this.#findTotals(database, [sql], isCompiled);
    if (known) known.totals = totals;
    return totals;
  }

  applied(entry: AdmittedEntry, database: DatabaseId): void {
    const { input, starts, texts, outcomes, runMs = [] } = entry;
    const costlyMs = Math.min(COSTLY_MS.running, this.slowQueryMs);
    this.#runs.advance(this.now());
    for (let ordinal = 0; ordinal < entry.count; ordinal++) {
      const ms = runMs[ordinal];
      if (ms === undefined) continue;
      runMs[ordinal] = undefined;
      const code = input.bytes[starts[ordinal]!]!;
      // The statements of a commit have been counted in their transaction.
      const isCommit = code === Op.txn && input.bytes[starts[ordinal]! + 1]! & FLAG_TRANSCRIPT;
      if (isCommit || !runsSql(code)) continue;
      const weight = ms >= costlyMs ? 1 : this.#runs.next();
      if (weight === 0) continue;
      const outcome = outcomes[ordinal]!;
      if (isUnresolved(outcome)) continue;
      if (code === Op.execute) {
        const sql = sqlAt(input.bytes, texts[ordinal]!, SHAPED_LENGTH);
        this.#addWrite(database, 'execute', [sql], ms, outcome, weight);
      } else this.wrote(database, operationOf(entry, ordinal), ms, outcome, weight);
    }
  }

  wrote(
    database: DatabaseId,
    operation: Uint8Array,
    ms: number,
    outcome: CommandOutcome,
    weight: number = 1,
  ): void {
    const statement = statementOf({ operation }, true, String, SHAPED_LENGTH);
    if (statement?.texts?.length)
      this.#addWrite(database, statement.op, statement.texts, ms, outcome, weight);
  }

  #addWrite(
    database: DatabaseId,
    op: string,
    texts: readonly string[],
    ms: number,
    outcome: CommandOutcome,
    weight: number,
  ): void {
    const code = failureOf(outcome)?.code;
    const totals = this.#totalsOf(database, texts, code === undefined);
    totals.add(op, ms, rowsOf(resultsOf(outcome)), code, weight);
  }

  ranStep(database: DatabaseId, { statement, arrivedAt, runMs }: TimedStep, answer: Answer): void {
    const [code, results] = 'code' in answer ? [answer.code, []] : [undefined, answer];
    const sql = sqlAt(statement.bytes, 0, SHAPED_LENGTH);
    const totals = this.tallyOf(database, sql, code === undefined);
    totals.add('transaction', runMs, rowsOf(results), code);
    totals.waitMs += Math.max(0, this.now() - arrivedAt - runMs);
  }

  held(database: DatabaseId, since: number, statements: readonly Recorded[], code?: string): void {
    const ms = this.now() - since;
    if (ms < Math.min(MIN_HELD_MS, this.slowQueryMs)) return;
    const first = statements.slice(0, HOLDER_STATEMENTS);
    const texts = first.map(({ bytes }) => sqlAt(bytes, 0, SHAPED_LENGTH));
    this.#totalsOf(database, ['BEGIN', ...texts], false).held(ms, code);
  }

  // Waiting time.

  begun(database: DatabaseId, arrivedAt: number): void {
    const totals = this.tallyOf(database, 'BEGIN IMMEDIATE', true);
    totals.count++;
    totals.lastAt = this.now();
    totals.waitMs += totals.lastAt - arrivedAt;
  }

  /** A query has completed after `ms`, or a stream has opened. */
  waitedToRead(
    request: QueryRequest,
    ms: number,
    error: QuorliteError | null,
    isStream: boolean,
  ): void {
    const totals = this.tallyOf(request.database ?? MAIN_ID, request.sql, error === null);
    const hasRun = !isStream && !error?.retryable;
    totals.waitMs += Math.max(0, ms - (hasRun ? totals.lastMs : 0));
  }

  /** A write has completed after `ms`, at the monotonic time `now`. */
  waitedToWrite(request: WriteRequest, ms: number, now: number, outcome: CommandOutcome): void {
    if (!runsSql(request.code)) return;
    this.#waits.advance(now);
    const weight = ms >= COSTLY_MS.waiting ? 1 : this.#waits.next();
    if (weight === 0) return;
    const texts = statementOf(request, true, String, SHAPED_LENGTH)?.texts;
    if (!texts?.length) return;
    const totals = this.#totalsOf(request.database ?? MAIN_ID, texts, !failureOf(outcome));
    totals.waitMs += weight * Math.max(0, ms - (outcome.index > 0 ? totals.lastMs : 0));
  }

  // The shapes.

  #totalsOf(database: DatabaseId, texts: readonly string[], isCompiled: boolean): ShapeTotals {
    if (texts.length === 1) return this.tallyOf(database, texts[0]!, isCompiled);
    return this.#findTotals(database, texts, isCompiled);
  }

  #findTotals(database: DatabaseId, texts: readonly string[], isCompiled: boolean): ShapeTotals {
    const byShape = new Map(texts.map((sql) => [this.#shapeOf(sql, isCompiled), sql]));
    const shape = shorten([...byShape.keys()].join('; '));
    const key = `${database} ${shape}`;
    let totals = this.#byShape.get(key);
    if (totals !== undefined) return totals;
    if (this.#byShape.size >= MAX_SHAPES) this.#dropCheapest();
    // A long statement has long lists, and gets the plan of short ones.
    const samples = [...byShape]
      .filter(([one]) => one !== 'BEGIN')
      .slice(0, PLANNED_STATEMENTS)
      .map(([one, sql]) => (sql.length > MAX_SQL_LENGTH ? one.replaceAll('…', '?') : sql));
    totals = new ShapeTotals(this, database, shape, samples);
    this.#byShape.set(key, totals);
    return totals;
  }

  #shapeOf(sql: string, isCompiled: boolean): string {
    const known = this.#bySql.get(sql);
    if (known !== undefined) return known.shape;
    // D1's dialect compiles strings in double quotes.
    const shape = shapeOf(sql, isCompiled && !hasD1Marker(sql), SHAPED_LENGTH);
    if (!isCompiled || sql.length > SHAPED_LENGTH) return shape;
    if (this.#cachedLength > CACHED_LENGTH) {
      this.#bySql.clear();
      this.#cachedLength = 0;
    }
    this.#bySql.set(sql, { shape });
    this.#cachedLength += Math.max(sql.length, ENTRY_LENGTH);
    return shape;
  }

  #dropCheapest(): void {
    const cheapestFirst = [...this.#byShape].sort(([, a], [, b]) => costMs(a) - costMs(b));
    for (const [key, totals] of cheapestFirst.slice(0, MAX_SHAPES / 4)) this.#drop(key, totals);
  }

  #drop(key: string, totals: ShapeTotals): void {
    totals.isDropped = true;
    this.#byShape.delete(key);
  }

  // Reports.

  /** Logs the line when its plan is known. The caller may be in the middle of a log entry. */
  slow(totals: ShapeTotals, op: string, ms: number, code: string | undefined): void {
    const { logger } = this.#options;
    const database = this.#nameOf(totals);
    const fields = { op, database, ms: Math.round(ms), code, shape: totals.shape };
    this.slowCount++;
    void Promise.resolve(totals)
      .then((one) => this.#plans.of(one))
      .catch(() => '')
      .then((plan) => logger.warn('slow query', { ...fields, plan: plan || undefined }));
  }

  /** The costliest shapes, worst first. Forgets those of deleted databases. */
  async list(): Promise<SlowQuery[]> {
    const databases = this.#core.inside?.replica.stateMachine.databases;
    for (const [key, totals] of this.#byShape)
      if (totals.database && !databases?.get(totals.database)) this.#drop(key, totals);
    const costliest = [...this.#byShape.values()].sort((a, b) => costMs(b) - costMs(a));
    const listed = costliest.slice(0, LISTED_SHAPES).map((totals) => this.#describe(totals));
    return (await Promise.all(listed)).sort(worstFirst);
  }

  async #describe(totals: ShapeTotals): Promise<SlowQuery> {
    const database = this.#nameOf(totals);
    const plan = await this.#plans.of(totals);
    const { shape, count, rows, slowCount } = totals;
    const origin = this.#options.platform.clock.wallMs() - this.now();
    return {
      shape,
      ...(database !== undefined && { databaseId: totals.database, database }),
      count,
      totalMs: rounded(totals.totalMs),
      maxMs: rounded(totals.maxMs),
      waitMs: rounded(totals.waitMs),
      lockMs: rounded(totals.lockMs),
      rows,
      scans: hasScan(plan),
      plan,
      lastAt: Math.round(origin + totals.lastAt),
      slowCount,
      lastSlowAt: slowCount && Math.round(origin + totals.lastSlowAt),
    };
  }

  #nameOf({ database }: ShapeTotals): string | undefined {
    return reportedName(this.#core.inside?.replica.stateMachine, database);
  }
}

/** Finding the shape of a write costs as much as a small write, so a node that has many counts only some. */
class Sampler {
  static readonly #EXACT_PER_SECOND = 1000;
  /** A prime, so that the samples do not follow the cycle of an application. */
  static readonly #STRIDE = 211;
  #second = 0;
  #exact = 0;
  #skipped = 0;

  advance(now: number): void {
    const second = Math.floor(now / 1000);
    if (second !== this.#second) this.#exact = 0;
    this.#second = second;
  }

  /** The number of writes that the next one stands for; 0 if it is left out. */
  next(): number {
    if (++this.#exact <= Sampler.#EXACT_PER_SECOND) return 1;
    this.#skipped = (this.#skipped + 1) % Sampler.#STRIDE;
    return this.#skipped === 0 ? Sampler.#STRIDE : 0;
  }
}

function resultsOf(outcome: CommandOutcome): readonly (StatementResult | StatementFailure)[] {
  if (!outcome.ok) return [];
  const { result } = outcome;
  if (result.type === 'statement') return [result.result];
  return result.type === 'statements' ? result.results : [];
}

function rowsOf(results: readonly (StatementResult | StatementFailure)[]): number {
  let rows = 0;
  for (const result of results)
    if (!('error' in result)) rows += Math.max(result.rowsAffected, result.rows?.length ?? 0);
  return rows;
}

function rounded(ms: number): number {
  return Math.round(ms * 1000) / 1000;
}
