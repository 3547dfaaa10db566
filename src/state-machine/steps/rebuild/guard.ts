/** Applies the rule of `rule.ts` to the statements of each command. */
import type { Statement } from '../../../../wasm/engine.ts';
import { Inspector } from '../../../../wasm/sqlite/inspector.ts';
import { isBackupName, isReplacementName } from '../../../sql/copy-names.ts';
import { FLAG_ATOMIC, isImportRequest, Op } from '../../../wire/operation.ts';
import type { TableEvent } from '../../../wire/table-events.ts';
import type { Effect } from '../../database/effect.ts';
import type { CommandContext } from '../../database/executor.ts';
import type { SqlText } from '../../database/statement-facts.ts';
import type { StatementHooks } from '../../database/statement-hooks.ts';
import { isRefusal } from '../../database/table-sources.ts';
import type { AdmittedEntry } from '../../sessions/admission.ts';
import { isRecent, NO_COPIES, noteOf, readCopies } from './copies.ts';
import {
  afterEvent,
  checkDrops,
  committedCopies,
  initialState,
  isWatched,
  type RuleState,
} from './rule.ts';
import {
  copyEvents,
  copyOutline,
  kindOf,
  schemaEvents,
  type Tables,
  type WritingStatement,
} from './statement-events.ts';

const NOTHING: RuleState = /* @__PURE__ */ initialState(NO_COPIES);

/** The operations that can rebuild a table. The others only count as writers. */
const SQL_OPS: readonly number[] = [Op.execute, Op.txn, Op.batch, Op.migrate, Op.connection];

export class RebuildGuard implements StatementHooks {
  readonly #context: CommandContext;
  readonly #tables: Tables;
  /** The INSERT statements that copy no table, each with the version of the schema for which that is known. */
  readonly #plain = new WeakMap<SqlText, number>();
  /** The note before each command of the entry. */
  readonly #notes: string[] = [];
  /** The last note that was read, and its state. */
  #note = '';
  #noted = NOTHING;
  #state = NOTHING;
  #followsStatements = false;
  /** Whether an error at the end of the command undoes its statements. */
  #isAtomic = false;
  /** Applies the running statement, if it has events. */
  #finish: (() => void) | null = null;
  /** The tables whose rows it may change, if one of them is watched. */
  #written: readonly string[] | null = null;

  constructor(context: CommandContext) {
    this.#context = context;
    this.#tables = {
      schema: 'main',
      changes: () => context.writer.changes(),
      rows(sql) {
        try {
          return new Inspector(context.writer).rows(sql);
        } catch (error) {
          if (isRefusal(error)) return null;
          throw error;
        }
      },
    };
  }

  start(entry: AdmittedEntry, ordinal: number, isRepeated: boolean): void {
    const { tables, skip } = this.#context;
    // A command that runs again without a failed migration has settled the earlier ones.
    if (!isRepeated && skip === null) this.#notes[ordinal] = tables.note;
    const note = this.#notes[ordinal]!;
    this.#state = note === '' ? NOTHING : this.#stateOf(note);
    const { bytes } = entry.input;
    const start = entry.starts[ordinal]!;
    const op = bytes[start]!;
    this.#followsStatements = SQL_OPS.includes(op) && !isImportRequest(bytes, start);
    this.#isAtomic = op === Op.batch ? (bytes[start + 1]! & FLAG_ATOMIC) !== 0 : op !== Op.execute;
  }

  /** Returns `#noted` only if `settle` would store the same note again. */
  #stateOf(note: string): RuleState {
    const { wall } = this.#context;
    const isKnown = note === this.#note && this.#noted.copies.every((one) => isRecent(one, wall));
    if (isKnown) return this.#noted;
    const state = initialState(readCopies(note, wall));
    if (noteOf(state.copies) !== note) return state;
    this.#note = note;
    return (this.#noted = state);
  }

  before(
    statement: Statement,
    text: SqlText | null,
    written: readonly string[],
    effect: Effect,
  ): void {
    this.#finish = this.#written = null;
    if (!this.#followsStatements) return;
    if (effect === 'none') {
      this.#beforeSchemaChange(statement, written);
      return;
    }
    if (this.#isWatching(written)) this.#written = written;
    const isPlain =
      effect === 'rows' || (text !== null && this.#plain.get(text) === this.#context.schema);
    if (!isPlain) this.#beforeInsert(statement, text, written);
  }

  #beforeSchemaChange(statement: Statement, written: readonly string[]): void {
    const events = schemaEvents(this.#tables, this.#describe(statement), written);
    const [first] = events;
    if (first === undefined) return;
    // A refusal must precede the statement.
    const next = this.#after(
      first[0] === 'drop' ? this.#withoutGone(first[1]) : this.#state,
      events,
    );
    if (!this.#isAtomic) checkDrops(next);
    this.#finish = () => {
      this.#state = next;
    };
  }

  /** An import or a restore can remove the copy of a table without a statement. */
  #withoutGone(table: string): RuleState {
    const copies = this.#state.copies.filter(
      (one) => one.table !== table || kindOf(this.#tables, one.copy) !== null,
    );
    return { ...this.#state, copies };
  }

  #beforeInsert(compiled: Statement, text: SqlText | null, written: readonly string[]): void {
    const statement = this.#describe(compiled);
    const outline = copyOutline(statement);
    if (outline === null) {
      if (text !== null) this.#plain.set(text, this.#context.schema);
      return;
    }
    const events = copyEvents(this.#tables, statement, outline, written);
    if (events === null) return;
    this.#finish = () => {
      this.#state = this.#after(this.#state, events());
    };
  }

  after(hasChangedRows: boolean): void {
    if (this.#written !== null && hasChangedRows) this.#write(this.#written);
    this.#finish?.();
  }

  wrote(written: readonly string[]): void {
    if (!this.#followsStatements && this.#isWatching(written)) this.#write(written);
  }

  save(): () => void {
    const state = this.#state;
    return () => {
      this.#state = state;
    };
  }

  heirOf(table: string): string | undefined {
    const isHeir = (copy: string): boolean =>
      isReplacementName(copy, table) ||
      copy === `${table}_backup` ||
      // The rows may also go to a backup, and return from it under their name.
      (table.includes(copy) && (isBackupName(table, copy) || isReplacementName(table, copy)));
    return this.#state.copies.findLast((one) => one.table === table && isHeir(one.copy))?.copy;
  }

  check(): void {
    checkDrops(this.#state);
  }

  settle(): void {
    const state = this.#state;
    const { tables } = this.#context;
    const isUnchanged = state === NOTHING || state === this.#noted;
    if (!isUnchanged) tables.note = noteOf(committedCopies(state));
  }

  #isWatching(written: readonly string[]): boolean {
    const { copies } = this.#state;
    for (let i = 0; i < copies.length; i++) {
      const one = copies[i]!;
      if (isWatched(one) && written.includes(one.table.toLowerCase())) return true;
    }
    return false;
  }

  /** `written` is in lower case, whereas folding changes only ASCII letters. */
  #write(written: readonly string[]): void {
    const names = this.#state.copies
      .map(({ table }) => table)
      .filter((table) => written.includes(table.toLowerCase()));
    this.#state = this.#after(this.#state, [['write', ...names]]);
  }

  #after(state: RuleState, events: readonly TableEvent[]): RuleState {
    return events.reduce((last, event) => afterEvent(last, event, this.#context.wall), state);
  }

  #describe(statement: Statement): WritingStatement {
    return {
      sql: new Inspector(this.#context.writer).textOf(statement),
      hasParameters: statement.parameterCount > 0,
      read: () => statement.tables().read,
    };
  }
}
