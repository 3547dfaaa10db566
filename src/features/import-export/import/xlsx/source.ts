/** One sheet of an Excel workbook (.xlsx) as the source of an import. */

import type { ImportFile, ImportOptions } from '../../../../client/import-contract.ts';
import { badRequest } from '../../../../util/error.ts';
import type { Source, Target } from '../source.ts';
import { errorAt, type Grid, sampleOf, textOf } from '../table/grid.ts';
import { destinationOf, openGrid } from '../table/source.ts';
import { Archive } from './archive.ts';
import { type Findings, recordsOf } from './sheet.ts';
import { openWorkbook, type Sheet, type Workbook } from './workbook.ts';

/** Reads the whole sheet, and maps its cells to columns. Throws `BAD_REQUEST`. */
export async function openXlsx(
  file: ImportFile,
  options: ImportOptions,
  target: Target,
  yieldIfDue: () => Promise<void>,
): Promise<Source> {
  const workbook = await openWorkbook(await Archive.open(file, yieldIfDue));
  const destination = await destinationOf(file, options, target);
  const sheet = await chooseSheet(workbook, options.sheet);
  const findings: Findings = {};
  const { skipLines = 0 } = options;
  const sample = await sampleOf(recordsOf(workbook, sheet, skipLines));
  const [first] = sample;
  if (first === undefined)
    throw badRequest(`the sheet ${JSON.stringify(sheet.name)} of ${file.name} has no rows`);
  const header = options.header === false ? null : first;
  const grid: Grid = {
    fileName: file.name,
    sample,
    titles:
      header?.fields.map((field) => ({
        name: textOf(field).trim() || null,
        untrimmed: textOf(field),
        line: header.line,
      })) ?? null,
    rows: () => recordsOf(workbook, sheet, header?.line ?? skipLines, options.null, findings),
    get notes() {
      return emptyNotes(findings);
    },
  };
  const source = await openGrid(grid, destination, options, []);
  refuseUncalculated(workbook, findings);
  return source;
}

/** The named sheet, or else the only one that has a value. */
async function chooseSheet(workbook: Workbook, wanted: string | undefined): Promise<Sheet> {
  const { sheets, archive } = workbook;
  const listed = (some: readonly Sheet[]): string =>
    some
      .slice(0, 20)
      .map(({ name }) => JSON.stringify(name))
      .join(', ');
  if (wanted !== undefined) {
    const sheet = sheets.find(({ name }) => name.toLowerCase() === wanted.toLowerCase());
    if (sheet !== undefined) return sheet;
    throw badRequest(
      `${archive.file.name} has no sheet ${JSON.stringify(wanted)}; it has ${listed(sheets)}`,
    );
  }
  const visited = new Set<string>();
  const filled: Sheet[] = [];
  for (const sheet of sheets) {
    if (visited.has(sheet.path)) continue;
    visited.add(sheet.path);
    for await (const _ of recordsOf(workbook, sheet)) {
      filled.push(sheet);
      break;
    }
  }
  if (filled.length === 1) return filled[0]!;
  if (filled.length === 0) throw badRequest(`${archive.file.name} has no sheet with a value`);
  throw badRequest(
    `${archive.file.name} has several sheets with data: ${listed(filled)}`,
    'an import reads one sheet: choose it with `sheet`; nothing was imported',
  );
}

/** Libraries that write workbooks do not calculate formulas. They store no result, or 0 and a request to calculate. */
function refuseUncalculated(
  { archive, needsCalculation }: Workbook,
  { formula, formulaWithoutResult }: Findings,
): void {
  const line = needsCalculation ? formula : formulaWithoutResult;
  if (line === undefined) return;
  throw errorAt(
    archive.file.name,
    line,
    'a formula in this row has not been calculated',
    'open the file in a spreadsheet program and save it; nothing was imported',
  );
}

function emptyNotes({ emptyString, emptyRow }: Findings): string[] {
  const notes: string[] = [];
  if (emptyString !== undefined)
    notes.push(`empty strings are read as empty cells (NULL); the first is in line ${emptyString}`);
  if (emptyRow !== undefined) notes.push(`empty rows are skipped; the first is line ${emptyRow}`);
  return notes;
}
