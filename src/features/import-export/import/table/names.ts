/** Assigns the named fields of a file to columns. SQLite ignores case in names, and files do not. */

import { foldCase } from '../../../../sql/names.ts';
import { didYouMean } from '../../../../util/did-you-mean.ts';
import { errorAt, type Grid } from './grid.ts';

/** A name, the line that gives it, and the position of its field in a row. */
export interface NamedField {
  readonly name: string;
  readonly line: number;
  readonly field: number;
}

/** The name of each field's column in a new table. A repeated name gets `_2`, `_3`, … */
export function newNames(grid: Grid, fields: readonly NamedField[]): Map<NamedField, string> {
  const groups = byFoldedName(fields);
  const names = new Map<NamedField, string>();
  for (const [folded, group] of groups) {
    let count = 1;
    for (const field of group) {
      if (field === group[0] || areAlternatives(grid, folded)) names.set(field, group[0]!.name);
      else {
        do count++;
        while (groups.has(`${folded}_${count}`));
        names.set(field, `${field.name}_${count}`);
      }
    }
  }
  return names;
}

/**
 * The name of each field's column in an existing table. Names that differ only in case are matched by their spelling,
 * and never by their order, so they reach the columns that `newNames` gave them. Throws `BAD_REQUEST`.
 */
export function matchedNames(
  grid: Grid,
  fields: readonly NamedField[],
  columns: readonly string[],
): Map<NamedField, string> {
  const groups = byFoldedName(fields);
  const byFolded = new Map(columns.map((column) => [foldCase(column), column]));
  const names = new Map<NamedField, string>();
  for (const [folded, group] of groups) {
    const plain = byFolded.get(folded);
    if (plain === undefined) throw unknownName(grid, group[0]!, columns);
    const free = [plain];
    for (let count = 2; byFolded.has(`${folded}_${count}`); count++) {
      if (!groups.has(`${folded}_${count}`)) free.push(byFolded.get(`${folded}_${count}`)!);
    }
    for (const field of group) {
      const at = free.findIndex((column) => column.startsWith(field.name));
      if (at >= 0) names.set(field, free.splice(at, 1)[0]!);
    }
    const rest = group.filter((field) => !names.has(field));
    const isAmbiguous =
      rest.length > free.length || rest.some(({ name }) => name !== rest[0]!.name);
    const sharesColumn = areAlternatives(grid, folded);
    if (isAmbiguous && !sharesColumn) {
      const listed = group.slice(0, 5).map(({ name }) => JSON.stringify(name));
      const what = `${listed.join(' and ')} name the same column ${JSON.stringify(plain)}`;
      const hint = 'rename or remove one of them; column names ignore case';
      throw errorAt(grid.fileName, group.at(-1)!.line, what, hint);
    }
    for (const [at, field] of rest.entries()) names.set(field, sharesColumn ? plain : free[at]!);
  }
  return names;
}

/** Whether the spellings of a name are never in the same row, as with `Email` in one object and `email` in the next. */
function areAlternatives({ keys }: Grid, folded: string): boolean {
  return keys !== undefined && !keys.clashing.has(folded);
}

function byFoldedName(fields: readonly NamedField[]): Map<string, NamedField[]> {
  const groups = new Map<string, NamedField[]>();
  for (const field of fields) {
    const folded = foldCase(field.name);
    groups.set(folded, [...(groups.get(folded) ?? []), field]);
  }
  return groups;
}

function unknownName(grid: Grid, { name, line }: NamedField, columns: readonly string[]): Error {
  const what = `the table has no column ${JSON.stringify(name)}${didYouMean(name, columns)}`;
  const remedy = 'add the column, or drop the table first';
  const hint = grid.keys
    ? `rename the key, ${remedy}`
    : `rename or ${remedy}; set \`header: false\` if this line is data`;
  return errorAt(grid.fileName, line, what, hint);
}
