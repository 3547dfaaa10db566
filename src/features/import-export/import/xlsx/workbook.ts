/** Reads what the sheets of an .xlsx file share: their names, the cell formats and the shared strings (ECMA-376, part 1). */

import { badRequest, type QuorliteError } from '../../../../util/error.ts';
import { ByteReader, ByteWriter } from '../../../../wire/bytes.ts';
import { type Archive, damaged, normalizedPath, tooLarge } from './archive.ts';
import { CellText } from './cell-text.ts';
import { type NumberFormat, numberFormatOf } from './number-formats.ts';

const MIB = 1024 * 1024;
/** These parts are held in memory. */
const METADATA_BYTES_MAX = 32 * MIB;
const STRINGS_BYTES_MAX = 64 * MIB;
const OFFSET_BYTES = 8;

/** A worksheet, with its path in the archive. */
export interface Sheet {
  readonly name: string;
  readonly path: string;
}

/** An open workbook. */
export interface Workbook {
  readonly archive: Archive;
  readonly sheets: readonly Sheet[];
  /** Whether dates count from 1904, as in old versions of Excel for Mac. */
  readonly uses1904: boolean;
  /** Whether the writer declares that the stored results of formulas are out of date. */
  readonly needsCalculation: boolean;
  /** By style number. */
  readonly formats: readonly NumberFormat[];
  /** The shared string with this number. */
  stringAt(index: number): string;
}

/** A link from one file of the archive to another. `type` is the last segment of its URI. */
interface Relationship {
  readonly id: string | undefined;
  readonly type: string;
  readonly path: string;
}

/** Throws `BAD_REQUEST`, which names what the archive is if it is not a workbook. */
export async function openWorkbook(archive: Archive): Promise<Workbook> {
  const main = (await relationshipsOf(archive, '')).find(({ type }) => type === 'officeDocument');
  if (main === undefined || !/workbook[^/]*\.xml$/i.test(main.path)) throw notAWorkbook(archive);
  const related = await relationshipsOf(archive, main.path);
  const worksheets = new Map(
    related.filter(({ type }) => type === 'worksheet').map(({ id, path }) => [id, path]),
  );
  const sheets: Sheet[] = [];
  let uses1904 = false;
  let needsCalculation = false;
  await archive.parse(main.path, METADATA_BYTES_MAX, {
    open(element, attributes) {
      if (element === 'workbookPr') uses1904 ||= isTrue(attributes['date1904']);
      if (element === 'calcPr') needsCalculation = isTrue(attributes['fullCalcOnLoad']);
      if (element !== 'sheet') return;
      const id = Object.entries(attributes).find(([name]) => name.endsWith(':id'))?.[1];
      const path = worksheets.get(id);
      const { name = '' } = attributes;
      if (path !== undefined && worksheets.delete(id)) sheets.push({ name, path });
    },
  });
  const pathOf = (wanted: string) => related.find(({ type }) => type === wanted)?.path;
  const formats = await readFormats(archive, pathOf('styles'));
  const stringAt = await readStrings(archive, pathOf('sharedStrings'));
  return { archive, sheets, uses1904, needsCalculation, formats, stringAt };
}

async function relationshipsOf(archive: Archive, owner: string): Promise<Relationship[]> {
  const directory = owner.slice(0, owner.lastIndexOf('/') + 1);
  const path = `${directory}_rels/${owner.slice(directory.length)}.rels`;
  const found: Relationship[] = [];
  if (!archive.has(path)) return found;
  await archive.parse(path, METADATA_BYTES_MAX, {
    open(element, { Id: id, Type: type = '', Target: target }) {
      if (element !== 'Relationship' || target === undefined) return;
      const resolved = normalizedPath(/^[\\/]/.test(target) ? target : directory + target);
      found.push({ id, type: type.slice(type.lastIndexOf('/') + 1), path: resolved });
    },
  });
  return found;
}

async function readFormats(archive: Archive, path: string | undefined): Promise<NumberFormat[]> {
  const custom = new Map<number, NumberFormat>();
  const formats: NumberFormat[] = [];
  let section = '';
  if (path === undefined) return formats;
  await archive.parse(path, METADATA_BYTES_MAX, {
    open(element, { numFmtId = '0', formatCode }) {
      const id = Number(numFmtId);
      if (element === 'numFmts' || element === 'cellXfs') section = element;
      if (element === 'numFmt' && section === 'numFmts')
        custom.set(id, numberFormatOf(id, formatCode));
      if (element === 'xf' && section === 'cellXfs')
        formats.push(custom.get(id) ?? numberFormatOf(id));
    },
    close(element) {
      if (element === section) section = '';
    },
  });
  return formats;
}

/** Cells refer to shared strings in any order, so they stay in memory, as UTF-8. */
async function readStrings(
  archive: Archive,
  path: string | undefined,
): Promise<Workbook['stringAt']> {
  const strings = new ByteWriter();
  const offsets: number[] = [];
  const text = new CellText(archive.file);
  if (path !== undefined) {
    await archive.parse(path, Infinity, {
      open: (element) => text.open(element),
      text: (piece) => text.add(piece),
      close(element) {
        text.close(element);
        if (element !== 'si') return;
        offsets.push(strings.length);
        strings.text(text.take());
        if (strings.length + OFFSET_BYTES * offsets.length > STRINGS_BYTES_MAX)
          throw tooLarge(
            archive.file,
            `its distinct strings exceed ${STRINGS_BYTES_MAX / MIB} MiB`,
          );
      },
    });
  }
  const bytes = strings.view();
  return (index) => {
    const offset = offsets[index];
    if (offset === undefined)
      throw damaged(archive.file, new Error(`shared string ${index} is missing`));
    return new ByteReader(bytes, offset).wholeText();
  };
}

function notAWorkbook(archive: Archive): QuorliteError {
  const { file, paths } = archive;
  const kind = Object.entries({
    'content.xml': 'an OpenDocument file (.ods)',
    'xl/workbook.bin': 'a binary Excel workbook (.xlsb)',
    'Index/Document.iwa': 'an Apple Numbers file',
  }).find(([path]) => archive.has(path))?.[1];
  if (kind !== undefined) {
    return badRequest(`${file.name} is ${kind}`, 'save it as .xlsx or CSV');
  }
  const listed = paths.slice(0, 3).map((path) => path.slice(-80));
  const content = paths.length > 3 ? `${listed.join(', ')}, …` : listed.join(', ') || 'no files';
  return badRequest(
    `${file.name} is a zip archive that contains ${content}`,
    'unpack it, and import the files in it',
  );
}

function isTrue(value: string | undefined): boolean {
  return value === '1' || value === 'true';
}
