/**
 * The import plan. From the options and the existing schema, it decides whether each object and row
 * is staged, deferred, replacing or skipped.
 */

import type { ImportOptions, ImportTable } from '../../../../client/import-contract.ts';
import { contentTableOf, fts4ContentOf } from '../../../../sql/full-text.ts';
import { foldCase } from '../../../../sql/names.ts';
import { definitionIn } from '../../../../sql/vector-index.ts';
import { didYouMean } from '../../../../util/did-you-mean.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import { SHARING_TABLE } from '../../../../wire/action-tables.ts';
import { objectKey, SYSTEM_TABLES } from '../../../../wire/import-steps.ts';
import { namesIn, type SchemaName } from '../sql/statements.ts';
import { errorAt } from '../table/grid.ts';
import { libsqlShadowTables } from '../vector-indexes.ts';
import { hasKeyAction, replacesOnConflict } from './foreign-keys.ts';
import {
  checkCopiedIndexes,
  type DoubtfulIndex,
  namesBehind,
  rebuildOf,
} from './search-indexes.ts';
import {
  type Definition,
  dependsOnTimeZone,
  isSystem,
  type LiveSchema,
  type Survey,
} from './survey.ts';
import { isOfExtension, shadowOwners } from './virtual-tables.ts';

/** The system tables to which the options `only`, `skip` and `existing` apply. */
const SELECTABLE: readonly string[] = ['quorlite_migrations', SHARING_TABLE];
/** Maximum number of objects listed in a message. */
const NAMED_MAX = 8;

export class Plan {
  readonly survey: Survey;
  readonly live: LiveSchema;
  readonly notes: string[] = [];
  /** The staged schema in creation order, and the shadow tables that receive rows. */
  readonly schema: Definition[] = [];
  readonly emptied: string[] = [];
  /** The statements that rebuild full-text indexes at the end. */
  readonly rebuilds: string[] = [];
  readonly doubtfulIndexes: DoubtfulIndex[] = [];
  /** The table that keeps its definition, and whose rows the final transaction replaces. */
  readonly replacedRows: string | null;
  /** By `objectKey`. */
  readonly replaced: Set<string> = new Set();
  readonly withheld: Set<string> = new Set();
  /**
   * Whether the final transaction follows the input's `PRAGMA foreign_keys` and then checks all keys. Otherwise it
   * enforces them, which has the same effect and does not read other tables.
   */
  readonly followsKeysPragma: boolean;
  readonly #options: ImportOptions;
  readonly #owners: ReadonlyMap<string, string>;
  /** Case-folded names. */
  readonly #only: ReadonlySet<string> | undefined;
  readonly #skipped: Set<string>;
  /** Virtual tables that are imported by copying their shadow tables. */
  readonly #copied = new Set<string>();

  /**
   * Throws `CONFLICT` for names that already exist, `BAD_REQUEST` for unknown names, and `NOT_SUPPORTED` for objects that
   * would be left out.
   */
  constructor(survey: Survey, live: LiveSchema, options: ImportOptions, replacedRows?: string) {
    this.survey = survey;
    this.live = live;
    this.#options = options;
    this.#owners = shadowOwners(survey.objects.values());
    this.#only = options.only && new Set(options.only.map(foldCase));
    this.#skipped = new Set(options.skip?.map(foldCase));
    this.replacedRows =
      replacedRows !== undefined && this.takesTable(replacedRows) ? replacedRows : null;
    this.#refuseUnknownNames();
    this.#skipLibsqlShadows();
    this.#chooseSchema();
    this.#resolveNameConflicts();
    this.#refuseOmissions();
    this.#refuseRowsWithoutTable();
    this.#chooseRebuilt();
    this.#checkCopied();
    this.#noteTimeZone();
    this.#notePlaceholders();
    this.#noteReplacing();
    this.followsKeysPragma =
      survey.script !== null || this.replacedRows !== null || this.#mustNotCascade();
    if (survey.script === null) return;
    this.notes.push(
      `from line ${survey.script.line} on, the input is a script, not a dump: that part runs as one transaction at the end, and other writes wait for it`,
    );
  }

  /** Whether the options include a table or view. */
  takesTable(table: string): boolean {
    const name = this.#owners.get(foldCase(table)) ?? foldCase(table);
    if (isSystem(name) && !SELECTABLE.includes(name)) return SYSTEM_TABLES.has(name);
    const isChosen = this.#only?.has(name) !== false || this.survey.temporary.has(name);
    return isChosen && !this.#skipped.has(name);
  }

  /** Like `takesTable`, for any object. */
  takes({ name, table }: SchemaName): boolean {
    return this.takesTable(table) && !this.#skipped.has(foldCase(name));
  }

  /** Returns null if the table's rows are skipped. */
  routeOf(table: string, isInScript: boolean = false): 'staged' | 'deferred' | null {
    if (!this.takesTable(table)) return null;
    if (isSystem(table)) return 'staged';
    if (this.#isVocabulary(table)) return null;
    if (isInScript) return 'deferred';
    if (this.#copied.has(foldCase(table))) return null;
    const key = objectKey('table', table);
    const created = this.survey.objects.get(key);
    return created?.type === 'table' && created.module === null && !this.withheld.has(key)
      ? 'staged'
      : 'deferred';
  }

  /** The tables to report to the caller. */
  get tables(): ImportTable[] {
    const { objects, createdLater, tallies, temporary } = this.survey;
    const created = [...objects.values(), ...createdLater.values()].filter(
      ({ type }) => type === 'table',
    );
    const names = new Map<string, string>();
    const filled = [...tallies.values()].filter(({ name }) => !temporary.has(foldCase(name)));
    const cleared = this.replacedRows === null ? [] : [{ name: this.replacedRows }];
    for (const { name } of [...created, ...filled, ...cleared])
      if (!names.has(foldCase(name))) names.set(foldCase(name), name);
    return [...names]
      .filter(
        ([table]) =>
          this.takesTable(table) && !table.startsWith('sqlite_') && !this.#owners.has(table),
      )
      .map(([table, name]) => ({
        name,
        action: this.#actionOn(name),
        rows: this.#isVocabulary(table) ? 0 : (tallies.get(this.countedBy(table))?.rows ?? 0),
      }));
  }

  /** Returns the case-folded name of the table whose row count is that of `table`. */
  countedBy(table: string): string {
    const name = foldCase(table);
    if (!this.#copied.has(name)) return name;
    const shadows = ['docsize', 'content', 'rowid'].map((suffix) => `${name}_${suffix}`);
    return shadows.find((shadow) => this.survey.tallies.has(shadow)) ?? shadows[0]!;
  }

  /** Some dumps list the rows of an `fts5vocab` table, which SQLite computes from the index. */
  #isVocabulary(table: string): boolean {
    return this.survey.objects.get(objectKey('table', table))?.module === 'fts5vocab';
  }

  /** Whether appended rows would trigger foreign key actions that they do not trigger in `sqlite3`. */
  #mustNotCascade(): boolean {
    const deletes = [...this.survey.tallies.values()].some(
      ({ name, deletesWithKeysOff }) => deletesWithKeysOff && this.routeOf(name) === 'deferred',
    );
    return deletes && [...this.live.values(), ...this.schema].some(({ sql }) => hasKeyAction(sql));
  }

  #noteTimeZone(): void {
    const { timeZoneLine } = this.survey;
    const places = this.schema
      .filter(({ sql }) => dependsOnTimeZone(sql))
      .slice(0, NAMED_MAX)
      .map(({ type, name }) => `${type} ${name}`);
    if (timeZoneLine !== null) places.push(`line ${timeZoneLine}`);
    if (places.length === 0) return;
    this.notes.push(
      `the cluster's time zone is UTC, and writes of a client in another zone fail on the modifiers 'localtime' and 'utc' in ${places.join(', ')}; use a fixed offset such as '+9 hours', or convert times in the application`,
    );
  }

  #noteReplacing(): void {
    for (const { name, action, rows } of this.tables) {
      const { sql } = this.live.get(objectKey('table', name)) ?? {};
      if (action !== 'append' || rows === 0 || !replacesOnConflict(sql)) continue;
      this.notes.push(
        `table ${name} has ON CONFLICT REPLACE, so an imported row may replace an existing or earlier one`,
      );
    }
  }

  #notePlaceholders(): void {
    for (const { name } of this.schema.filter(({ sql }) => definitionIn(sql) !== null)) {
      this.notes.push(
        `the vector index that the view ${name} defines is not built, because the input does not have its table`,
      );
    }
  }

  #actionOn(table: string): ImportTable['action'] {
    const key = objectKey('table', table);
    if (!this.live.has(key)) return 'create';
    if (table === this.replacedRows) return 'replace';
    return this.replaced.has(key) || this.survey.droppedLater.has(key) ? 'replace' : 'append';
  }

  #refuseUnknownNames(): void {
    const { objects, createdLater, tallies } = this.survey;
    const names = [...objects.values(), ...createdLater.values(), ...tallies.values()].map(
      ({ name }) => name,
    );
    const known = new Set([...names.map(foldCase), ...SELECTABLE]);
    const { only = [], skip = [], name: file } = this.#options;
    const unknown = [...only, ...skip].find((name) => !known.has(foldCase(name)));
    if (unknown === undefined) return;
    throw badRequest(
      `${file} has no table, index, view or trigger named ${unknown}${didYouMean(unknown, names)}`,
    );
  }

  /** A vector index is built from the rows of its table. */
  #skipLibsqlShadows(): void {
    const { objects, createdLater } = this.survey;
    const shadows = libsqlShadowTables([...objects.values(), ...createdLater.values()]);
    for (const shadow of shadows) this.#skipped.add(shadow);
    if (shadows.length === 0) return;
    this.notes.push("libSQL's shadow tables are skipped: vector indexes are rebuilt from the rows");
  }

  /** An object that cannot be imported is left out only if `skip` names it. */
  #refuseOmissions(): void {
    const all = [...this.survey.objects.values()];
    const isLive = ({ type, name }: Definition): boolean => this.live.has(objectKey(type, name));
    const reasons = new Map<Definition, string>();
    for (const object of this.schema) {
      const isAppended = this.withheld.has(objectKey('table', object.table));
      if (isOfExtension(object)) reasons.set(object, `needs the module ${object.module}`);
      else if (isAppended && object.module !== null)
        reasons.set(object, 'is virtual, and cannot be appended to');
      else if (isAppended && !isLive(object))
        reasons.set(object, `cannot be added to ${object.table} by appending rows`);
    }
    // A trigger that uses a missing table would break all writes to its own table.
    const missing = all.filter(
      (object) =>
        object.name === object.table &&
        (!this.takes(object) || reasons.has(object)) &&
        !isLive(object),
    );
    for (const trigger of missing.length > 0 ? this.schema : []) {
      if (trigger.type !== 'trigger') continue;
      const names = namesIn(trigger.sql);
      const needed = missing.find(({ name }) => names.has(foldCase(name)));
      if (needed) reasons.set(trigger, `needs ${needed.name}`);
    }
    if (reasons.size === 0) return;
    const problems = [...reasons].map(([{ type, name }, why]) => `${type} ${name} ${why}`);
    const names = [...(this.#options.skip ?? []), ...[...reasons.keys()].map(({ name }) => name)];
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `the import would be incomplete: ${problems.join('; ')}`,
      { hint: `to import the rest, set \`skip\` to ${names.join(',')}; nothing was imported` },
    );
  }

  #chooseSchema(): void {
    for (const object of this.survey.objects.values()) {
      if (!this.takes(object)) continue;
      const owner = object.type === 'table' ? this.#owners.get(foldCase(object.name)) : undefined;
      if (owner === undefined) this.schema.push(object);
      else if (this.survey.tallies.has(foldCase(object.name))) {
        this.emptied.push(object.name);
        this.#copied.add(owner);
      }
    }
  }

  #resolveNameConflicts(): void {
    const { survey, live } = this;
    const { existing = 'refuse' } = this.#options;
    const isTaken = (key: string): boolean => live.has(key) && this.takes(live.get(key)!);
    const created = this.schema
      .map(({ type, name }) => objectKey(type, name))
      .filter((key) => live.has(key));
    const filled = SELECTABLE.filter((table) => survey.tallies.has(table));
    created.push(...filled.map((table) => objectKey('table', table)).filter(isTaken));
    const dropped = survey.dropped.flatMap(({ type, name }) =>
      [objectKey(type, name)].filter((key) => isTaken(key) && live.get(key)!.type === type),
    );
    const droppedLater = [...survey.droppedLater].filter(isTaken);
    if (existing === 'replace') this.#replace([...created, ...dropped]);
    else if (existing === 'refuse') this.#refuse([...created, ...dropped, ...droppedLater]);
    else {
      this.#refuse(droppedLater);
      for (const key of created) this.withheld.add(key);
    }
    this.#refuseOtherOwners(created);
  }

  #replace(keys: readonly string[]): void {
    const { replaced, live, survey } = this;
    for (const key of keys) replaced.add(key);
    for (const [shadow, owner] of shadowOwners(live.values())) {
      if (replaced.has(objectKey('table', owner))) replaced.add(objectKey('table', shadow));
      else if (replaced.has(objectKey('table', shadow)) && live.has(objectKey('table', shadow))) {
        throw new QuorliteError('CONFLICT', `table ${shadow} holds the data of ${owner}`, {
          retryable: false,
          hint: 'rename it in the input, or exclude it with `skip`',
        });
      }
    }
    for (const [key, { type, name, table }] of live) {
      const isRecreated = survey.objects.has(key) || survey.createdLater.has(key) || isSystem(name);
      if (
        !isRecreated &&
        (keys.includes(key) || survey.droppedLater.has(key)) &&
        this.takesTable(table)
      )
        this.notes.push(`${type} ${name} is dropped, and the input does not recreate it`);
      if (!replaced.has(key) && replaced.has(objectKey('table', table)))
        this.notes.push(`${type} ${name} is dropped with the replaced table ${table}`);
    }
  }

  #refuse(keys: readonly string[]): void {
    if (keys.length === 0) return;
    const taken = [...new Set(keys)].map((key) => this.live.get(key)!);
    const names = taken.slice(0, NAMED_MAX).map(({ type, name }) => `${type} ${name}`);
    const more = taken.length > NAMED_MAX ? ` and ${taken.length - NAMED_MAX} more` : '';
    throw new QuorliteError('CONFLICT', `the database already has ${names.join(', ')}${more}`, {
      retryable: false,
      hint: "set `existing: 'replace'` or `existing: 'append'`, or choose tables with `only` or `skip`",
    });
  }

  /** An index or trigger of another table may have the same name; neither may be lost. */
  #refuseOtherOwners(keys: readonly string[]): void {
    for (const key of keys) {
      const { type, name, table } = this.live.get(key)!;
      const own = this.survey.objects.get(key)?.table ?? table;
      const isDroppedAnyway = name !== table && this.replaced.has(objectKey('table', table));
      if (foldCase(own) === foldCase(table) || isDroppedAnyway) continue;
      throw new QuorliteError(
        'CONFLICT',
        `${type} ${name} belongs to ${table} in the database, but to ${own} in the input`,
        {
          retryable: false,
          hint: 'rename one of them, or exclude it with `skip`',
        },
      );
    }
  }

  /** Rebuild a full-text index if either it or its content is new, but not both. */
  #chooseRebuilt(): void {
    const stays = (key: string): boolean => this.live.has(key) && !this.replaced.has(key);
    const after = new Map(this.schema.map((one) => [objectKey(one.type, one.name), one]));
    for (const [key, one] of this.live) if (stays(key)) after.set(key, one);
    for (const key of this.survey.droppedLater) after.delete(key);
    const hasNewRows = (table: string): boolean => {
      const key = objectKey('table', table);
      const isCleared = this.replacedRows !== null && table === foldCase(this.replacedRows);
      return isCleared || (after.has(key) && !stays(key));
    };
    for (const [key, { name, module, sql }] of after) {
      const content = module === 'fts5' ? contentTableOf(sql) : fts4ContentOf(sql);
      if (content === null) continue;
      const contentKey = objectKey('table', content);
      if (!after.has(contentKey)) continue;
      const isOutdated = stays(key)
        ? namesBehind(content, [...after.values()]).some(hasNewRows)
        : stays(contentKey);
      if (!isOutdated) continue;
      if (module !== 'fts5') {
        throw new QuorliteError(
          'NOT_SUPPORTED',
          `the FTS4 index ${name} would no longer match ${content}, and the nodes cannot rebuild it`,
          {
            hint: 'nothing was changed; restore the whole database, or drop that index in the application first',
          },
        );
      }
      this.rebuilds.push(rebuildOf(name));
      this.notes.push(
        `the full-text index ${name} is rebuilt from ${content} at the end, and other writes wait for it`,
      );
    }
  }

  #checkCopied(): void {
    const created = this.schema.filter(({ type, name }) => {
      const key = objectKey(type, name);
      return !this.withheld.has(key) && !this.survey.droppedLater.has(key);
    });
    const { rebuilds, notes, doubtful } = checkCopiedIndexes(this.survey, created, this.#copied);
    this.rebuilds.push(...rebuilds);
    this.notes.push(...notes);
    this.doubtfulIndexes.push(...doubtful);
  }

  #refuseRowsWithoutTable(): void {
    for (const { name, plainRows, largest } of this.survey.tallies.values()) {
      const key = objectKey('table', name);
      if (
        plainRows === 0 ||
        this.routeOf(name) !== 'deferred' ||
        this.live.has(key) ||
        this.survey.objects.has(key)
      )
        continue;
      const hint = 'create the table first, or exclude it with `skip`';
      throw errorAt(
        this.#options.name!,
        largest.line,
        `there is no table ${name} for these rows`,
        hint,
      );
    }
  }
}
