/** A SQL file as an import source. INSERTs of literals become rows and are never compiled. */

import type { ImportFile } from '../../../../client/import-contract.ts';
import { findEndOfStatement } from '../../../../sql/statements.ts';
import { firstTokens, skipBlank } from '../../../../sql/tokenizer.ts';
import { TextDecoding } from '../../../../util/decode-text.ts';
import type { QuorliteError } from '../../../../util/error.ts';
import { LineEnds } from '../../../../util/line-ends.ts';
import { BlockBuilder, type Part, type RowBlock, type RowsHead } from '../blocks.ts';
import { piecesOf, RECOVER, type Source } from '../source.ts';
import { errorAt } from '../table/grid.ts';
import { Literals } from './literals.ts';
import { AID_LENGTH_MAX, skipReplayAid } from './replay-aids.ts';
import { insertHead, withoutSchemaRow } from './statements.ts';

/** In characters: twice the size of the largest blob. A statement is held in memory. */
const STATEMENT_MAX = 2 ** 27;

/** Characters scanned between yields while looking for the end of a statement. */
const SEARCH_SLICE = 2 ** 18;

/** sqlite3's `.dump` writes this comment where it cannot read the database, and may still end with COMMIT. */
const CORRUPTION = '/****** CORRUPTION ERROR *******/';

const READS_CHANGES = /\bchanges\s*\(/i;
const SETS_CHANGES = /^(?:INSERT|REPLACE|UPDATE|DELETE)$/;

/**
 * An INSERT of several plain rows, and the statements after it that leave `changes()` alone. Rows are inserted one at a
 * time, so the INSERT must stay a statement if a later one reads its count.
 */
interface PendingInsert {
  readonly rows: readonly RowBlock[];
  readonly statement: Part;
  readonly following: Part[];
}

/** Yields parts, and undefined at points where it may yield to the event loop. */
type Parsing<T = void> = Generator<Part | undefined, T>;

/** `yieldIfDue` is awaited periodically within a long statement. */
export function openSql(file: ImportFile, yieldIfDue?: () => Promise<void>): Source<Part> {
  async function* partsOf(parsing: Parsing): AsyncGenerator<Part> {
    for (const part of parsing) {
      if (part === undefined) await yieldIfDue?.();
      else yield part;
    }
  }
  return {
    async *parts() {
      const decoding = new TextDecoding(file.name);
      const ends = new LineEnds();
      const script = new Script(file.name);
      for await (const piece of piecesOf(file))
        yield* partsOf(script.push(ends.push(decoding.push(piece))));
      yield* partsOf(script.end(ends.push(decoding.push(new Uint8Array(0), true), true)));
    },
  };
}

/** Accepts the input in arbitrary chunks. */
class Script {
  readonly #name: string;
  readonly #input = new Literals();
  readonly #blocks = new BlockBuilder();
  /** Separate, because a multi-row INSERT's last row may force it to stay a statement. */
  readonly #several = new BlockBuilder();
  /** Unread input. It is scanned again when it has doubled in length. */
  #rest = '';
  #wanted = 0;
  #line = 1;
  /** The first line end that has not been counted; -1 if there is none. */
  #lineEnd = -1;
  /** The last INSERT's head, cached because the next one usually starts the same way. */
  #head: RowsHead | null = null;
  #headText = '';
  #pendingInsert: PendingInsert | null = null;

  constructor(name: string) {
    this.#name = name;
  }

  *push(piece: string): Parsing {
    this.#rest += piece;
    if (this.#rest.length < this.#wanted) return;
    yield* this.#read(false);
    if (this.#rest.length > STATEMENT_MAX)
      throw this.#unended(`within ${STATEMENT_MAX} characters`);
    this.#wanted = Math.min(2 * this.#rest.length, STATEMENT_MAX);
  }

  /** The last statement needs no semicolon. */
  *end(piece: string): Parsing {
    this.#rest += `${piece}\n;\n`;
    yield* this.#read(true);
    const rest = `${this.#rest}?`;
    const from = skipBlank(rest, 0, true);
    if (from !== this.#rest.length) throw this.#unended('before the end of the file');
    yield* this.#release();
    yield* this.#blocks.finish();
  }

  *#read(isLast: boolean): Parsing {
    const text = this.#rest;
    this.#input.text = text;
    this.#lineEnd = text.indexOf('\n');
    let done = 0;
    for (let from = this.#nextStatement(0); from < text.length; from = this.#nextStatement(done)) {
      done = from;
      if (this.#singleRow(from)) {
        done = this.#input.at;
        if (this.#pendingInsert !== null) yield* this.#release();
        if (this.#blocks.hasReady) yield* this.#blocks.take();
        continue;
      }
      if (!isLast && text.length - from < AID_LENGTH_MAX) break;
      done = skipReplayAid(text, from);
      if (done > from) continue;
      const end = yield* findEndOfStatement(text, from, SEARCH_SLICE) as Parsing<number>;
      if (end >= text.length) break;
      const line = this.#lineAt(from);
      yield* this.#blocks.finish();
      const rows = yield* this.#severalRows(from);
      yield* this.#take(text.slice(from, end), line, rows);
      done = end;
    }
    // Of the comments after the last statement, only the last can be incomplete.
    for (let next = done; next < text.length - 1;) {
      done = next;
      next = skipBlank(text, done, true, done + 1);
      if (next === done) break;
    }
    this.#lineAt(done);
    this.#rest = text.slice(done);
  }

  /** Skips blanks and comments. Throws `BAD_REQUEST` if they say that the dump is incomplete. */
  #nextStatement(after: number): number {
    const { text } = this.#input;
    const from = skipBlank(text, after, true);
    const mark =
      from - after < CORRUPTION.length ? -1 : text.slice(after, from).indexOf(CORRUPTION);
    if (mark < 0) return from;
    throw errorAt(
      this.#name,
      this.#lineAt(after + mark),
      'the dump is incomplete, because its database is damaged',
      `${RECOVER}; to accept the loss, remove this line`,
    );
  }

  /** Handles any other statement. `rows` is set if it inserts literal rows. */
  *#take(sql: string, line: number, rows: RowBlock[] | null): Parsing {
    if (rows !== null) {
      yield* this.#release();
      this.#pendingInsert = { rows, statement: { kind: 'statement', sql, line }, following: [] };
      return;
    }
    const statement = { kind: 'statement', sql: withoutSchemaRow(sql), line } as const;
    if (this.#pendingInsert === null) return yield statement;
    this.#pendingInsert.following.push(statement);
    if (READS_CHANGES.test(sql)) yield* this.#release([this.#pendingInsert.statement]);
    else if (SETS_CHANGES.test(firstTokens(sql, 0, 1)[0] ?? '')) yield* this.#release();
  }

  /** Yields the held INSERT, as rows unless `parts` is given, and the statements after it. */
  *#release(parts?: readonly Part[]): Parsing {
    const held = this.#pendingInsert;
    if (held === null) return;
    this.#pendingInsert = null;
    yield* parts ?? held.rows;
    yield* held.following;
  }

  /** Consumes the statement at `from` if it inserts one literal row. */
  #singleRow(from: number): boolean {
    const head = this.#headAt(from);
    if (head === null) return false;
    this.#blocks.beginRow(this.#lineAt(from));
    const width = this.#input.copyRow(this.#blocks.out);
    if (width === 0 || !this.#input.take(';')) return false;
    this.#blocks.endRow(head, width);
    return true;
  }

  /** Returns null unless the complete statement at `from` only inserts literal rows. */
  *#severalRows(from: number): Parsing<RowBlock[] | null> {
    const [input, blocks] = [this.#input, this.#several];
    const head = this.#headAt(from);
    if (head === null) return null;
    const rows: RowBlock[] = [];
    let width: number;
    do {
      blocks.beginRow(this.#lineAt(skipBlank(input.text, input.at)));
      width = input.copyRow(blocks.out);
      blocks.endRow(head, width);
      if (!blocks.hasReady) continue;
      rows.push(...blocks.take());
      yield;
    } while (width > 0 && input.take(','));
    rows.push(...blocks.finish());
    return width > 0 && input.take(';') ? rows : null;
  }

  /** Leaves the input positioned after VALUES. */
  #headAt(from: number): RowsHead | null {
    const { text } = this.#input;
    if (this.#head === null || !text.startsWith(this.#headText, from)) {
      const found = insertHead(text, from);
      if (found === null) return null;
      this.#head = found.head;
      this.#headText = text.slice(from, found.end);
    }
    this.#input.at = from + this.#headText.length;
    return this.#head;
  }

  #lineAt(at: number): number {
    for (; this.#lineEnd >= 0 && this.#lineEnd < at; this.#line++) {
      this.#lineEnd = this.#input.text.indexOf('\n', this.#lineEnd + 1);
    }
    return this.#line;
  }

  #unended(when: string): QuorliteError {
    const hint = 'the file may be truncated; otherwise look for an unclosed quote';
    return errorAt(this.#name, this.#line, `this statement or comment does not end ${when}`, hint);
  }
}
