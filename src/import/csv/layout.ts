/**
 * How the delimiter and the header of a CSV file are found, by how many of its first rows, and what becomes of empty
 * lines and of rows with another width. What can be read in two ways is refused with the option that decides it.
 */
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { ImportFile, ImportOptions } from '../contract.ts';
import {
  type CsvRecord,
  type Dialect,
  type Field,
  RecordReader,
  textOf,
  wrongAt,
} from './records.ts';
import { textPieces } from './text.ts';

const DELIMITERS = ['\t', ';', ',', '|'];
const SAMPLE_ROWS = 100;

/** A file whose layout is known. */
export interface Layout {
  readonly file: ImportFile;
  readonly delimiter: string;
  readonly width: number;
  readonly header: CsvRecord | null;
  /** The records behind the header, some at a time, all of that width. */
  records(): AsyncGenerator<CsvRecord[]>;
}

/** Throws `BAD_REQUEST`. */
export async function readLayout(file: ImportFile, options: ImportOptions): Promise<Layout> {
  const dialect = await dialectOf(file, options);
  async function* batches(): AsyncGenerator<CsvRecord[]> {
    const reader = new RecordReader(file.name, dialect);
    for await (const [text, last] of textPieces(file, options.encoding)) {
      yield [...reader.push(text, last)];
    }
  }
  let sample: CsvRecord[] = [];
  for await (const batch of batches()) {
    sample = batch.filter(({ fields }) => !fields.every(isBlank)).slice(0, SAMPLE_ROWS);
    if (sample.length > 0) break;
  }
  const [first] = sample;
  if (first === undefined) throw badRequest(`${file.name} has no rows`);
  if (options.header === undefined) checkHeader(file.name, sample);
  const header = options.header === false ? null : first;
  const width = first.fields.length;
  // `a, b, c`: the spaces belong to the delimiter.
  const isPadded =
    width > 1 &&
    first.fields.slice(1).every((field) => typeof field === 'string' && field[0] === ' ');
  const isRow = (record: CsvRecord): boolean =>
    record.line > (header?.line ?? 0) && hasWidth(file.name, record, first);
  async function* records(): AsyncGenerator<CsvRecord[]> {
    for await (const batch of batches())
      yield (isPadded ? batch.map(trimmed) : batch).filter(isRow);
  }
  return { file, delimiter: dialect.delimiter, width, header, records };
}

async function dialectOf(file: ImportFile, options: ImportOptions): Promise<Dialect> {
  const { value: [text, last] = ['', true] } = await textPieces(file, options.encoding).next();
  // Excel's way to name it.
  const named = /^sep=(.)[\r\n]/i.exec(text)?.[1];
  const { quotes = true, skipLines = named === undefined ? 0 : 1, delimiter = named } = options;
  if (delimiter !== undefined) {
    const one = delimiter === '\\t' || delimiter === 'tab' ? '\t' : delimiter;
    if (/^[^"\r\n]$/.test(one)) return { delimiter: one, quotes, skipLines };
    throw badRequest('delimiter must be one character other than a quote or a line break');
  }
  let best: Dialect = { delimiter: options.format === 'tsv' ? '\t' : ',', quotes, skipLines };
  let most = 0;
  for (const candidate of DELIMITERS) {
    const dialect = { ...best, delimiter: candidate };
    const score = evenness(new RecordReader(file.name, dialect).push(text, last));
    if (score > most) [best, most] = [dialect, score];
  }
  return best;
}

/** How many rows have the usual width, and then how wide that is; 0 where the delimiter cuts too few. */
function evenness(records: Iterable<CsvRecord>): number {
  const widths: number[] = [];
  try {
    for (const { fields } of records) {
      if (!fields.every(isBlank) && widths.push(fields.length) === SAMPLE_ROWS) break;
    }
  } catch (error) {
    // The rows before count; it is told if this delimiter wins.
    if (!(error instanceof QuorliteError)) throw error;
  }
  const count = (width: number): number => widths.filter((other) => other === width).length;
  const likely = widths.filter((width) => width === widths[0] || count(width) >= count(1));
  return Math.max(0, ...likely.map((width) => (width > 1 ? count(width) + 1 - 1 / width : 0)));
}

function checkHeader(name: string, sample: readonly CsvRecord[]): void {
  const filled = sample.map(({ fields }) => fields.filter((field) => !isBlank(field)).length);
  const { fields, line } = sample[0]!;
  const widest = Math.max(...filled);
  if (2 * filled[0]! <= widest && !(fields.length === 2 && fields[0] === '')) {
    const next = sample[filled.findIndex((count) => 2 * count > widest)]!.line;
    const hint = `set \`skipLines: ${next - 1}\` to start at line ${next}, or \`header: true\` to use this line as the header`;
    throw wrongAt(name, line, 'this line looks like a title, not like column names', hint);
  }
  const number = fields.find(
    (field) => typeof field === 'string' && /^ *-?\d[\d.,/: -]*$/.test(field),
  );
  if (number !== undefined) {
    const hint =
      'set `header: false` if this line is data, or `header: true` if it holds the column names';
    throw wrongAt(name, line, `${number} does not look like a column name`, hint);
  }
}

/** False for an empty line, which is a NULL only where there is one column. Throws for a row that would lose or lack a value. */
function hasWidth(name: string, { fields, line }: CsvRecord, first: CsvRecord): boolean {
  const width = first.fields.length;
  if (fields.length === width) return true;
  if (fields.every(isBlank)) return false;
  const begin = JSON.stringify(textOf(fields[0]!).slice(0, 30));
  const what = `the row that begins with ${begin} has ${fields.length} fields, but line ${first.line} has ${width}`;
  const hint =
    'correct or remove the line (a field that contains the delimiter must be quoted), or set `delimiter`';
  throw wrongAt(name, line, what, hint);
}

function trimmed({ fields, line }: CsvRecord): CsvRecord {
  return {
    fields: fields.map((field) => (typeof field === 'string' ? field.trim() : field)),
    line,
  };
}

function isBlank(field: Field): boolean {
  return typeof field === 'string' && field.trim() === '';
}
