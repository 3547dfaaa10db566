/** Reports the values that a column converts, rounds, or keeps as text although they may be numbers. */
import type { MappedColumn } from './columns.ts';
import { type Example, earliest } from './survey.ts';
import { affinityOf, type Notation, storedTypeOf } from './values.ts';

/** The notes for one column. */
export function columnNotes(column: MappedColumn, { decimal }: Notation): string[] {
  const { name, type, isInferred, seen } = column;
  const affinity = affinityOf(type);
  if (affinity === 'text' && !isInferred) return [];
  const subject = `column ${JSON.stringify(name)}${type && ` (${type})`}`;
  const notes: string[] = [];
  if (seen.decimalComma) {
    notes.push(
      `${subject} is read with a decimal comma, as in ${placed(seen.decimalComma)}; if these are not numbers, set \`decimal: '.'\``,
    );
  }
  const converts = affinity === 'number';
  const converted = converts && seen.converted;
  if (converted) notes.push(`${subject} converts ${placed(converted)} to a number`);
  const rounded = earliest(
    affinity === 'text' ? undefined : seen.rounded,
    converts ? seen.roundedAsNumber : undefined,
    storedTypeOf(type) === 'REAL' ? seen.roundedAsReal : undefined,
  );
  if (rounded) {
    notes.push(
      `${subject} rounds ${placed(rounded)} to the nearest REAL; a TEXT column keeps every digit`,
    );
  }
  if (seen.long && !converts) {
    const why = /[.e]/i.test(seen.long.shown) ? 'does not fit a REAL' : 'exceeds 64 bits';
    notes.push(`${subject}: ${placed(seen.long)} ${why}, and is imported as text`);
  }
  const text = unexpectedText(column);
  if (seen.quotedNull)
    notes.push(
      `${subject}: ${placed(seen.quotedNull)} is not NULL, because \`null\` applies only to fields without quotes`,
    );
  if (text && text.line !== seen.quotedNull?.line)
    notes.push(`${subject} has the text ${placed(text)}${adviceFor(text, column, decimal)}`);
  return notes;
}

/** A value that stays text, in a column that is numeric, has numbers, or has only text that looks like numbers. */
function unexpectedText({ type, isInferred, seen }: MappedColumn): Example | undefined {
  const word = earliest(seen.text, seen.formatted);
  const text = affinityOf(type) === 'number' ? word : (word ?? seen.code ?? seen.numeral);
  const hasNumbers = seen.integer || seen.large || seen.whole || seen.real || seen.grouped;
  if (hasNumbers || /int|real|floa|doub/i.test(type)) return text;
  if (word !== undefined) return word === seen.formatted ? word : undefined;
  return isInferred && !seen.code ? text : undefined;
}

function adviceFor(
  text: Example,
  { seen, isInferred }: MappedColumn,
  decimal: Notation['decimal'],
): string {
  if (/^"(?:null|n\/?a|nan|none|-|\\\\N)"$/i.test(text.shown))
    return '; if that means NULL, set it with `null`';
  if (isNumberWithComma(text) && decimal === undefined)
    return '; if that is a number, set the decimal separator with `decimal`';
  if (text === seen.formatted) return '; if that is a number, remove its formatting';
  const isConvertible = text === seen.numeral && isInferred;
  return isConvertible ? '; if that is a number, set the type of the column with `types`' : '';
}

/** Whether it is like `1,234.5` or `12,50`, which the option `decimal` turns into a number. */
export function isNumberWithComma({ shown }: Example): boolean {
  return /^"-?[\d.'\s]+,[\d.,]+"$/.test(shown);
}

function placed({ shown, line }: Example): string {
  return `${shown} in line ${line}`;
}
