/** Which format an input is taken for, what it is known by when an import goes on, and how a change between two readings is noticed. */

import { crc32c } from '../wire/crc32c.ts';
import { badRequest, QuorliteError } from '../wire/error.ts';
import { blocksOf, type Part } from './blocks.ts';
import type { Cluster } from './cluster.ts';
import type { ImportFile, ImportFormat, ImportOptions } from './contract.ts';
import { openFolder } from './csv/folder.ts';
import { openCsv } from './csv/source.ts';
import { csvOptionIn } from './options.ts';
import { piecesOf, type Source, type SourceRows } from './source.ts';
import { openSql } from './sql/source.ts';
import { MAGIC } from './sqlite/pages.ts';
import { openSqlite } from './sqlite/source.ts';

const ENDINGS: readonly (readonly [RegExp, ImportFormat])[] = [
  [/\.csv$/i, 'csv'],
  [/\.(tsv|tab)$/i, 'tsv'],
  [/\.sql$/i, 'sql'],
  [/\.(db|sqlite)3?$/i, 'sqlite'],
];

/** An input that is open. */
export interface Reading extends Source<Part> {
  readonly name: string;
  readonly format: ImportFormat;
}

/** Whoever reads it gives way to others, also when its bytes are in memory. */
export function inTurns(cluster: Cluster, { name, size, read }: ImportFile): ImportFile {
  return {
    name,
    size,
    read: (offset, length) => cluster.giveWay().then(() => read(offset, length)),
  };
}

/** The same for the same bytes that go into the same tables. */
export async function identify(
  files: readonly ImportFile[],
  options: ImportOptions,
): Promise<string> {
  const { only, skip, table = /[^\\/]*\.(csv|tsv|tab)$/i.exec(files[0]!.name)?.[0] } = options;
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
export async function openReading(
  cluster: Cluster,
  file: ImportFile,
  wal: ImportFile | undefined,
  options: ImportOptions,
): Promise<Reading> {
  const { name } = file;
  const format = options.format ?? (await formatOf(file, options));
  const isCsv = format === 'csv' || format === 'tsv';
  const misplaced = isCsv ? undefined : csvOptionIn(options);
  if (misplaced !== undefined) {
    throw new QuorliteError(
      'BAD_REQUEST',
      `\`${misplaced}\` applies only to CSV and TSV, and ${name} is neither`,
      { hint: 'to select tables, use `only`' },
    );
  }
  if (wal?.size && format !== 'sqlite')
    throw badRequest(`${name} is not a SQLite file, so it cannot have a write-ahead log`);
  if (options.tableFiles)
    return readingOf(cluster, name, 'csv', openFolder(file, options.tableFiles));
  if (isCsv)
    return readingOf(cluster, name, format, await openCsv(file, { ...options, format }, cluster));
  return readingOf(
    cluster,
    name,
    format,
    format === 'sql'
      ? openSql(file, () => cluster.giveWay())
      : await openSqlite(file, wal, options.skip),
  );
}

async function formatOf(file: ImportFile, options: ImportOptions): Promise<ImportFormat> {
  if (String.fromCharCode(...(await file.read(0, MAGIC.length))) === MAGIC) return 'sqlite';
  return (
    ENDINGS.find(([ending]) => ending.test(file.name))?.[1] ??
    (csvOptionIn(options) ? 'csv' : 'sql')
  );
}

function readingOf(
  cluster: Cluster,
  name: string,
  format: ImportFormat,
  source: Source<Part | SourceRows>,
): Reading {
  let first: number | undefined;
  async function* parts(): AsyncGenerator<Part> {
    let checksum = 0;
    for await (const given of source.parts()) {
      for (const part of given.kind === 'rows' ? blocksOf(given) : [given]) {
        const bytes = part.kind === 'block' ? part.bytes : new TextEncoder().encode(part.sql);
        checksum = crc32c(bytes, 0, bytes.length, checksum);
        await cluster.giveWay();
        yield part;
      }
    }
    first ??= checksum;
    if (checksum === first) return;
    throw new QuorliteError('BAD_REQUEST', `${name} changed while it was being read`, {
      hint: "import a copy; sqlite3's .backup can copy a database that is in use",
    });
  }
  return {
    name,
    format,
    parts,
    placeOf: source.placeOf,
    preview: source.preview,
    get notes() {
      return source.notes;
    },
  };
}
