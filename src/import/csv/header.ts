/** Checks that the first row of a CSV file or worksheet holds column names, and not a title, a comment or data. */
import { type CsvRecord, errorAt, type Field, isBlank, textOf } from './records.ts';

/** Rows after the first that may be the real header. */
const CANDIDATES = 5;
const COMMON_NAME =
  /^(?:\w+_id|id|nr|no|(?:first|last|full|user)?[ _]?name|title|description|city|country|address|zip|e-?mail|phone|date|year|price|amount|quantity|status|category|product|customer)$/i;
const NUMBER = /^ *-?\d[\d.,/: -]*$/;

/**
 * Throws `BAD_REQUEST` if the first row of `sample` is probably not the header, and returns a note if it may not be.
 * `isText` is false for a worksheet, which has no delimiter.
 */
export function checkHeader(name: string, sample: readonly CsvRecord[], isText: boolean): string[] {
  const { fields, line } = sample[0]!;
  const header = headerAfterTitle(sample);
  if (header !== undefined) {
    const single =
      isText && fields.length === 1
        ? "`delimiter: 'tab'` if the file has a single column whose values contain commas"
        : '`header: true` to use this line as the header';
    const hint = `set \`skipLines: ${header.line - 1}\` if line ${header.line} holds the column names, or ${single}`;
    throw errorAt(name, line, 'this line looks like a title, not like column names', hint);
  }
  const number = fields.find(isNumber);
  if (number !== undefined) {
    const hint =
      'set `header: false` if this line is data, or `header: true` if it holds the column names';
    throw errorAt(name, line, `${number} does not look like a column name`, hint);
  }
  if (!secondRowStandsOut(sample)) return [];
  const second = sample[1]!.line;
  return [
    `line ${second} looks like column names, but is imported as a row; if line ${line} is a title, set \`skipLines: ${second - 1}\``,
  ];
}

/** The row that looks like the header, if the first one looks like a title or comment. */
function headerAfterTitle(sample: readonly CsvRecord[]): CsvRecord | undefined {
  const [first, ...rest] = sample as [CsvRecord, ...CsvRecord[]];
  const widest = Math.max(...sample.map(filledCount));
  // pandas writes no name for its index column.
  const isIndexed =
    first.fields[0] === '' &&
    first.fields.length === 2 &&
    sample.every(({ fields }) => fields.length <= 2);
  if (2 * filledCount(first) <= widest && !isIndexed)
    return rest.find((record) => 2 * filledCount(record) > widest);

  const candidates = rest.slice(0, Math.min(CANDIDATES, rest.length - 1)).filter(couldBeHeader);
  if (isComment(first) && couldBeHeader(rest.find((record) => !isComment(record))))
    return candidates.find((record) => !isComment(record));
  if (rest.every((record) => filledCount(record) > first.fields.length)) return candidates[0];
  const [named, another] = sample.filter(hasCommonNames);
  const isOnlyOne = another === undefined && !first.fields.some(isCommonName);
  return isOnlyOne ? candidates.find((record) => record === named) : undefined;
}

/** Whether the second row is all text above a column of numbers, or is the only row of lowercase identifiers. */
function secondRowStandsOut([first, second, ...rest]: readonly CsvRecord[]): boolean {
  if (!couldBeHeader(second) || rest.length < 2 || second!.fields.length < 2) return false;
  const isIdentifiers = ({ fields }: CsvRecord): boolean =>
    fields.every((field) => /^[a-z][a-z\d_]*$/.test(textOf(field)));
  if (isIdentifiers(second!) && ![first!, ...rest].some(isIdentifiers)) return true;
  return second!.fields.some((_, at) => rest.every(({ fields }) => isNumber(fields[at] ?? '')));
}

function couldBeHeader(record: CsvRecord | undefined): boolean {
  const isName = (field: Field): boolean =>
    /\p{L}/u.test(textOf(field)) && !/^(?:null|n\/?a|nan|none|\\N)$/i.test(textOf(field));
  return record?.fields.every((field) => isBlank(field) || isName(field)) ?? false;
}

function hasCommonNames(record: CsvRecord): boolean {
  return record.fields.filter(isCommonName).length >= Math.max(2, filledCount(record) / 2);
}

function isCommonName(field: Field): boolean {
  return COMMON_NAME.test(textOf(field).trim());
}

function isComment({ fields }: CsvRecord): boolean {
  return /^(?:#|\/\/|--) (?!of )\S/.test(textOf(fields[0]!));
}

function isNumber(field: Field): boolean {
  return typeof field === 'string' && NUMBER.test(field);
}

function filledCount({ fields }: CsvRecord): number {
  return fields.filter((field) => !isBlank(field)).length;
}
