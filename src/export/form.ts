/** Which options an export takes, which of them go together, and how many tables it may name. */
import { flag, list, object, oneOf, refuse, type Shape, text } from '../api/shape.ts';
import { EXPORT_FORMATS, type ExportForm, holdsOneTable } from '../wire/export-form.ts';

const MAX_TABLES = 1000;

const formShape: Shape<ExportForm> = object<ExportForm>(
  {
    format: oneOf('how it is written', EXPORT_FORMATS),
    tables: list(text('a table', 0, 1000), 'only these tables', 1, MAX_TABLES),
    spreadsheet: flag('no text becomes a formula'),
    folder: flag('the schema and a file for each table'),
  },
  [],
);

/** The options, checked. Throws `BAD_REQUEST`. */
export function readForm(options: object): ExportForm {
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  const form = formShape.read(structuredClone(Object.fromEntries(given)), []);
  const { format = 'sqlite', tables, spreadsheet, folder } = form;
  if (spreadsheet && format !== 'csv' && format !== 'tsv') {
    throw refuse(['spreadsheet'], `is a form of csv and tsv, not of ${format}`);
  }
  if (folder && !holdsOneTable(format)) {
    throw refuse(['format'], `${format} is one file: a folder holds csv, tsv or jsonl`);
  }
  if (!folder && holdsOneTable(format) && tables?.length !== 1) {
    throw refuse(['format'], `${format} holds one table: name exactly one`);
  }
  return form;
}
