/** Detects the format of an input before it is parsed, and names the formats that cannot be imported. */

import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-browser.js';
import type { ImportFile, ImportFormat, ImportOptions } from '../../../client/import-contract.ts';
import { badRequest, type QuorliteError } from '../../../util/error.ts';
import { misplacedOption } from './options.ts';
import { piecesOf } from './source.ts';
import { classifyStatement } from './sql/statements.ts';
import { MAGIC } from './sqlite/pages.ts';

const HEAD_BYTES = 65_536;

const EXTENSIONS: readonly (readonly [RegExp, ImportFormat])[] = [
  [/\.csv$/i, 'csv'],
  [/\.(tsv|tab)$/i, 'tsv'],
  [/\.json$/i, 'json'],
  [/\.(jsonl|ndjson)$/i, 'jsonl'],
  [/\.sql$/i, 'sql'],
  [/\.(db|sqlite)3?$/i, 'sqlite'],
];

/** A format that cannot be imported: how to recognize it, what it is, and what to do. */
type Foreign = readonly [pattern: RegExp, what: string, hint: string];

const FROM_POSTGRES =
  "create the tables in SQLite's dialect, export each one with psql's \\copy TABLE TO 'TABLE.csv' CSV HEADER, and import those files";
const FROM_MYSQL =
  "convert it to a SQLite file, for example with mysql-to-sqlite3, or create the tables in SQLite's dialect and import each one as CSV";
const IF_CONVERTED = "; if the file is already in SQLite's dialect, set `format: 'sql'`";
const UNPACK = 'unpack it, and import the files in it; only gzip is unpacked automatically';
const CONVERT = 'convert it to CSV or JSON';

/** The patterns match the first bytes, read as Latin-1. */
const BINARY: readonly Foreign[] = [
  [/^PGDMP|^toc\.dat\0/, 'a PostgreSQL archive written by pg_dump', FROM_POSTGRES],
  [/^PGCOPY\n/, "in PostgreSQL's binary COPY format", FROM_POSTGRES],
  [
    /^\xd0\xcf..\xa1\xb1/s,
    'an Excel 97-2003 workbook (.xls) or a password-protected workbook',
    'save it as .xlsx without a password, or as CSV',
  ],
  [/^.{257}ustar(?:\0| {2}\0)/s, 'a tar archive', UNPACK],
  [/^7z\xbc\xaf/, 'a 7-Zip archive', UNPACK],
  [/^Rar!..\0?[^ -~]/s, 'a RAR archive', UNPACK],
  [/^BZh\d1AY&SY/, 'compressed with bzip2', UNPACK],
  [/^\xfd7zXZ/, 'compressed with xz', UNPACK],
  [/^\x28\xb5\x2f\xfd/, 'compressed with Zstandard', UNPACK],
  [/^PAR1[^ -~\t\r\n]/, 'a Parquet file', CONVERT],
  [/^%PDF-\d/, 'a PDF document', CONVERT],
];

/** The patterns match SQL without its string literals. */
const DUMPS: readonly Foreign[] = [
  [
    /^-- (?:(?:MySQL|MariaDB) dump|phpMyAdmin SQL Dump)|^\/\*M?!\d{5}|^LOCK TABLES `|\) ?ENGINE ?= ?(?:InnoDB|MyISAM)/m,
    'a MySQL or MariaDB dump, whose SQL dialect and backslash escapes SQLite does not read',
    FROM_MYSQL + IF_CONVERTED,
  ],
  [
    /^-- PostgreSQL database (?:cluster )?dump|^COPY .* FROM stdin;|^SELECT pg_catalog\.|^SET statement_timeout\b/m,
    'a PostgreSQL dump, whose SQL dialect SQLite does not read',
    FROM_POSTGRES + IF_CONVERTED,
  ],
];

/** Throws `BAD_REQUEST` for a format that cannot be imported. */
export async function formatOf(file: ImportFile, options: ImportOptions): Promise<ImportFormat> {
  const bytes = await file.read(0, HEAD_BYTES);
  const signature = String.fromCharCode(...bytes.subarray(0, 512));
  refuseForeign(file, signature, BINARY);
  // A workbook is a zip file. Its reader names any other zip file.
  const isZip = signature.startsWith('PK\x03\x04') || signature.startsWith('PK\x05\x06');
  if (isZip) return 'xlsx';
  if (options.format !== undefined) return options.format;
  if (signature.startsWith(MAGIC)) return 'sqlite';

  const head = legacyHookDecode(bytes).trimStart();
  refuseForeign(file, head, [[/^<(?:\?xml|!doctype|html|table)\b/i, 'XML or HTML', CONVERT]]);
  const format = textFormatOf(file.name, head, options);
  if (format === 'sql') await refuseForeignDump(file, head);
  return format;
}

function textFormatOf(name: string, head: string, options: ImportOptions): ImportFormat {
  const named = EXTENSIONS.find(([extension]) => extension.test(name))?.[1];
  if (named === 'json' || named === 'jsonl') return named;
  if (/^(?:\[\s*)?\{\s*["}]/.test(head) && misplacedOption(options, 'json') === undefined)
    return head[0] === '[' ? 'json' : 'jsonl';
  if (named !== undefined) return named;
  const hasCsvOption = misplacedOption(options, 'sql') !== undefined;
  const isDelimited = /\.txt$/i.test(name) || /^.*[\t,;|]/.test(head);
  if (!hasCsvOption && (looksLikeSql(head) || !isDelimited)) return 'sql';
  return /^.*\t/.test(head) ? 'tsv' : 'csv';
}

/** Includes SQL that will be refused, so that it gets SQL's error message and is not loaded as rows. */
function looksLikeSql(head: string): boolean {
  if (/^\w+[,|]/.test(head)) return false;
  return (
    /^(?:$|--|\/\*|;|\.[a-z]|(?:SET|USE|ATTACH) .*;)/.test(head) ||
    /\) ?;\s*$/m.test(head) ||
    head.includes('\0') ||
    classifyStatement(head).verb !== 'unknown'
  );
}

async function refuseForeignDump(file: ImportFile, head: string): Promise<void> {
  // SQLite's own dumps and converted dumps begin like this, possibly after the comments of the original.
  const first = classifyStatement(head);
  if (first.verb === 'pragma') return;
  const code = head.replace(/(--.*)|'[^']*(?:'|$)/g, '$1');
  refuseForeign(file, code, DUMPS);
  // mysqldump --compact writes no header. Its strings would load without an error, but with the wrong content.
  if (first.verb === 'begin' || !/^INSERT INTO `[^`\n]+` (?:\(`.*`\) )?VALUES\s?\(/m.test(code))
    return;
  const decoder = new TextDecoder(getBOMEncoding(await file.read(0, 3)) ?? 'utf-8');
  let last = '';
  for await (const piece of piecesOf(file)) {
    const text = last + decoder.decode(piece, { stream: true });
    if (/\\[0nrZ'"\\]/.test(text)) throw foreign(file, DUMPS[0]!);
    last = text.slice(-1);
  }
}

function refuseForeign(file: ImportFile, text: string, formats: readonly Foreign[]): void {
  const found = formats.find(([pattern]) => pattern.test(text));
  if (found !== undefined) throw foreign(file, found);
}

function foreign(file: ImportFile, [, what, hint]: Foreign): QuorliteError {
  return badRequest(`${file.name} is ${what}`, hint);
}
