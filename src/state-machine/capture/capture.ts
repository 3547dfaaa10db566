/**
 * What the change feed notes while statements run: each row that SQLite's hook tells, and what the hook is silent about, which is CREATE,
 * ALTER, DROP and VACUUM. On an engine without the hook it notes which tables were written. Every replica notes the same bytes.
 */
import { SqlError, type Statement, type Writer } from '../../../wasm/engine.ts';
import { RowHook } from '../../../wasm/sqlite/row-hook.ts';
import { Item } from '../../modules/changes/format.ts';
import { Tokens } from '../../wire/sql-tokenizer.ts';
import { writeValue } from '../../wire/value.ts';
import type { Effect } from '../database/effect.ts';
import { selectAllOf } from '../database/names.ts';
import { endOfStatement, firstTokens, maintenanceOf, skipBlank } from '../sql-text.ts';
import { type TableStatement, tableStatement } from './capture.ts';
import { type Block, Items, type KeepBlock } from './items.ts';
import {
  type Definition,
  definitions,
  describeTable,
  type FeedTable,
  feedTable,
  named,
} from './tables.ts';

/** Copying rows counts as no step: a statement that changes more of them moves to a thread, where there is one. */
const LOOP_ROWS = 3000;

/** SQLite undoes a statement that breaks one of these, unless somebody has asked for FAIL. */
const UNDONE = /^SQLITE_CONSTRAINT_(?:UNIQUE|PRIMARYKEY|ROWID|NOTNULL|CHECK|FOREIGNKEY|TRIGGER)$/;
const FAIL = /\bFAIL\b/i;
const SCHEMA_HAS_FAIL = "SELECT 1 FROM sqlite_schema WHERE lower(sql) GLOB '*fail[^a-z_]*'";

/** What matters here of the running command, as `CommandContext` has it. */
interface Command {
  readonly schema: number;
  readonly mayLeave: boolean;
  readonly canonical: boolean;
}

/** See the file's comment. */
export class Capture extends Items {
  /** What a thread noted of the entry, in the place of what was noted here. */
  fromThread: readonly Block[] | undefined;
  #hook!: RowHook;
  /** By their names, for the schema of `#schema`; null: not in the feed. */
  readonly #described = new Map<string, FeedTable | null>();
  #all: readonly Definition[] | undefined;
  #schema = -1;
  /** The running statement writes rows of users' tables. */
  #isHearing = false;
  #rowsLeft = Infinity;
  #sql = '';
  /** The running statement, if it is about a table, and what that table was. */
  #defining: TableStatement | null = null;
  #was: Definition | undefined;

  /** A writer was opened. */
  attach(writer: Writer): void {
    this.#hook = new RowHook(writer, (table, hasBefore, hasAfter) => {
      if (this.#isHearing) this.#row(table, hasBefore, hasAfter);
    });
  }

  /** A statement is about to run. */
  before(
    { sql, from, readonly }: Statement,
    effect: Effect,
    { schema, mayLeave, canonical }: Command,
  ): void {
    this.#rowsLeft = mayLeave && !canonical ? LOOP_ROWS : Infinity;
    if (schema !== this.#schema) {
      this.#schema = schema;
      this.#described.clear();
      this.#all = undefined;
    }
    this.#sql = sql;
    this.#defining = null;
    this.#isHearing = effect !== 'none';
    if (this.#isHearing || readonly) return;
    if (maintenanceOf(sql, from) === 'vacuum') this.#vacuum();
    this.#defining = tableStatement(sql, from);
    if (this.#defining === null) return;
    [this.#was] = definitions(this.#hook, named(this.#defining.table));
    // It deletes first what foreign keys refer to.
    this.#isHearing = this.#defining.verb === 'DROP';
  }

  /** It has succeeded; `written` are the tables that it may have written, if it `hasChanged` any row. */
  after(written: readonly string[], hasChanged: boolean): void {
    if (!this.#hook.hearsRows && this.#isHearing && hasChanged) {
      this.#all ??= definitions(this.#hook);
      for (const { name } of this.#all) if (written.includes(name.toLowerCase())) this.reset(name);
    }
    this.#isHearing = false;
    if (this.#defining !== null) this.#defined(this.#defining, this.#was);
  }

  /**
   * A command without a savepoint has failed: forgets its rows. False when SQLite may have left some of them, which its counters do not
   * always show; the entry then has to run again without the command.
   */
  forget(error: unknown): boolean {
    if (this.count === this.begun) return true;
    if (!(error instanceof SqlError) || !UNDONE.test(error.codeName)) return false;
    if (FAIL.test(this.#sql) || this.#hasRows(SCHEMA_HAS_FAIL)) return false;
    this.undo(this.begun);
    return true;
  }

  /** An import is about to replace a table. */
  tableGoes(table: string): void {
    for (const { name } of definitions(this.#hook, named(table))) this.#note(Item.drop, name);
  }

  /** An import has published a table, whose rows are not told. */
  tableCame(table: string): void {
    for (const { name, sql } of definitions(this.#hook, named(table))) {
      this.#note(Item.create, name, sql);
      this.reset(name);
    }
  }

  override give(keep: KeepBlock): void {
    if (this.fromThread !== undefined) this.clear();
    this.fromThread?.forEach(keep);
    this.fromThread = undefined;
    super.give(keep);
  }

  #row(name: string, hasBefore: boolean, hasAfter: boolean): void {
    let table = this.#described.get(name);
    if (table === undefined) {
      table = describeTable(this.#hook, name);
      this.#described.set(name, table);
    }
    if (table === null) return;
    if (--this.#rowsLeft < 0) this.#hook.interrupt();
    if (table.columns.length === 0) {
      this.reset(name);
      return;
    }
    const kind = hasBefore && hasAfter ? Item.update : hasAfter ? Item.insert : Item.delete;
    if (!this.add(kind, table)) return;
    if (this.#hook.writeRows(this.out, table, hasBefore, hasAfter)) return;
    this.undo(this.count - 1);
    this.reset(name);
  }

  /** VACUUM may give other rowids to rows that have no other key. It is alone in its entry, and may be tried twice. */
  #vacuum(): void {
    this.clear();
    for (const { name } of definitions(this.#hook)) {
      if (!describeTable(this.#hook, name)?.hasKey) this.reset(name);
    }
  }

  #defined({ verb, table, sql }: TableStatement, was: Definition | undefined): void {
    const [now] = definitions(this.#hook, was ? `rowid = ${was.rowid}` : named(table));
    if (was === undefined) {
      if (now !== undefined) this.#created(now);
    } else if (now === undefined) this.#note(Item.drop, was.name);
    else if (verb === 'ALTER') {
      this.#note(Item.alter, was.name, sql, now.name);
      if (now.name !== was.name) this.#note(Item.renamed, now.name, was.name);
    }
  }

  /** CREATE TABLE … AS SELECT brings rows, numbered from 1 on. */
  #created({ name, sql }: Definition): void {
    this.#note(Item.create, name, sql);
    // Other tables may have generated columns, which nobody should compile without limits.
    if (!this.#hasRows(selectAllOf(name).replace('*', '1'))) return;
    let table: FeedTable | undefined;
    let rowid = 0;
    const isWhole = this.#hook.query(selectAllOf(name), (statement) => {
      table ??= describeTable(this.#hook, name)!;
      if (table.columns.length === 0 || !this.add(Item.insert, table)) return false;
      writeValue(this.out, ++rowid);
      statement.row().forEach((value, i) => {
        writeValue(this.out, statement.isReal(i) ? { $real: value as number } : value);
      });
      return true;
    });
    if (!isWhole) this.reset(name);
  }

  /** Also true when the query fails. */
  #hasRows(sql: string): boolean {
    return !this.#hook.query(sql, () => false);
  }

  #note(kind: number, table: string, ...texts: string[]): void {
    if (this.add(kind, feedTable([table]))) for (const text of texts) this.out.text(text);
  }
}

/** How many words stand before the name, where there is a condition. */
const WORDS_BEFORE: { readonly [words: string]: number } = { 'IF EXISTS': 4, 'IF NOT': 5 };

/** A statement about a table. */
interface TableStatement {
  /** CREATE, ALTER or DROP. */
  readonly verb: string;
  readonly table: string;
  /** The statement alone. */
  readonly sql: string;
}

/** The statement of `text` at `from`; null when it is of another kind. */
function tableStatement(text: string, from: number): TableStatement | null {
  const [verb, subject, third, fourth] = firstTokens(text, from, 4);
  if (verb === undefined || subject !== 'TABLE') return null;
  const sql = text.slice(skipBlank(text, from, true), endOfStatement(text, from));
  const tokens = new Tokens(sql);
  for (let words = WORDS_BEFORE[`${third} ${fourth}`] ?? 2; words > 0; words--) tokens.next();
  const name = tokens.name();
  const table = tokens.take('.') ? tokens.name() : name;
  return { verb, table, sql: sql.endsWith(';') ? sql.slice(0, -1) : sql };
}
