/**
 * Finds out whether a write's conflict clause can evade a trigger. In SQLite, REPLACE deletes rows without their DELETE
 * triggers, and a write's clause overrides the conflict resolution of the statements in its triggers.
 *
 * This depends on the statement and the schema. SQLite's compiler supplies the facts: when the write is compiled with OR FAIL,
 * the constraints that fail are those which its clause governs. `strict-run.ts` finds out whether a run does evade one.
 */
import type { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { moduleOf } from '../../sql/full-text.ts';
import { foldCase, quotedName } from '../../sql/names.ts';
import { unquoted } from '../../sql/tokenizer.ts';
import { type CompiledStep, type Constraint, compiledSteps } from './compiled-steps.ts';
import { type IsRequired, isNeverNull } from './never-null.ts';
import {
  inForm,
  SKIP_DUPLICATES,
  type StrictForm,
  trapDuplicates,
  upsertForm,
} from './strict-form.ts';
import {
  assignedBy,
  parseTrigger,
  resolutionsIn,
  type Trigger,
  type TriggerWrite,
  type Words,
  type WriteHead,
  withClause,
  wordsOf,
  writeHeadOf,
} from './write-syntax.ts';

export interface Evasion {
  readonly clause: 'REPLACE' | 'IGNORE' | 'FAIL';
  readonly trigger: string;
  /** The write as it was sent, and its strict form. */
  readonly sql: string;
  readonly strictSql: string;
  /** False if FAIL in the schema can keep rows after a violated constraint. */
  readonly failsAtomically: boolean;
  /** The names of the constraints that only the write itself checks. */
  readonly ownConstraints: ReadonlySet<string>;
}

interface Column {
  readonly name: string;
  /** It is NOT NULL, or the rowid. */
  readonly isRequired: boolean;
  readonly isGenerated: boolean;
  readonly byDefault: Words | null;
}

const SCHEMA =
  "SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE type IN ('table', 'trigger')";

/** Valid for one schema version, and one state of the connection's settings. */
export class ConflictClauses {
  readonly #inspector: Inspector;
  readonly #triggers = new Map<string | null, Trigger>();
  /** CREATE statements by case-folded name. */
  readonly #tables = new Map<string, string>();
  readonly #columns = new Map<string, Column[]>();

  constructor(inspector: Inspector) {
    this.#inspector = inspector;
    inspector.each(SCHEMA, (at) => {
      const [type, name, table, sql] = at.row() as [string, string, string, string];
      if (type === 'table') this.#tables.set(foldCase(name), sql);
      else this.#triggers.set(name, parseTrigger(name, table, sql));
    });
  }

  /** `sql` is what SQLite compiled for the caller's text `given`. Throws `SqlError`. */
  evasionBy(sql: string, given: string): Evasion | null {
    const head = this.#triggers.size === 0 ? null : writeHeadOf(sql);
    if (head === null || head.verb === 'delete') return null;
    // ABORT and ROLLBACK can only make a write fail as a whole.
    if (head.clause === 'abort' || head.clause === 'rollback') return null;
    const byTable = head.clause === '' ? this.#evadedByTable(sql, head) : undefined;
    if (head.clause === '' && byTable === undefined) return null;
    const [own, ...steps] = compiledSteps(this.#inspector, withClause(sql, head, 'fail'));
    const fired = this.#triggersOf(steps);
    const direct = head.clause === 'replace' ? this.#evadedByReplace(head, own!, fired) : byTable;
    const nested = head.clause === '' ? undefined : this.#evadedInSteps(sql, head, steps, fired);
    const trigger = direct ?? nested;
    if (trigger === undefined) return null;
    const trap = nested === undefined ? this.#trapForm(sql, head) : undefined;
    const ownConstraints = new Set(own!.constraints.map(({ name }) => name));
    for (const { name } of steps.flatMap((step) => step.constraints)) ownConstraints.delete(name);
    // The deletions of REPLACE can fire further triggers.
    const reached = this.#triggersOf(compiledSteps(this.#inspector, sql));
    return {
      clause: (head.clause.toUpperCase() || 'REPLACE') as Evasion['clause'],
      trigger: trigger.name,
      sql: given,
      strictSql: inForm(given, trap ?? this.#abortingForm(sql, head, fired)),
      failsAtomically: !this.#resolutions(head, reached).includes('fail'),
      ownConstraints,
    };
  }

  /** For an INSERT that may resolve every conflict except those on its own keys. */
  #trapForm(sql: string, { verb, table, clause }: WriteHead): StrictForm | undefined {
    if (verb !== 'insert') return undefined;
    const { name } = this.#columnsOf(table).findLast(({ isGenerated }) => !isGenerated)!;
    return upsertForm(this.#inspector, sql, clause, trapDuplicates(name));
  }

  /** Without a clause, triggers resolve conflicts as they are written. That is only right where the write's clause agrees. */
  #abortingForm(sql: string, head: WriteHead, fired: Trigger[]): StrictForm {
    const agrees = this.#resolutions(head, fired).every(
      (one) => one === 'abort' || one === head.clause,
    );
    const targets = fired.filter((one) => standsFor(head, one, fired)).flatMap((one) => one.steps);
    const replacesAnyway = [head, ...targets].some(
      (write) => write && this.#resolutions(write, []).includes('replace'),
    );
    const clause = agrees && !replacesAnyway ? '' : 'abort';
    const skips = head.verb === 'insert' && head.clause === 'ignore';
    const skipping = skips ? upsertForm(this.#inspector, sql, clause, SKIP_DUPLICATES) : undefined;
    return skipping ?? { clause, upsert: '' };
  }

  /** The conflict resolutions in these triggers, in the tables that they write, and in the write's own table. */
  #resolutions(head: WriteHead, triggers: Trigger[]): string[] {
    const writes = triggers.flatMap(({ steps }) => steps.flatMap((write) => write ?? []));
    const tables = new Set([head, ...writes].map(({ table }) => table));
    const ofTables = [...tables].flatMap((table) => resolutionsIn(this.#tables.get(table) ?? ''));
    return [...ofTables, ...writes.flatMap(({ clause }) => clause || [])];
  }

  #triggersOf(steps: CompiledStep[]): Trigger[] {
    return [...new Set(steps.flatMap(({ trigger }) => this.#triggers.get(trigger) ?? []))];
  }

  /** For a write without a clause, whose table may have a key with ON CONFLICT REPLACE. */
  #evadedByTable(sql: string, head: WriteHead): Trigger | undefined {
    const skipped = this.#skippedByReplace(head.table);
    if (skipped === undefined) return undefined;
    const definition = wordsOf(this.#tables.get(head.table) ?? '').filter(isUnquoted);
    if (!/(?<! null) on conflict replace /.test(definition.join(' '))) return undefined;
    const [strict] = compiledSteps(this.#inspector, withClause(sql, head, 'fail'));
    const [actual] = compiledSteps(this.#inspector, sql);
    // With foreign keys, a key that replaces is checked a second time, so it can stop the statement too.
    const deletes = (step: CompiledStep): number => step.opcodes.filter(isDeletion).length;
    const replaces = keysOf(actual!) < keysOf(strict!) || deletes(actual!) > deletes(strict!);
    return replaces ? skipped : undefined;
  }

  /** A trigger that is evaded because the statements of triggers inherit the clause. */
  #evadedInSteps(
    sql: string,
    head: WriteHead,
    steps: CompiledStep[],
    fired: Trigger[],
  ): Trigger | undefined {
    const isReplace = head.clause === 'replace';
    let overridden: Set<string> | undefined;
    for (const step of steps) {
      const trigger = this.#triggers.get(step.trigger);
      const write = trigger?.steps[step.position];
      if (!trigger || !write) continue;
      if (standsFor(head, trigger, fired)) {
        const evaded = isReplace ? this.#evadedByReplace(write, step, fired) : undefined;
        if (evaded !== undefined) return evaded;
        continue;
      }
      // An R-Tree checks its own constraints.
      if (!isReplace && write.clause !== head.clause && this.#storesIn(write, /^rtree/))
        return trigger;
      if (!step.constraints.some((one) => this.#mayResolve(one, isReplace, write, trigger)))
        continue;
      if (head.clause === 'fail') return trigger;
      overridden ??= this.#overriddenSteps(sql, head);
      if (overridden.has(idOf(step))) return trigger;
    }
    return undefined;
  }

  /** The steps that compile differently without the clause. The others, or their tables, have the same clause anyway. */
  #overriddenSteps(sql: string, head: WriteHead): Set<string> {
    const programs = new Map<string, string>();
    const overridden = new Set<string>();
    for (const text of [sql, withClause(sql, head, '')]) {
      for (const step of compiledSteps(this.#inspector, text)) {
        const program = step.opcodes.join();
        if ((programs.get(idOf(step)) ?? program) !== program) overridden.add(idOf(step));
        programs.set(idOf(step), program);
      }
    }
    return overridden;
  }

  /** A trigger of the written table itself. */
  #evadedByReplace(head: WriteHead, step: CompiledStep, fired: Trigger[]): Trigger | undefined {
    const governed = step.constraints.filter(({ fails }) => fails);
    const mayDelete = governed.some(({ kind }) => kind === 'unique');
    const skipped = mayDelete ? this.#skippedByReplace(head.table) : undefined;
    if (skipped !== undefined || head.verb !== 'update') return skipped;
    // REPLACE turns NULL into the column's default, after a BEFORE trigger has checked the NULL.
    const defaulted = governed
      .flatMap((constraint) => this.#columnOf(constraint, head.table) ?? [])
      .filter(({ byDefault }) => byDefault !== null);
    return fired
      .filter(({ table, timing }) => table === head.table && timing === 'before')
      .find((trigger) => defaulted.some(({ name }) => readsNew(trigger, name)));
  }

  /** A DELETE trigger that does not run as written when REPLACE deletes a row of this table. */
  #skippedByReplace(table: string): Trigger | undefined {
    const all = [...this.#triggers.values()];
    const own = all.filter((one) => one.table === table && one.event === 'delete');
    if (own.length === 0 || this.#inspector.value('PRAGMA recursive_triggers') === 0) return own[0];
    // With this setting of a drop-in driver they run, but inherit the clause.
    return own.find(({ steps }) =>
      steps.some((write) => write && write.verb !== 'delete' && !this.#storesIn(write, /^fts/)),
    );
  }

  /** Whether a trigger's write can violate the constraint, and the outer clause then resolves that without an abort. */
  #mayResolve(
    constraint: Constraint,
    isReplace: boolean,
    write: TriggerWrite,
    trigger: Trigger,
  ): boolean {
    if (!constraint.fails) return false;
    if (constraint.kind !== 'notNull') return constraint.kind === 'unique' || !isReplace;
    const column = this.#columnOf(constraint, write.table);
    if (isReplace && column?.byDefault === null) return false;
    return column === undefined || column.isGenerated || this.#mayBeNull(column, write, trigger);
  }

  #mayBeNull({ name, byDefault }: Column, write: TriggerWrite, trigger: Trigger): boolean {
    const isRequired: IsRequired = (qualifier, column) => {
      // Before its row is written, `new` has not been checked.
      const isOfRow = qualifier === 'old' || (qualifier === 'new' && trigger.timing === 'after');
      const isOfTarget = write.verb === 'update' && (qualifier === '' || qualifier === write.table);
      if (!isOfRow && !isOfTarget) return false;
      const columns = this.#columnsOf(isOfRow ? trigger.table : write.table);
      return columns.find((one) => one.name === column)?.isRequired ?? column === 'rowid';
    };
    const stored = this.#columnsOf(write.table).filter(({ isGenerated }) => !isGenerated);
    const names = stored.map((one) => one.name);
    const values = assignedBy(write, name, names);
    if (values === null) return true;
    if (values.length > 0) return !values.every((value) => isNeverNull(value, isRequired));
    return write.verb === 'update' || byDefault === null || !isNeverNull(byDefault, isRequired);
  }

  /** Whether a write stores rows in a virtual table of such a module. */
  #storesIn({ verb, table }: WriteHead, module: RegExp): boolean {
    return verb !== 'delete' && module.test(moduleOf(this.#tables.get(table) ?? '').module);
  }

  #columnOf({ kind, name }: Constraint, table: string): Column | undefined {
    if (kind !== 'notNull') return undefined;
    return this.#columnsOf(table).find((column) => name === `${table}.${column.name}`);
  }

  #columnsOf(table: string): Column[] {
    const known = this.#columns.get(table);
    if (known !== undefined) return known;
    const indexes = this.#inspector.rows(`PRAGMA index_list(${quotedName(table)})`);
    const isKeyRowid = !indexes.some(([, , , origin]) => origin === 'pk');
    const rows = this.#inspector.rows(`PRAGMA table_xinfo(${quotedName(table)})`);
    const columns = rows.map(([, name, , notNull, byDefault, key, hidden]) => ({
      name: foldCase(String(name)),
      isRequired: notNull === 1 || (key === 1 && isKeyRowid),
      isGenerated: hidden !== 0,
      byDefault: byDefault === null ? null : wordsOf(String(byDefault)),
    }));
    this.#columns.set(table, columns);
    return columns;
  }
}

/** Whether a write to a view becomes a single write, which the caller could also send with its clause. */
function standsFor({ table }: WriteHead, trigger: Trigger, fired: readonly Trigger[]): boolean {
  if (trigger.timing !== 'instead' || trigger.table !== table) return false;
  const steps = fired.filter((one) => one.table === table).flatMap((one) => one.steps);
  return steps.filter((step) => step !== null).length === 1;
}

function readsNew({ words }: Trigger, column: string): boolean {
  const names = words.map(unquoted);
  return names.some((name, at) => name === 'new' && names[at + 2] === column);
}

function idOf({ trigger, position }: CompiledStep): string {
  return `${position} ${trigger}`;
}

function keysOf({ constraints }: CompiledStep): number {
  return constraints.filter(({ kind }) => kind === 'unique').length;
}

function isDeletion(opcode: string): boolean {
  return opcode === 'Delete';
}

function isUnquoted(word: string): boolean {
  return unquoted(word) === word;
}
