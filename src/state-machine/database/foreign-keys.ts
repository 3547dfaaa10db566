/**
 * Foreign key enforcement within one command.
 *
 * Tools rebuild a table under `PRAGMA foreign_keys = OFF`. Here that PRAGMA lasts until the end of
 * the command, when all keys must hold and enforcement resumes. A PRAGMA that no statement follows
 * is rejected, because a DROP TABLE in the next command would unexpectedly delete child rows.
 *
 * From feature level 3, the DROP TABLE of a rebuild (`../../sql/rebuilds.ts`) runs without enforcement
 * even without a PRAGMA, and the final check covers only the tables that were changed without
 * enforcement.
 */
import type { Statement } from '../../../wasm/engine.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { QuorliteError } from '../../util/error.ts';
import * as Since from '../../wire/since.ts';
import type { Sequences } from '../sequences/sequences.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import type { Sliced, TimeSlicer } from '../time-slicing.ts';
import { isCrash } from './errors.ts';
import { checkKeysAfterDrop, checkKeysOf, isReferenced } from './key-check.ts';
import { endOfNext } from './next-statement.ts';
import {
  emulateLonePragma,
  emulatePragma,
  isLoosening,
  lonePragmaError,
  NO_OP_SQL,
  type Pragma,
  pragmaAt,
  switchOf,
} from './pragmas.ts';
import { refuseDanglingKeys, type Undoable } from './savepoint.ts';
import { firstTokens } from './sql-text.ts';
import { allowTemp, dropTemp, withTemp } from './temp-objects.ts';

interface Command extends Undoable {
  readonly sequences: Pick<Sequences, 'dropOrphans'>;
  readonly slicer: TimeSlicer;
  readonly settings: ClusterSettings;
  readonly level: number;
}

export class ForeignKeys {
  /** Whether the next DROP TABLE leaves child rows unchanged. A caller that sets it does so before every DROP TABLE. */
  keepsChildren = false;
  readonly #context: Command;
  /** Whether more statements may follow in the same command. */
  #shared = false;
  #enforced = true;
  #deferred = false;
  /** `legacy_alter_table`, which allows rebuilding a table that views and triggers refer to. */
  #legacy = false;
  /** The connection's actual setting. `#enforced` is the requested one. */
  #enforcing = true;
  /** A PRAGMA made something run without enforcement, or made SQLite forget violations. */
  #unchecked = false;
  /** SQLite forgot deferred violations, which may be in any table. */
  #forgotViolations = false;
  /** Lower-case names of the tables that were changed without enforcement. Empty below feature level 3. */
  readonly #uncheckedTables = new Set<string>();
  /** The table that the last write dropped without enforcement. */
  #lastDropped: string | null = null;
  /** The last PRAGMA that loosened enforcement, until a statement runs after it. */
  #unused: Pragma | null = null;

  constructor(context: Command) {
    this.#context = context;
  }

  /** Runs the statements of one command, or of one migration, inside its savepoint. */
  *during<T>(run: () => Sliced<T>): Sliced<T> {
    this.#shared = true;
    try {
      // TEMP tables are dropped first, because one could hide a table from the check.
      const result = yield* withTemp(this.#context, run);
      this.#settle();
      this.#restore();
      return result;
    } catch (error) {
      if (!isCrash(error)) this.#restore();
      throw error;
    } finally {
      this.#reset();
    }
  }

  /** Begins a sequence of statements that share their PRAGMA state and TEMP objects. */
  begin(): void {
    this.#shared = true;
    allowTemp(this.#context);
  }

  /** Ends the sequence without checking the keys. */
  end(): void {
    dropTemp(this.#context);
    this.#restore();
    this.#reset();
  }

  /** Whether the end of the command needs a check, which may fail. */
  get mustCheck(): boolean {
    return this.#unchecked || this.#uncheckedTables.size > 0 || this.#unused !== null;
  }

  #reset(): void {
    this.#shared = false;
    this.#enforced = true;
    this.#deferred = false;
    this.#legacy = false;
    this.#enforcing = true;
    this.#unchecked = false;
    this.#forgotViolations = false;
    if (this.#uncheckedTables.size > 0) this.#uncheckedTables.clear();
    this.#lastDropped = null;
    this.#unused = null;
    this.keepsChildren = false;
  }

  /**
   * Applies a foreign key PRAGMA. Returns the SQL to run in place of any PRAGMA, or null to let
   * SQLite run it. Throws `SQL_NOT_ALLOWED` for one that cannot be ignored.
   */
  applyPragma(pragma: Pragma): string | null {
    const { settings } = this.#context;
    if (!this.#shared) return emulateLonePragma(pragma, settings);
    const { name } = pragma;
    const on = switchOf(pragma);
    if (name === 'legacy_alter_table') {
      this.#setLegacyAlter(on ?? this.#legacy);
      return on === null ? `SELECT ${Number(this.#legacy)} AS ${name}` : NO_OP_SQL;
    }
    if (name !== 'foreign_keys' && name !== 'defer_foreign_keys')
      return emulatePragma(pragma, settings);
    const enforces = name === 'foreign_keys';
    if (on === null)
      return `SELECT ${Number(enforces ? this.#enforced : this.#deferred)} AS ${name}`;
    if (isLoosening(pragma)) this.#unused = pragma;
    if (enforces) this.#enforced = on;
    else this.#defer(on);
    return NO_OP_SQL;
  }

  #setLegacyAlter(on: boolean): void {
    if (on !== this.#legacy) this.#context.writer.exec(`PRAGMA legacy_alter_table = ${on}`);
    this.#legacy = on;
  }

  #defer(on: boolean): void {
    if (on === this.#deferred) return;
    const { writer } = this.#context;
    // SQLite forgets pending violations when deferral is switched off.
    if (!on && writer.deferredForeignKeysPending()) {
      this.#unchecked = true;
      this.#forgotViolations = true;
    }
    this.#switchDeferral(on);
  }

  #switchDeferral(on: boolean): void {
    const { writer } = this.#context;
    writer.exec(`PRAGMA defer_foreign_keys = ${on ? 'ON' : 'OFF'}`);
    // Deferral changes which tables a statement reads. This call invalidates the writer's cached
    // table lists.
    writer.setForeignKeys(this.#enforcing);
    this.#deferred = on;
  }

  /**
   * Sets enforcement before the statement at `from` is compiled.
   *
   * With deferred keys, DROP TABLE runs without enforcement, because the table may exist again by
   * the end of the command. The same holds once any statement has run without enforcement:
   * drizzle-kit switches keys on again after the first rebuild in a file.
   */
  before(sql: string, from: number): void {
    const isLoose = this.#deferred || this.#unchecked;
    if (this.#enforced && this.#enforcing && !isLoose && !this.keepsChildren) return;
    const [first, second] = firstTokens(sql, from, 2);
    if (first === undefined) return;
    this.#unused = null;
    const isDrop = first === 'DROP' && second === 'TABLE';
    const enforce = this.#enforced && !(isLoose && isDrop);
    if (!enforce) this.#unchecked = true;
    this.#enforce(enforce && !(isDrop && this.keepsChildren));
    this.keepsChildren = false;
  }

  /** Whether an ordinary DROP TABLE of `table` would now enforce the foreign keys of child tables. */
  enforcesDropOf(table: string): boolean {
    if (!this.#enforced || this.#deferred || this.#unchecked) return false;
    return isReferenced(this.#context.writer, table);
  }

  /** Records which tables need the final check. Called from feature level 3, before a statement writes to `written`. */
  noteWrite({ sql, from }: Statement, written: readonly string[]): void {
    const tables = this.#uncheckedTables;
    const isUnchecked = !this.#enforcing;
    if (!isUnchecked && tables.size === 0) return;
    const change = tableChangeAt(sql, from);
    this.#lastDropped = isUnchecked && change?.verb === 'drop' ? change.table : null;
    if (isUnchecked) for (const table of written) tables.add(table);
    if (change === null || change.verb === 'create') return;
    if (isUnchecked) tables.add(change.table.toLowerCase());
    if (change.verb === 'rename' && tables.has(change.table.toLowerCase()))
      tables.add(change.to.toLowerCase());
  }

  #enforce(on: boolean): void {
    if (on === this.#enforcing) return;
    this.#enforcing = on;
    this.#context.writer.setForeignKeys(on);
    // Enforcement changes which tables a statement writes.
    this.#context.schema++;
  }

  #settle(): void {
    if (this.#unused !== null) throw lonePragmaError(this.#unused);
    if (this.#deferred) refuseDanglingKeys(this.#context);
    if (this.mustCheck) this.#check();
  }

  #check(): void {
    const context = this.#context;
    if (context.level < Since.safeRebuilds || this.#forgotViolations) checkForeignKeys(context);
    else if (this.#lastDropped === null) checkKeysOf(context.writer, this.#uncheckedTables);
    else checkKeysAfterDrop(context, this.#uncheckedTables, this.#lastDropped);
  }

  #restore(): void {
    this.#enforce(true);
    this.#setLegacyAlter(false);
    if (this.#deferred) this.#switchDeferral(false);
  }
}

/** Whether a script has a PRAGMA that disables or defers foreign keys. */
export function* loosensForeignKeys(context: Command, sql: string): Sliced<boolean> {
  if (!/foreign_keys/i.test(sql)) return false;
  for (let from = 0; from < sql.length; from = yield* endOfNext(context, sql, from)) {
    const pragma = pragmaAt(sql, from);
    if (pragma !== null && isLoosening(pragma)) return true;
    if (context.slicer.due()) yield;
  }
  return false;
}

/** Throws `SQL_CONSTRAINT` if any foreign key in the database is violated. */
export function checkForeignKeys({ writer }: Command): void {
  const statement = writer.prepare('PRAGMA foreign_key_check')!;
  try {
    if (!statement.step()) return;
    const [table, , parent] = statement.row();
    throw new QuorliteError(
      'SQL_CONSTRAINT',
      `FOREIGN KEY constraint failed: ${table} → ${parent}`,
      {
        sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY',
        hint: 'foreign keys may be off within a command, but must hold at its end',
      },
    );
  } finally {
    statement.reset();
  }
}
