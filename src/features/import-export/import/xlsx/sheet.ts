/** Streams the rows of a worksheet. */
import { COLUMNS_MAX } from '../../apply/limits.ts';
import { errorAt, type Field, isQuoted, NULL_FIELD, type Row } from '../table/grid.ts';
import { numberField } from '../table/values.ts';
import { type Attributes, damaged, tooLarge, type XmlHandler } from './archive.ts';
import { CellText } from './cell-text.ts';
import { numericField } from './number-formats.ts';
import type { Sheet, Workbook } from './workbook.ts';

const MIB = 1024 * 1024;
const BATCH_CHARACTERS = MIB / 4;
const ROW_CHARACTERS_MAX = 64 * MIB;
/** Many cells can refer to one long shared string, which multiplies the size a second time. */
const EXPANSION = { factor: 1000, exemptCharacters: 64 * MIB } as const;

/** A row whose shared strings are still numbers. A hole is an empty cell. */
interface StoredRow {
  readonly line: number;
  readonly cells: (Field | number | undefined)[];
  /** Whether a cell has an empty string that becomes NULL. */
  hasEmptyString?: boolean;
}

/** The first row with each thing that needs a note or an error. */
export interface Findings {
  formula?: number;
  formulaWithoutResult?: number;
  emptyString?: number;
  /** Counts only between rows with values, because a sheet has no last row. */
  emptyRow?: number;
}

/** The rows after row `after` that have a value, in batches. `line` is the row number. Throws `BAD_REQUEST`. */
export async function* recordsOf(
  workbook: Workbook,
  sheet: Sheet,
  after: number = 0,
  nullText?: string,
  findings: Findings = {},
): AsyncGenerator<Row[]> {
  const { file } = workbook.archive;
  const handler = new RowHandler(workbook, findings);
  const totalMax = EXPANSION.exemptCharacters + EXPANSION.factor * file.size;
  let total = 0;
  let previous = after;
  function fieldOf(cell: StoredRow['cells'][number], rowStart: number): Field {
    if (cell === undefined) return NULL_FIELD;
    if (typeof cell !== 'number' && !isQuoted(cell)) return cell;
    const text = typeof cell === 'number' ? workbook.stringAt(cell) : cell.quoted;
    total += text.length;
    if (total > totalMax || total - rowStart > ROW_CHARACTERS_MAX)
      throw tooLarge(file, 'its cells repeat too much text');
    return text === (nullText ?? '') ? text : { quoted: text };
  }
  for await (const _ of workbook.archive.stream(sheet.path, handler)) {
    let batch: Row[] = [];
    let batchStart = total;
    for (const { cells, line, hasEmptyString } of handler.rows.splice(0)) {
      if (line <= after) continue;
      const rowStart = total;
      const fields = Array.from(cells, (cell) => fieldOf(cell, rowStart));
      if (nullText !== '' && (hasEmptyString || fields.includes(''))) findings.emptyString ??= line;
      if (fields.some((field) => field !== '' && field !== NULL_FIELD)) {
        if (previous > 0 && line > previous + 1) findings.emptyRow ??= previous + 1;
        previous = line;
        batch.push({ fields, line });
      }
      if (total - batchStart < BATCH_CHARACTERS) continue;
      yield batch;
      [batch, batchStart] = [[], total];
    }
    if (batch.length > 0) yield batch;
  }
}

class RowHandler implements XmlHandler {
  /** The complete rows that the caller has not removed yet. */
  readonly rows: StoredRow[] = [];
  readonly #workbook: Workbook;
  readonly #findings: Findings;
  readonly #text: CellText;
  #row: StoredRow = { line: 0, cells: [] };
  #characters = 0;
  #column = -1;
  #cell: Attributes = {};
  #hasFormula = false;
  #isInData = false;

  constructor(workbook: Workbook, findings: Findings) {
    this.#workbook = workbook;
    this.#findings = findings;
    this.#text = new CellText(workbook.archive.file);
  }

  open(element: string, attributes: Attributes): void {
    if (element === 'sheetData') this.#isInData = true;
    if (!this.#isInData) return;
    this.#text.open(element);
    const { r: reference } = attributes;
    if (element === 'row') {
      const line = reference === undefined ? this.#row.line + 1 : Number(reference);
      if (!Number.isSafeInteger(line) || line <= this.#row.line) throw this.#outOfOrder();
      this.#row = { line, cells: [] };
      this.#characters = 0;
      this.#column = -1;
    } else if (element === 'c') {
      const column = reference === undefined ? this.#column + 1 : columnOf(reference);
      if (column <= this.#column) throw this.#outOfOrder();
      this.#column = column;
      this.#cell = attributes;
      this.#hasFormula = false;
    } else if (element === 'f') this.#hasFormula = true;
  }

  text(text: string): void {
    this.#text.add(text);
  }

  close(element: string): void {
    if (element === 'sheetData') this.#isInData = false;
    if (!this.#isInData) return;
    this.#text.close(element);
    if (element === 'c') this.#endCell(this.#text.take());
    if (element === 'row' && (this.#row.cells.length > 0 || this.#row.hasEmptyString))
      this.rows.push(this.#row);
  }

  #endCell(text: string): void {
    const { archive, formats, uses1904 } = this.#workbook;
    const { cells, line } = this.#row;
    const { t: type = 'n', s: style = '0' } = this.#cell;
    if (this.#hasFormula) {
      this.#findings.formula ??= line;
      if (text === '' && type !== 'str') this.#findings.formulaWithoutResult ??= line;
    }
    if (text === '') {
      this.#row.hasEmptyString ||= type === 'str' || type === 'inlineStr';
      return;
    }
    if (this.#column >= COLUMNS_MAX) {
      const what = `this row has a value beyond column ${COLUMNS_MAX}, the limit for a table`;
      throw errorAt(archive.file.name, line, what, 'remove columns from the sheet');
    }
    this.#characters += text.length;
    if (this.#characters > ROW_CHARACTERS_MAX)
      throw tooLarge(archive.file, `row ${line} has more than ${ROW_CHARACTERS_MAX} characters`);
    if (type === 's') cells[this.#column] = Number(text);
    else if (type === 'b') cells[this.#column] = numberField(/^(?:1|true)$/.test(text) ? '1' : '0');
    else if (type === 'd') cells[this.#column] = { quoted: text.replace(/(?<=\d)T/, ' ') };
    else if (type !== 'n') cells[this.#column] = { quoted: text };
    else cells[this.#column] = numericField(text, formats[Number(style)] ?? 'number', uses1904);
  }

  #outOfOrder(): Error {
    const cause = new Error(`rows or cells are out of order near row ${this.#row.line}`);
    return damaged(this.#workbook.archive.file, cause);
  }
}

/** The zero-based column of a reference such as `AB12`. */
function columnOf(reference: string): number {
  let column = 0;
  for (let at = 0; at < 3 && reference.charCodeAt(at) >= 65; at++)
    column = 26 * column + (reference.charCodeAt(at) & 31);
  return column - 1;
}
