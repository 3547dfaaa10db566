/**
 * Change capture for the change feed. Row changes come from SQLite's pre-update hook. CREATE,
 * ALTER, DROP and VACUUM, which the hook does not report, are detected from the SQL. On an engine
 * without the hook, only the written tables are recorded. Every replica captures the same bytes.
 */
import { SqlError, type Statement, type Writer } from '../../../wasm/engine.ts';
import { RowHook } from '../../../wasm/sqlite/row-hook.ts';
import type { RowListener, RowSource } from '../../../wasm/sqlite/row-source.ts';
import { quotedName } from '../../sql/names.ts';
import { Tokens } from '../../sql/tokenizer.ts';
import { isSqliteCode, type SqliteCode } from '../../util/sqlite-codes.ts';
import { Item } from '../../wire/modules/changes/format.ts';
import type { FeedBlock } from '../../wire/page-commit.ts';
import { writeValue } from '../../wire/value.ts';
import type { Effect } from '../database/effect.ts';
import { endOfStatement, firstTokens, maintenanceOf, skipBlank } from '../database/sql-text.ts';
import { type Block, Items, type KeepBlock } from './items.ts';
import {
  type Definition,
  definitions,
  describeTable,
  type FeedTable,
  feedTable,
  named,
  schemaTable,
} from './tables.ts';

/**
 * Capturing costs no steps, so a statement that changes more rows than this moves to a thread, if
 * there is one.
 */
const LOOP_ROWS = 3000;

/**
 * SQLite undoes a statement that violates one of these constraints, unless the conflict clause is
 * FAIL.
 */
const UNDONE: readonly SqliteCode[] = [
  'SQLITE_CONSTRAINT_UNIQUE',
  'SQLITE_CONSTRAINT_PRIMARYKEY',
  'SQLITE_CONSTRAINT_ROWID',
  'SQLITE_CONSTRAINT_NOTNULL',
  'SQLITE_CONSTRAINT_CHECK',
  'SQLITE_CONSTRAINT_FOREIGNKEY',
  'SQLITE_CONSTRAINT_TRIGGER',
];
const FAIL = /\bFAIL\b/i;
const HAS_FAIL = "lower(sql) GLOB '*fail[^a-z_]*'";

/** The fields of `CommandContext` that capture uses. */
interface Command {
  readonly schema: number;
  readonly mayOffload: boolean;
  readonly canonical: boolean;
}

export class Capture extends Items {
  /** Blocks captured by the apply thread. They replace the local items. */
  fromThread: readonly Block[] | undefined;
  #attached: RowSource | null = null;
  /** Cached by name for schema version `#schema`. Null for tables that are not in the feed. */
  readonly #described = new Map<string, FeedTable | null>();
  #all: readonly Definition[] | undefined;
  #schema = -1;
  /** Whether the running statement writes rows of user tables. */
  #isCapturing = false;
  #rowsLeft = Infinity;
  #sql = '';
  /** The running statement if it is table DDL, and the table's previous definition. */
  #defining: TableStatement | null = null;
  #previous: Definition | undefined;

  /** Installs the hook on a newly opened writer. */
  attach(writer: Writer): void {
    this.attachSource((listener) => new RowHook(writer, listener));
  }

  attachSource(open: (listener: RowListener) => RowSource): void {
    this.#attached = open((table, hasBefore, hasAfter) => {
      if (this.#isCapturing) this.#row(table, hasBefore, hasAfter);
    });
  }

  /** Forgets the writer of a database that closes. The next one counts its schema changes from the start. */
  detach(): void {
    this.#attached = null;
    this.#schema = -1;
  }

  get #hook(): RowSource {
    return this.#attached!;
  }

  /** Called before a statement runs. */
  before(
    { sql, from, readonly }: Pick<Statement, 'sql' | 'from' | 'readonly'>,
    effect: Effect,
    { schema, mayOffload, canonical }: Command,
  ): void {
    this.#rowsLeft = mayOffload && !canonical ? LOOP_ROWS : Infinity;
    if (schema !== this.#schema) {
      this.#schema = schema;
      this.#described.clear();
      this.#all = undefined;
    }
    this.#sql = sql;
    this.#defining = null;
    this.#isCapturing = effect !== 'none';
    if (this.#isCapturing || readonly) return;
    if (maintenanceOf(sql, from) === 'vacuum') this.#vacuum();
    this.#defining = tableStatement(sql, from);
    if (this.#defining === null) return;
    [this.#previous] = definitions(this.#hook, named(this.#defining.table));
    // DROP TABLE first deletes the rows that foreign keys refer to.
    this.#isCapturing = this.#defining.verb === 'DROP';
  }

  /** Called after a statement succeeds. `written` lists the tables that it may have written. */
  after(written: readonly string[], hasChanged: boolean): void {
    if (!this.#hook.reportsRows && this.#isCapturing && hasChanged) {
      this.#all ??= definitions(this.#hook);
      for (const { name } of this.#all) if (written.includes(name.toLowerCase())) this.reset(name);
    }
    this.#isCapturing = false;
    if (this.#defining !== null) this.#defined(this.#defining, this.#previous);
  }

  /**
   * Discards the rows of a failed command that has no savepoint. Returns false if SQLite may have
   * left some of them, which its counters do not always show. The entry must then be redone without
   * the command.
   */
  forget(error: unknown): boolean {
    if (this.count === this.begun) return true;
    if (!this.#wasUndone(error)) return false;
    this.undo(this.begun);
    return true;
  }

  /**
   * Called instead of `after` when a statement has failed and its transaction continues. `start` is the item count
   * before it. If SQLite does not show whether it kept the rows, their tables are reset.
   */
  afterFailure(error: SqlError, start: number, written: readonly string[], changes: number): void {
    this.#isCapturing = false;
    // SQLite reports no changes for a statement that it has undone.
    if (changes > 0 && this.#hook.reportsRows) return;
    if (this.count === start && this.#hook.reportsRows) return;
    this.undo(start);
    if (this.#wasUndone(error)) return;
    for (const { name } of definitions(this.#hook))
      if (written.includes(name.toLowerCase())) this.reset(name);
  }

  #wasUndone(error: unknown): boolean {
    if (!(error instanceof SqlError) || !isSqliteCode(error.codeName, UNDONE)) return false;
    return (
      !FAIL.test(this.#sql) &&
      !this.#hasRows(`SELECT 1 FROM ${schemaTable(this.#hook)} WHERE ${HAS_FAIL}`)
    );
  }

  /** Records that an import is about to replace a table. */
  tableReplaced(table: string): void {
    for (const { name } of definitions(this.#hook, named(table))) this.#note(Item.drop, name);
  }

  /** Records that an import published a table. Its rows are not captured. */
  tablePublished(table: string): void {
    for (const { name, sql } of definitions(this.#hook, named(table))) {
      this.#note(Item.create, name, sql);
      this.reset(name);
    }
  }

  /** Records an edit of a table's definition, which no ALTER TABLE may be able to express. */
  tableRedefined(table: string): void {
    for (const { name, sql } of definitions(this.#hook, named(table))) {
      this.#note(Item.drop, name);
      this.#note(Item.create, name, sql);
      this.reset(name, true);
    }
  }

  /** Takes the blocks of one transaction that a driver has captured. */
  adopt(blocks: readonly FeedBlock[]): void {
    const last = blocks.length - 1;
    this.fromThread = blocks.map((block, at) => ({ ...block, events: 1, more: at < last }));
  }

  override drain(keep: KeepBlock): void {
    if (this.fromThread !== undefined) this.clear();
    this.fromThread?.forEach(keep);
    this.fromThread = undefined;
    super.drain(keep);
  }

  #row(name: string, hasBefore: boolean, hasAfter: boolean): void {
    let table = this.#described.get(name);
    if (table === undefined) {
      table = describeTable(this.#hook, name);
      this.#described.set(name, table);
    }
    if (table === null) return;
    if (--this.#rowsLeft < 0) this.#hook.interrupt?.();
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

  /**
   * VACUUM may renumber rows that have no key but their rowid. It is alone in its entry, and may be
   * attempted twice.
   */
  #vacuum(): void {
    this.clear();
    for (const { name } of definitions(this.#hook)) {
      if (!describeTable(this.#hook, name)?.hasKey) this.reset(name);
    }
  }

  #defined({ verb, table, sql }: TableStatement, previous: Definition | undefined): void {
    const [now] = definitions(this.#hook, previous ? `rowid = ${previous.rowid}` : named(table));
    if (previous === undefined) {
      if (now !== undefined) this.#created(now);
    } else if (now === undefined) this.#note(Item.drop, previous.name);
    else if (verb === 'ALTER') {
      // The statement altered a TEMP table of the same name.
      if (this.#hook.hasTemp && now.sql === previous.sql) return;
      this.#note(Item.alter, previous.name, sql, now.name);
      if (now.name !== previous.name) this.#note(Item.renamed, now.name, previous.name);
    }
  }

  /** Also captures the rows of CREATE TABLE … AS SELECT, whose rowids count from 1. */
  #created({ name, sql }: Definition): void {
    this.#note(Item.create, name, sql);
    // An empty table may have generated columns, which must not be compiled without limits.
    const qualified = `${this.#hook.schema ?? 'main'}.${quotedName(name)}`;
    if (!this.#hasRows(`SELECT 1 FROM ${qualified}`)) return;
    let table: FeedTable | undefined;
    let rowid = 0;
    const isWhole = this.#hook.query(`SELECT * FROM ${qualified}`, (statement) => {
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

/** Number of words before the table name when the statement has IF [NOT] EXISTS. */
const WORDS_BEFORE: { readonly [words: string]: number } = { 'IF EXISTS': 4, 'IF NOT': 5 };

interface TableStatement {
  /** CREATE, ALTER or DROP. */
  readonly verb: string;
  readonly table: string;
  /** The statement alone. */
  readonly sql: string;
}

/**
 * Parses the statement at `from`, which SQLite has already compiled. Null unless it is table DDL.
 */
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
