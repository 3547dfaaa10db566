/** The phases of one import, and its progress reports. */

import type {
  ImportOptions,
  ImportPlan,
  ImportProgress,
  ImportResult,
} from '../../../client/import-contract.ts';
import { D1_MARKER, withD1Marker } from '../../../sql/d1-marker.ts';
import { crc32c } from '../../../util/crc32c.ts';
import { amendError, asQuorliteError, type QuorliteError } from '../../../util/error.ts';
import {
  type Begin,
  KEEPS_COUNTERS,
  objectKey,
  REPLACES_ALL,
  rowsKey,
  STAGED,
} from '../../../wire/import-steps.ts';
import type { ClusterClient, UnfinishedImport } from './cluster-client.ts';
import {
  checkForeignKeys,
  checkIndexedRowids,
  countStaged,
  refersToDeferred,
} from './load/checks.ts';
import { checkGeneratedValues } from './load/generated-values.ts';
import { probe } from './load/probe-schema.ts';
import { cannotResume, sendSlices, slicesOf } from './load/slices.ts';
import { stepsOf } from './load/steps.ts';
import type { OpenInput } from './open-source.ts';
import { refuseLeftovers, refuseUndropped } from './plan/leftovers.ts';
import { Plan } from './plan/plan.ts';
import { checkReplacedRows } from './plan/replaced-rows.ts';
import {
  type ClusterCapacity,
  doesNotFit,
  exceedsMaxBytes,
  limitsOf,
} from './plan/required-settings.ts';
import { type LiveSchema, Survey } from './plan/survey.ts';

/** Appending this many rows adds a note that other writes will wait. */
const MANY_APPENDED = 100_000;

export interface JobOptions {
  readonly cluster: ClusterClient;
  readonly reading: OpenInput;
  readonly options: ImportOptions;
  readonly id: string;
  /** The unfinished attempt to resume. */
  readonly earlier: UnfinishedImport | null;
}

export class Job {
  readonly publicPlan: ImportPlan;
  isPublishing = false;
  readonly #parts: JobOptions;
  readonly #plan: Plan;
  readonly #pragmas: readonly string[];
  readonly #begin: Begin;
  readonly #totalRows: number;
  #settings: ClusterCapacity['settings'];
  #sent = { slices: 0, resumedRows: 0 };
  #staged = new Map<string, number>();
  #checksKeysLater = false;

  /** Reads the whole input without writing anything. */
  static async plan(parts: JobOptions): Promise<Job> {
    const { cluster, reading, options, earlier } = parts;
    const live = await cluster.schema();
    let survey = await surveyOf(parts, live);
    if (survey.looksBackTo !== null) survey = await surveyOf(parts, live, survey.looksBackTo);
    const plan = new Plan(survey, live, options, reading.replacedRows);
    if (REPLACES_ALL in options) {
      if (reading.format === 'sqlite') refuseLeftovers(plan);
      else refuseUndropped(plan);
    }
    if (plan.replacedRows !== null)
      await checkReplacedRows(cluster, live, plan.replacedRows, reading);
    // Most of the pages in use may be those of the earlier attempt.
    const usedPages = earlier ? 0 : await cluster.usedPages();
    let settings = await cluster.settings();
    const limits = limitsOf(plan, { settings, usedPages }, String);
    const isTooLarge = limits.some(({ setting }) => setting === 'maxPageCount');
    // An empty patch returns the cluster's values, which the database's limits do not lower.
    if (isTooLarge) settings = await cluster.settings({});
    return new Job(parts, plan, await pragmasOf(parts, plan), { settings, usedPages });
  }

  private constructor(
    parts: JobOptions,
    plan: Plan,
    pragmas: readonly string[],
    capacity: ClusterCapacity,
  ) {
    const { name, format, preview, notes = [] } = parts.reading;
    this.#parts = parts;
    this.#plan = plan;
    this.#pragmas = pragmas;
    this.#settings = capacity.settings;
    const schema = plan.schema.map(
      ({ sql, line }) => ({ type: 'statement', sql: this.#inDialect(sql), line }) as const,
    );
    const checksum = crc32c(new TextEncoder().encode(JSON.stringify([schema, [...plan.withheld]])));
    this.#begin = {
      type: 'begin',
      id: parts.id,
      name: name.slice(-200),
      checksum,
      schema,
      emptied: plan.emptied,
      isFromFile: format === 'sqlite',
    };
    const rowsTo = (route: string): number =>
      [...plan.survey.tallies.values()].reduce(
        (sum, one) => sum + (plan.routeOf(one.name) === route ? one.rows : 0),
        0,
      );
    const appended = rowsTo('deferred');
    this.#totalRows = rowsTo('staged') + appended;
    if (appended >= MANY_APPENDED && plan.survey.script === null) {
      plan.notes.push(
        `${appended} rows are inserted in one transaction at the end, and other writes wait for it`,
      );
    }
    const limits = limitsOf(plan, capacity, (line) => this.#placeOf(line));
    this.publicPlan = {
      format,
      tables: plan.tables,
      limits,
      notes: [...notes, ...plan.notes],
      preview,
    };
  }

  /** The cluster creates the schema and rolls it back. */
  async dryRun(): Promise<ImportResult> {
    if (this.publicPlan.limits.length === 0) await this.#create(true);
    return { ...this.publicPlan, resumedRows: 0, index: null };
  }

  async begin(): Promise<void> {
    const { cluster, options, earlier } = this.#parts;
    const { limits } = this.publicPlan;
    if (limits.length > 0) {
      if (!options.raiseLimits) throw doesNotFit(limits);
      // An empty patch returns the cluster's value. If the database has less, `needs` could lower it for all others.
      const size = limits.find(({ setting }) => setting === 'maxPageCount');
      if (size && (await cluster.settings({}))['maxPageCount']! > size.is)
        throw exceedsMaxBytes(size);
      this.#settings = await cluster.settings(
        Object.fromEntries(limits.map(({ setting, needs }) => [setting, needs])),
      );
    }
    if (earlier === null) await this.#create(false);
    else if (earlier.slices === 0 && earlier.checksum !== this.#begin.checksum)
      throw cannotResume();
  }

  async load(): Promise<void> {
    const { cluster, reading, id, earlier } = this.#parts;
    const { checksum } = this.#begin;
    const steps = stepsOf(cluster, this.#plan, this.#pragmas, reading.parts(), (sql) =>
      this.#inDialect(sql),
    );
    const slices = slicesOf(steps, id, checksum, this.#settings['entryBytes']!);
    this.#sent = await sendSlices(cluster, slices, earlier ?? { slices: 0, checksum }, (rows) =>
      this.#reportProgress('loading', rows),
    );
  }

  async check(): Promise<void> {
    const { cluster, reading, options } = this.#parts;
    const plan = this.#plan;
    this.#reportProgress('checking');
    this.#staged = await countStaged(cluster, plan, this.#begin.isFromFile === true);
    await checkIndexedRowids(cluster, plan, this.#staged);
    if (this.#begin.isFromFile) await checkGeneratedValues(cluster, plan, reading);
    if (options.allowDangling) return;
    this.#checksKeysLater = plan.followsKeysPragma || (await refersToDeferred(cluster, plan));
    if (!this.#checksKeysLater) await checkForeignKeys(cluster, plan);
  }

  async publish(): Promise<ImportResult> {
    const { cluster, id, options } = this.#parts;
    const plan = this.#plan;
    this.#reportProgress('publishing');
    this.isPublishing = true;
    const { counts, index } = await cluster.send({
      type: 'publish',
      id,
      slices: this.#sent.slices,
      replaced: plan.replacedRows === null ? [...plan.replaced] : [rowsKey(plan.replacedRows)],
      withheld: [...plan.withheld],
      untouched: [...plan.live.values()].flatMap((one) =>
        one.type === 'table' && !plan.takes(one) ? [one.name] : [],
      ),
      isScript: plan.followsKeysPragma || options.allowDangling === true,
      checksKeys: this.#checksKeysLater,
      keepsCounters: KEEPS_COUNTERS in options,
    });
    const tables = this.publicPlan.tables.map((table) => {
      const counted = plan.countedBy(table.name);
      return { ...table, loaded: (this.#staged.get(counted) ?? 0) + (counts.get(counted) ?? 0) };
    });
    return { ...this.publicPlan, tables, resumedRows: this.#sent.resumedRows, index };
  }

  /** Sweeps the staging data, and returns notes on objects that do not work. */
  async finish(): Promise<string[]> {
    const { cluster, id } = this.#parts;
    const { schema, survey } = this.#plan;
    const staged = new Set(schema.map(({ type, name }) => objectKey(type, name)));
    const notes = await probe(cluster, (key) => staged.has(key) || survey.createdLater.has(key));
    await cluster.sweep(id);
    return notes;
  }

  /** Rewrites an error from the cluster with the input's table names and line numbers. */
  located(thrown: unknown): QuorliteError {
    const error = asQuorliteError(thrown, 'not-applied');
    const place = error.offset === undefined ? '' : `${this.#placeOf(error.offset)}: `;
    const replacedRows = this.#plan.replacedRows;
    const leavesOrphans =
      replacedRows !== null && error.sqliteCode === 'SQLITE_CONSTRAINT_FOREIGNKEY';
    return amendError(error, {
      hint: leavesOrphans
        ? `with these rows in ${replacedRows}, a child row would have no parent: correct the file or the child table, or set \`allowDangling\``
        : error.hint,
      message: place + error.message.replaceAll(STAGED, '').replaceAll(D1_MARKER, ''),
      offset: undefined,
      constraint: undefined,
    });
  }

  async #create(isTrial: boolean): Promise<void> {
    try {
      await this.#parts.cluster.send({ ...this.#begin, isTrial });
    } catch (thrown) {
      const error = this.located(thrown);
      const dialect = error.message.includes('no such column: "') ? 'set `dialect` to d1, ' : '';
      const hint = error.code.startsWith('SQL_')
        ? `${dialect}change it in the input, or exclude it with \`skip\`; nothing was imported`
        : error.hint;
      throw amendError(error, { outcome: 'not-applied', hint });
    }
  }

  #inDialect(sql: string): string {
    return this.#parts.options.dialect === 'd1' ? withD1Marker(sql) : sql;
  }

  #placeOf(line: number): string {
    const { name, format, placeOf } = this.#parts.reading;
    if (line === 0) return name;
    if (placeOf !== undefined) return placeOf(line);
    return format === 'sqlite' ? `${name}, row ${line}` : `${name}:${line}`;
  }

  #reportProgress(phase: ImportProgress['phase'], rows: number = this.#totalRows): void {
    this.#parts.options.onProgress?.({ phase, rows, totalRows: this.#totalRows });
  }
}

async function surveyOf(
  { reading, options }: JobOptions,
  live: LiveSchema,
  plainParts?: number,
): Promise<Survey> {
  const survey = new Survey(reading.name, live, plainParts);
  for await (const part of reading.parts()) {
    survey.take(part);
    options.onProgress?.({ phase: 'reading', rows: survey.rows, totalRows: null });
  }
  survey.end(reading.preview !== undefined);
  return survey;
}

/** Preserves an existing `user_version` or `application_id` unless tables are replaced. */
async function pragmasOf(
  { cluster, options }: JobOptions,
  { survey, notes }: Plan,
): Promise<string[]> {
  const pragmas: string[] = [];
  for (const name of ['user_version', 'application_id']) {
    const value = Number(survey.pragmas.get(name)) | 0;
    const own = value === 0 ? 0 : await cluster.number(`PRAGMA ${name}`);
    if (value === own) continue;
    if (options.only === undefined && (own === 0 || options.existing === 'replace'))
      pragmas.push(`PRAGMA ${name} = ${value}`);
    else notes.push(`${name} stays ${own}; the input has ${value}`);
  }
  return pragmas;
}
