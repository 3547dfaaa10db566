/** Imports an exported directory: `schema.sql`, and one file of rows per table. */
import { QuorliteError } from '../wire/error.ts';
import { fileNameOf } from '../wire/export-format.ts';
import type { Part } from './blocks.ts';
import type { ImportFile } from './contract.ts';
import { readLayout } from './csv/layout.ts';
import { textOf } from './csv/records.ts';
import { rowsOf } from './csv/source.ts';
import type { Notation } from './csv/values.ts';
import { objectsOf, rowsByKeys } from './json/source.ts';
import type { Source, SourceRows } from './source.ts';
import { openSql } from './sql/source.ts';
import { classifyStatement } from './sql/statements.ts';

const EXPORTED: Notation = { null: '', decimal: undefined, quotesAll: false, exact: true };
/** Suffixes of the shadow tables of FTS5 and R-Tree. */
const SHADOW = /_(?:data|idx|content|docsize|config|node|parent|rowid)$/;

/** Reading the parts throws `BAD_REQUEST` unless tables and files match one to one. */
export function openFolder(
  schema: ImportFile,
  files: readonly ImportFile[],
): Source<Part | SourceRows> {
  /** Line numbers run on across files. This is each file's offset. */
  const starts = new Map([[schema.name, 0]]);
  async function* parts(): AsyncGenerator<Part | SourceRows> {
    let counted = schema.size;
    const left = new Map(files.map((file) => [file.name.replace(/^.*[\\/]/s, ''), file]));
    const virtual = new Set<string>();
    const without: string[] = [];
    for await (const part of openSql(schema).parts()) {
      yield part;
      const meaning = part.kind === 'statement' ? classifyStatement(part.sql) : null;
      if (meaning?.verb !== 'create' || meaning.type !== 'table') continue;
      const { name, module } = meaning;
      const key = ['.csv', '.tsv', '.jsonl']
        .map((end) => fileNameOf(name) + end)
        .find((one) => left.has(one));
      if (module !== null) virtual.add(name);
      else if (key === undefined) without.push(name);
      else {
        const file = left.get(key)!;
        starts.set(file.name, counted);
        counted = yield* tableRows(name, file, counted);
        left.delete(key);
      }
    }
    const lost = without.find(
      (name) => !/^quorlite_/.test(name) && !virtual.has(name.replace(SHADOW, '')),
    );
    if (lost !== undefined)
      throw mismatch(
        `${fileNameOf(lost)}.csv (or .tsv or .jsonl) is missing from the directory of ${schema.name}`,
      );
    const [surplus] = left.values();
    if (surplus !== undefined) throw mismatch(`${surplus.name} has no table in ${schema.name}`);
  }
  function placeOf(line: number): string {
    const [name, start] = [...starts].findLast(([, before]) => before < line)!;
    return `${name}:${line - start}`;
  }
  return { parts, placeOf };
}

/** Offsets line numbers by `start`, and returns the last one. */
async function* tableRows(
  table: string,
  file: ImportFile,
  start: number,
): AsyncGenerator<SourceRows, number> {
  let lines = [start];
  for await (const rows of file.name.endsWith('.jsonl')
    ? jsonRows(table, file)
    : csvRows(table, file)) {
    lines = rows.lines.map((line) => start + line);
    yield { ...rows, lines };
  }
  return lines.at(-1)!;
}

async function* csvRows(table: string, file: ImportFile): AsyncGenerator<SourceRows> {
  const delimiter = file.name.endsWith('.tsv') ? '\t' : ',';
  const layout = await readLayout(file, { header: true, delimiter, quotes: true, escapes: false });
  const columns = layout.header!.fields.map((title, field) => ({
    name: textOf(title),
    type: '',
    field,
  }));
  yield* rowsOf(layout, table, columns, () => EXPORTED);
}

async function* jsonRows(table: string, file: ImportFile): AsyncGenerator<SourceRows> {
  for await (const objects of objectsOf(file)) {
    for (const rows of rowsByKeys(file, table, objects, (key) => key))
      yield { ...rows, hasGenerated: true };
  }
}

function mismatch(message: string): QuorliteError {
  const hint =
    'the directory must have one CSV, TSV or JSON Lines file per table; import other files separately';
  return new QuorliteError('BAD_REQUEST', message, { hint });
}
