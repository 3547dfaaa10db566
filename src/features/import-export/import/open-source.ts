/** Opens an input by format, identifies it for resuming, and detects changes between passes. */

import type { ImportFile, ImportFormat, ImportOptions } from '../../../client/import-contract.ts';
import { foldCase } from '../../../sql/names.ts';
import { crc32c } from '../../../util/crc32c.ts';
import { badRequest } from '../../../util/error.ts';
import { blocksOf, type Part } from './blocks.ts';
import type { ClusterClient } from './cluster-client.ts';
import { openCsv } from './csv/source.ts';
import { formatOf } from './detect-format.ts';
import { openFolder } from './folder.ts';
import { openJson } from './json/source.ts';
import { FORMAT_NAMES } from './option-specs.ts';
import { MisplacedOptionError, misplacedOption } from './options.ts';
import { piecesOf, type Source, type SourceRows } from './source.ts';
import { openSql } from './sql/source.ts';
import { checkAddedDefaults } from './sqlite/added-defaults.ts';
import { checkStructure } from './sqlite/check-structure.ts';
import { Pages } from './sqlite/pages.ts';
import { openSqlite } from './sqlite/source.ts';
import { withVectorIndexes } from './vector-indexes.ts';
import { openXlsx } from './xlsx/source.ts';

export interface OpenInput extends Source<Part> {
  readonly name: string;
  readonly format: ImportFormat;
}

/** Returns an id that is stable for the same bytes and the same target tables. */
export async function identify(
  files: readonly ImportFile[],
  options: ImportOptions,
): Promise<string> {
  const {
    only,
    skip,
    table = /[^\\/]*\.(csv|tsv|tab|txt|jsonl?|ndjson|xlsx)$/i.exec(files[0]!.name)?.[0],
  } = options;
  let checksum = crc32c(new TextEncoder().encode(JSON.stringify([only, skip, table])));
  let size = 0;
  for (const file of files) {
    size += file.size;
    for await (const piece of piecesOf(file)) {
      checksum = crc32c(piece, 0, piece.length, checksum);
    }
  }
  return `${size}-${checksum.toString(16)}`;
}

/** Throws `BAD_REQUEST`. */
export async function openInput(
  cluster: ClusterClient,
  file: ImportFile,
  wal: ImportFile | undefined,
  options: ImportOptions,
): Promise<OpenInput> {
  const { name } = file;
  const { tableFiles } = options;
  const format = await formatOf(file, options);
  const misplaced = misplacedOption(options, format);
  if (misplaced !== undefined) {
    const what = format === 'xlsx' ? 'a zip archive or Excel workbook' : FORMAT_NAMES[format];
    throw new MisplacedOptionError(
      `\`${misplaced}\` does not apply to ${name}, which is ${what}`,
      misplaced === 'table' ? 'to select tables, use `only`' : undefined,
    );
  }
  if (wal?.size && format !== 'sqlite')
    throw badRequest(`${name} is not a SQLite file, so it cannot have a write-ahead log`);
  const source = tableFiles
    ? openFolder(file, tableFiles)
    : await openSource(cluster, file, wal, { ...options, format });
  const tableFormat = tableFiles?.[0]?.name.endsWith('.jsonl') ? 'jsonl' : 'csv';
  return readingOf(cluster, name, tableFiles ? tableFormat : format, source);
}

async function openSource(
  cluster: ClusterClient,
  file: ImportFile,
  wal: ImportFile | undefined,
  options: ImportOptions & { readonly format: ImportFormat },
): Promise<Source<Part | SourceRows>> {
  const yieldIfDue = (): Promise<void> => cluster.yieldIfDue();
  switch (options.format) {
    case 'sqlite': {
      const pages = await Pages.open(file, wal);
      // An import of rows reads only the tables, so it can salvage a file. A whole file that replaces data must be sound.
      if (options.existing === 'replace' && !options.only && !options.skip)
        await checkStructure(pages);
      const [only, skip] = [options.only?.map(foldCase), options.skip?.map(foldCase)];
      const isImported = (table: string): boolean =>
        only?.includes(table) !== false && !skip?.includes(table);
      await checkAddedDefaults(pages, (sql) => cluster.value(sql), isImported);
      return openSqlite(file, wal, options.skip);
    }
    case 'sql':
      return openSql(file, yieldIfDue);
    case 'csv':
    case 'tsv':
      return openCsv(file, options, cluster);
    case 'json':
    case 'jsonl':
      return openJson(file, options, cluster);
    case 'xlsx':
      return openXlsx(file, options, cluster, yieldIfDue);
  }
}

function readingOf(
  cluster: ClusterClient,
  name: string,
  format: ImportFormat,
  source: Source<Part | SourceRows>,
): OpenInput {
  let first: number | undefined;
  async function* parts(): AsyncGenerator<Part> {
    let checksum = 0;
    for await (const given of withVectorIndexes(source.parts())) {
      for (const part of given.kind === 'rows' ? blocksOf(given) : [given]) {
        const bytes = part.kind === 'block' ? part.bytes : new TextEncoder().encode(part.sql);
        checksum = crc32c(bytes, 0, bytes.length, checksum);
        await cluster.yieldIfDue();
        yield part;
      }
    }
    first ??= checksum;
    if (checksum === first) return;
    throw badRequest(
      `${name} changed while it was being read`,
      "import a copy; sqlite3's .backup can copy a database that is in use",
    );
  }
  return {
    name,
    format,
    parts,
    placeOf: source.placeOf,
    preview: source.preview,
    replacedRows: source.replacedRows,
    filledColumns: source.filledColumns,
    get notes() {
      return source.notes;
    },
  };
}
