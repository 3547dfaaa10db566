/**
 * Refuses the statements that would fill an index with other values than its application does, or would use a wrong index
 * (`wire/index-marks.ts`).
 */
import { SqlError, type Statement, type Writer } from '../../../wasm/engine.ts';
import { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { refusingBlobs } from '../../../wasm/sqlite/like-hook.ts';
import { RowidHook } from '../../../wasm/sqlite/rowid-hook.ts';
import { Trusted } from '../../../wasm/sqlite/trusted.ts';
import { quotedText } from '../../sql/names.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { skipBlank, Tokens } from '../../sql/tokenizer.ts';
import { QuorliteError } from '../../util/error.ts';
import { LIKE_SKIPS_BLOBS, MARKS_TABLE, WRONG_ENTRIES } from '../../wire/index-marks.ts';
import * as Since from '../../wire/since.ts';
import { WrongIndexes, wrongIndexError } from './wrong-indexes.ts';

const MARKS = `SELECT s.name, s.tbl_name, m.reason FROM main.sqlite_schema s JOIN main.${MARKS_TABLE} m USING (name)
  WHERE s.type = 'index' ORDER BY 1, 3`;

/** The fields of `CommandContext` that marks use. */
interface Command {
  readonly writer: Writer;
  schema: number;
  readonly level: number;
  mustUndo: boolean;
}

type Source = Pick<Statement, 'sql' | 'from'>;

interface Mark {
  readonly index: string;
  /** In lower case, like the written tables of a statement. */
  readonly table: string;
  readonly reason: string;
}

export class MarkedIndexes {
  readonly #context: Command;
  #marks: readonly Mark[] = [];
  #wrong: WrongIndexes | null = null;
  #writer: Writer | undefined;
  #schema = -1;

  constructor(context: Command) {
    this.#context = context;
  }

  /** Whether statements must go through `run`. A database that never had a mark uses no fuel here. */
  get exist(): boolean {
    const { writer, schema, level } = this.#context;
    if (level < Since.indexMarks) return false;
    if (writer !== this.#writer || schema !== this.#schema) {
      const probe = new RowidHook(writer);
      const rows = probe.compiles(MARKS) ? new Inspector(writer).rows(MARKS) : [];
      probe.clear();
      this.#marks = rows.map(([index, table, reason]) => ({
        index: String(index),
        table: String(table).toLowerCase(),
        reason: String(reason),
      }));
      const hasWrong = this.#marks.some((mark) => this.#isWrong(mark));
      this.#wrong = hasWrong ? WrongIndexes.of(writer) : null;
      this.#writer = writer;
      this.#schema = schema;
    }
    return this.#marks.length > 0;
  }

  #isWrong({ reason }: Mark): boolean {
    return reason === WRONG_ENTRIES && this.#context.level >= Since.wrongIndexes;
  }

  /** Throws `SQL_NOT_ALLOWED` if a statement that writes nothing would use a wrong index. */
  beforeRead(statement: Statement): void {
    if (this.#context.level >= Since.wrongIndexes && this.exist) this.#wrong?.check(statement);
  }

  /** Calls `step`, which runs a statement that writes these tables, or throws `SQL_NOT_ALLOWED`. */
  run(statement: Statement, written: readonly string[], step: () => void): void {
    const cleared = this.#wrong?.check(statement) ?? [];
    this.runInternal(statement, written, step);
    const { sql, from } = statement;
    if (cleared.length === 0 || !new Tokens(sql, skipBlank(sql, from, true)).take('REINDEX'))
      return;
    const names = cleared.map(({ name }) => quotedText(name));
    this.#delete(`reason = '${WRONG_ENTRIES}' AND name IN (${names})`);
    // Other connections notice the change by the version of the schema.
    const trusted = new Trusted(this.#context.writer);
    trusted.run('CREATE VIEW quorlite_nothing AS SELECT 1');
    trusted.run('DROP VIEW quorlite_nothing');
    this.#context.schema++;
  }

  /** The same for the leader's repairs, which may use a wrong index. The leader then updates those marks itself. */
  runInternal(statement: Source, written: readonly string[], step: () => void): void {
    const { sql, from } = statement;
    const tokens = new Tokens(sql, skipBlank(sql, from, true));
    const marks = tokens.take('REINDEX')
      ? this.#rebuiltBy(tokens)
      : this.#changedBy(statement, written);
    const renamed = marks.find((mark) => this.#isWrong(mark));
    if (renamed) throw wrongIndexError(renamed.index);
    const replaced = marks.find(({ reason }) => reason !== LIKE_SKIPS_BLOBS);
    if (replaced) throw refusal(replaced);
    if (marks.length === 0) step();
    else this.#runWithoutBlobs(marks[0]!, step);
    if (tokens.take('DROP') && tableChangeAt(sql, from)?.table !== MARKS_TABLE)
      this.#delete("name NOT IN (SELECT name FROM main.sqlite_schema WHERE type = 'index')");
  }

  /** Precedes the replacement of an index by one that the nodes have filled. */
  forget(index: string): void {
    if (this.exist && this.#marks.some((mark) => mark.index === index))
      this.#delete(`name = ${quotedText(index)}`);
  }

  #changedBy({ sql, from }: Source, written: readonly string[]): Mark[] {
    const change = tableChangeAt(sql, from);
    return this.#marks.filter((mark) => {
      const { index, table } = mark;
      if (table !== change?.table.toLowerCase())
        return written.includes(table) && !this.#isWrong(mark);
      // The index of a constraint would get another name, and lose its mark.
      return change.verb === 'rename' && index.startsWith('sqlite_');
    });
  }

  #rebuiltBy(tokens: Tokens): Mark[] {
    const first = tokens.name();
    const name = (tokens.take('.') ? tokens.name() : first).toLowerCase();
    const isGeneral = /^(;?|binary|nocase|rtrim|expressions)$/.test(name);
    return this.#marks
      .filter((mark) => !this.#isWrong(mark))
      .filter(({ index, table }) => isGeneral || name === table || name === index.toLowerCase());
  }

  #runWithoutBlobs(mark: Mark, step: () => void): void {
    let hasMetBlob = false;
    try {
      refusingBlobs(this.#context.writer, () => (hasMetBlob = true), step);
    } catch (error) {
      if (!hasMetBlob || !(error instanceof SqlError) || error.kind !== 'sql') throw error;
      // SQLite has no statement journal for a single row, whose other indexes it may have changed.
      this.#context.mustUndo = true;
      throw refusal(mark);
    }
  }

  #delete(condition: string): void {
    const { writer } = this.#context;
    const counters = writer.counters();
    new Trusted(writer).run(`DELETE FROM main.${MARKS_TABLE} WHERE ${condition}`);
    writer.setCounters(...counters);
  }
}

function refusal({ index, reason }: Mark): QuorliteError {
  const what = reason === LIKE_SKIPS_BLOBS ? 'LIKE and GLOB for BLOBs' : reason;
  return new QuorliteError(
    'SQL_NOT_ALLOWED',
    `the statement was not applied, because the index ${index} depends on an application's own ${what}`,
    { sqliteCode: 'SQLITE_AUTH', hint: 'run it in that application, or drop the index' },
  );
}
