/**
 * The rebuild guard of feature level 7. It only replays that level's entries, so its behaviour must not change.
 *
 * A statement that fills an empty table from another one records a `Copy`. A later change of the original marks it, unless
 * the change is the migration's own. Before a marked table is dropped, its rows are compared with those of the copy.
 */
import type { Statement, Writer } from '../../../../../wasm/engine.ts';
import { Inspector } from '../../../../../wasm/sqlite/inspector.ts';
import { Trusted } from '../../../../../wasm/sqlite/trusted.ts';
import { affixOf, isBackupName, isReplacementName } from '../../../../sql/copy-names.ts';
import { foldCase, quotedName, quotedText } from '../../../../sql/names.ts';
import { type TableChange, tableChangeAt } from '../../../../sql/rebuilds.ts';
import { type RowWrite, rowWriteOf } from '../../../../sql/row-writes.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { FLAG_ATOMIC, isImportRequest, Op } from '../../../../wire/operation.ts';
import { ANONYMOUS, isAnonymous } from '../../../../wire/sender.ts';
import * as Since from '../../../../wire/since.ts';
import type { Effect } from '../../../database/effect.ts';
import type { CommandContext } from '../../../database/executor.ts';
import type { SqlText } from '../../../database/statement-facts.ts';
import type { StatementHooks } from '../../../database/statement-hooks.ts';
import type { AdmittedEntry } from '../../../sessions/admission.ts';
import { type Copy, hasTakenOver, Missed, NO_COPIES, readCopies, writeCopies } from './copies.ts';

/** The sender of a long write, which its trial run does not know. */
const UNKNOWN = -1;
/** Sequelize's replacement has the name of a backup. */
const SEQUELIZE_COPY = /^INSERT INTO `([^`]+)_backup` SELECT `[^;]+` FROM `\1`;$/;

/** A copy during a command. */
interface Tracked extends Copy {
  /** What it has missed in this command. That counts from the next one, and only if this one does not name the copy. */
  readonly pending?: number;
  /** Set once the table is dropped: whether that has discarded a change. */
  readonly isLossy?: boolean;
}

export class Level7Guard implements StatementHooks {
  readonly #context: CommandContext;
  readonly #writes = new WeakMap<SqlText, RowWrite>();
  /** The note before each command of the entry. */
  readonly #notes: string[] = [];
  /** The copies that this command names. */
  readonly #named = new Set<string>();
  #note = '';
  #noted: readonly Copy[] = NO_COPIES;
  /** Never changed in place, so that a savepoint can keep it. */
  #copies: readonly Tracked[] = NO_COPIES;
  /** What they become if the running statement succeeds, by whether it changes rows. */
  #next: readonly [readonly Tracked[], readonly Tracked[]] | null = null;
  /** False for a command that only counts as a writer. A driver's commit must have the effect that it had in its file. */
  #followsStatements = false;
  /** Whether a later error undoes a drop. Such a command may go on to drop the copy too, which is no rebuild. */
  #isAtomic = false;
  #sender = ANONYMOUS;
  /** The last INSERT that has no query. */
  #plainInsert: SqlText | null = null;

  constructor(context: CommandContext) {
    this.#context = context;
  }

  start(entry: AdmittedEntry, ordinal: number, isRepeated: boolean): void {
    const { tables, level, skip } = this.#context;
    // A command that runs again without a failed migration has settled the earlier ones.
    if (!isRepeated && skip === null) this.#notes[ordinal] = tables.note;
    const note = this.#notes[ordinal]!;
    if (this.#named.size > 0) this.#named.clear();
    if (note !== this.#note) this.#noted = readCopies((this.#note = note));
    this.#copies = this.#noted;
    const { bytes } = entry.input;
    const start = entry.starts[ordinal]!;
    const op = bytes[start];
    const isSql = op === Op.execute || op === Op.txn || op === Op.batch || op === Op.migrate;
    this.#followsStatements =
      isSql && level >= Since.losslessRebuilds && !isImportRequest(bytes, start);
    this.#isAtomic = op === Op.batch ? (bytes[start + 1]! & FLAG_ATOMIC) !== 0 : op !== Op.execute;
    if (entry.long) this.#sender = UNKNOWN;
    else if (op !== Op.migrate && isAnonymous(bytes, start)) this.#sender = ANONYMOUS;
    else this.#sender = entry.senders?.[ordinal] ?? ANONYMOUS;
  }

  before(
    statement: Statement,
    text: SqlText | null,
    written: readonly string[],
    effect: Effect,
  ): void {
    this.#next = null;
    if (!this.#followsStatements) return;
    const isConcerned = effect === 'none' || this.#isConcerned(written);
    if (!isConcerned && (effect === 'rows' || (text && text === this.#plainInsert))) return;
    const sql = new Inspector(this.#context.writer).textOf(statement);
    if (isConcerned || /select/i.test(sql)) this.#inspect(statement, text, sql, written);
    else this.#plainInsert = text;
  }

  after(hasChangedRows: boolean): void {
    if (this.#next !== null) this.#copies = this.#next[Number(hasChangedRows)]!;
  }

  wrote(written: readonly string[]): void {
    if (this.#followsStatements || !this.#isConcerned(written)) return;
    this.#copies = this.#copies.map((one) => this.#marked(one, written, Missed.anything));
  }

  save(): (() => void) | undefined {
    if (!this.#followsStatements) return undefined;
    const copies = this.#copies;
    return () => {
      this.#copies = copies;
    };
  }

  heirOf(table: string): string | undefined {
    return this.#copies.findLast((one) => one.table === table && one.isReplacement)?.copy;
  }

  check(): void {
    for (const one of this.#copies) if (one.isLossy && one.isReplacement) throw refusal(one);
  }

  settle(): void {
    if (this.#copies === this.#noted) return;
    const copies = this.#copies
      .filter(({ isLossy }) => isLossy === undefined)
      .map(({ pending = 0, ...one }) => ({
        ...one,
        missed: Math.max(one.missed, this.#named.has(one.copy) ? 0 : pending),
      }));
    writeCopies(this.#context.tables, copies);
  }

  /** Whether a write to these tables may affect a recorded copy. */
  #isConcerned(written: readonly string[]): boolean {
    const copies = this.#copies;
    for (let i = 0; i < copies.length; i++) {
      const one = copies[i]!;
      const isWatched = one.isReplacement ? !hasTakenOver(one) : one.missed === Missed.nothing;
      if (isWatched && (has(written, one.table) || has(written, one.copy))) return true;
    }
    return false;
  }

  #inspect(
    statement: Statement,
    text: SqlText | null,
    sql: string,
    written: readonly string[],
  ): void {
    let write = text && this.#writes.get(text);
    if (!write) {
      write = rowWriteOf(sql);
      if (text) this.#writes.set(text, write);
    }
    const isLiteral = statement.parameterCount === 0;
    let copies = this.#afterChange(text ? text.tableChange : tableChangeAt(sql));
    for (const source of this.#sourcesOf(statement, write))
      copies = this.#afterCopy(copies, source, write, sql, isLiteral);
    let marked = copies;
    for (const [at, one] of copies.entries()) {
      if (write.table === one.copy) this.#named.add(one.copy);
      if (!has(written, one.table)) continue;
      // A foreign key also reads the copy, but only a migration names it.
      const names = foldCase(sql).includes(one.copy) && has(statement.tables().read, one.copy);
      if (names) this.#named.add(one.copy);
      const changed = this.#afterWrite(one, write, written, isLiteral);
      if (changed !== one) marked = marked.with(at, changed);
    }
    this.#next = [copies, marked];
  }

  /** A view hides its tables. A foreign key reads tables too, so only the one that the copy is named after counts. */
  #sourcesOf(statement: Statement, { table, sources }: RowWrite): readonly string[] {
    if (sources.length === 0) return sources;
    const hidden = statement
      .tables()
      .read.filter((name) => isReplacementName(table, name) && !sources.includes(name));
    const hasView = hidden.length > 0 && sources.some((name) => isView(this.#context.writer, name));
    return hasView ? [...sources, ...hidden] : sources;
  }

  /** The copy after a statement has changed rows of its table. */
  #afterWrite(
    one: Tracked,
    write: RowWrite,
    written: readonly string[],
    isLiteral: boolean,
  ): Tracked {
    const isDirect = write.table === one.table;
    if (!isDirect || !this.#isOwnEdit(one, write, isLiteral)) {
      const isInsert = isDirect && write.verb === 'insert' && one.isReplacement;
      return this.#marked(one, written, isInsert ? Missed.inserts : Missed.anything);
    }
    if (write.verb !== 'delete' || write.isPartial || !one.isReplacement) return one;
    // Emptying the table discards as much as dropping it.
    if (isOutdated(this.#context.writer, one)) throw refusal(one);
    return { ...one, missed: Missed.nothing };
  }

  /** Whether an UPDATE or DELETE of the copied table looks like the migration's. Applications bind values and look up rows. */
  #isOwnEdit(one: Copy, { verb, isPartial, hasLookup }: RowWrite, isLiteral: boolean): boolean {
    const sender = this.#sender;
    if (verb !== 'update' && verb !== 'delete') return false;
    if (sender !== one.sender && sender !== UNKNOWN && one.sender !== UNKNOWN) return false;
    if (isLiteral && (!isPartial || (sender === one.sender && sender > ANONYMOUS))) return true;
    // It removes the piece that was copied last.
    return verb === 'delete' && one.isPartial && !hasLookup;
  }

  #marked(one: Tracked, written: readonly string[], missed: number): Tracked {
    if (hasTakenOver(one) || !has(written, one.table)) return one;
    if (missed <= Math.max(one.missed, one.pending ?? 0)) return one;
    const isKeptCurrent = has(written, one.copy) && hasCopyingTrigger(this.#context.writer, one);
    return isKeptCurrent ? one : { ...one, pending: missed };
  }

  /** The copies after a statement that inserts rows of `table`. */
  #afterCopy(
    copies: readonly Tracked[],
    table: string,
    { verb, table: copy, isPartial }: RowWrite,
    sql: string,
    isLiteral: boolean,
  ): readonly Tracked[] {
    if (copies.some((one) => one.copy === table)) this.check();
    const known = copies.find((one) => one.table === table && one.copy === copy);
    // The table was renamed or copied away, and its rows now return under their name.
    const returns =
      table.includes(copy) && (isBackupName(table, copy) || isReplacementName(table, copy));
    const isReplacement = returns || isReplacementName(copy, table) || SEQUELIZE_COPY.test(sql);
    const isCreated = verb === 'create';
    const isBackup = isCreated
      ? !/new|te?mp/.test(affixOf(copy, table))
      : isBackupName(copy, table);
    const isCandidate = isReplacement
      ? !(isCreated && isBackup)
      : isLiteral && !isPartial && !isBackup;
    if (!isCandidate) return copies;
    const begins = returns || (isCreated ? !known : isEmptyTable(this.#context.writer, copy));
    if (!begins && !known) return copies;
    const missed = begins ? Missed.nothing : known!.missed;
    const others = copies.filter((one) => one !== known);
    return [...others, { table, copy, isReplacement, sender: this.#sender, isPartial, missed }];
  }

  /** The copies after a change of the schema. Throws if it would discard a change. */
  #afterChange(change: TableChange | null): readonly Tracked[] {
    if (change?.verb !== 'drop' && change?.verb !== 'rename') return this.#copies;
    const { table } = change;
    return this.#copies.flatMap((one): Tracked[] => {
      const isDropped = one.isLossy !== undefined;
      if (change.verb !== 'rename') {
        if (one.copy === table) return [];
        if (one.table !== table || isDropped) return [one];
        const isLossy = isOutdated(this.#context.writer, one);
        if (isLossy && one.isReplacement && !this.#isAtomic) throw refusal(one);
        return [{ ...one, isLossy }];
      }
      const { to } = change;
      if (one.copy !== table)
        return [one.table === table && !isDropped ? { ...one, table: to } : one];
      if (one.table !== to) {
        // The copy may take the name of a table that was renamed away.
        const isNamed = isReplacementName(to, one.table) || one.table.includes(to);
        const isReplacement = isNamed && (!isDropped || one.isReplacement);
        return [{ ...one, copy: to, isReplacement }];
      }
      if (one.isLossy) throw refusal(one);
      return [];
    });
  }
}

/** `tables` are in lower case, and `name` is folded. */
function has(tables: readonly string[], name: string): boolean {
  return tables.includes(name.toLowerCase());
}

function refusal(one: Copy): QuorliteError {
  const { table, copy } = one;
  const hint = hasTakenOver(one)
    ? `first copy the missing changes with INSERT INTO ${copy} SELECT … FROM ${table}`
    : `stop the other writers; if ${table} has all the rows, drop ${copy} and run the migration again. To discard the changes, first rename ${copy} to ${table}_saved`;
  return new QuorliteError(
    'SQL_NOT_ALLOWED',
    `the statement was not applied: ${table} has changed since it was copied to ${copy}, and that change would be lost; ${hint}`,
    {
      sqliteCode: 'SQLITE_AUTH',
      hint: 'a rebuild in one transaction or script can run beside other writers',
    },
  );
}

// What the guard asks the database. Names are folded.

function hasRow(writer: Writer, from: string): boolean {
  return new Inspector(writer).value(`SELECT 1 FROM main.${from} LIMIT 1`) !== null;
}

/** Whether the main database has an ordinary table of this name. */
function isTable(writer: Writer, name: string): boolean {
  const condition = `type = 'table' AND rootpage > 0 AND lower(name) = ${quotedText(name)}`;
  return hasRow(writer, `sqlite_schema WHERE ${condition}`);
}

function isView(writer: Writer, name: string): boolean {
  return hasRow(writer, `sqlite_schema WHERE type = 'view' AND lower(name) = ${quotedText(name)}`);
}

function isEmptyTable(writer: Writer, name: string): boolean {
  return isTable(writer, name) && !hasRow(writer, quotedName(name));
}

/** Whether a trigger of the table names its copy. */
function hasCopyingTrigger(writer: Writer, { table, copy }: Copy): boolean {
  const condition = `lower(tbl_name) = ${quotedText(table)} AND instr(lower(sql), ${quotedText(copy)})`;
  return hasRow(writer, `sqlite_schema WHERE type = 'trigger' AND ${condition}`);
}

/** Whether the copy lacks a change of the table. The rows decide, because a later statement may have copied that change. */
function isOutdated(writer: Writer, { table, copy, missed }: Copy): boolean {
  if (missed === Missed.nothing || !isTable(writer, table) || !isTable(writer, copy)) return false;
  const [ours, theirs] = [table, copy].map((name) =>
    new Inspector(writer)
      .rows(`PRAGMA main.table_info(${quotedText(name)})`)
      .map((row) => foldCase(row[1] as string)),
  ) as [string[], string[]];
  const shared = ours.filter((name) => theirs.includes(name));
  const values = shared.map((name) => `${quotedName(name)} COLLATE BINARY`);
  const [from, to] = [table, copy].map((name) => `FROM main.${quotedName(name)}`);
  // If each table has a column of its own, one may have been renamed, and its values cannot be compared.
  const isComparable = shared.length === Math.min(ours.length, theirs.length);
  const lacking = `SELECT ${isComparable ? `${values} ${from} EXCEPT SELECT ${values} ${to}` : `1 ${from}`}`;
  const differs = missed === Missed.inserts ? '>' : '<>';
  const query = `SELECT 1 WHERE (SELECT count(*) ${from}) ${differs} (SELECT count(*) ${to}) OR EXISTS (${lacking})`;
  return new Trusted(writer).run(query).length > 0;
}
