/**
 * Exports SQL in the layout of `sqlite3`'s `.dump`. The dump is one transaction, so a truncated one
 * has no COMMIT and loads nothing.
 */
import { quotedName, quotedText } from '../../../../sql/names.ts';
import { dumpEnd } from '../../../../wire/binding-mark.ts';
import {
  type Columns,
  columnsOf,
  counterStatements,
  readSchema,
  type SchemaObject,
} from '../schema.ts';
import type { RowSource, Snapshot } from '../snapshot.ts';
import { dumpLiteral, rawTextLiteral } from './literals.ts';
import { type LineFormat, scanLines } from './rows.ts';

/** The rows come from `cleaned`, which is the snapshot or its `CleanedCopy`. Those of the tables in `withoutRows` are omitted. */
export function* dumpLines(
  snapshot: Snapshot,
  cleaned: RowSource,
  objects: readonly SchemaObject[],
  numberBinding: number,
  withoutRows: ReadonlySet<SchemaObject> = new Set(),
): Generator<string> {
  const hasVirtual = objects.some(({ kind }) => kind === 'virtual');
  yield 'PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n';
  if (hasVirtual) yield 'PRAGMA writable_schema=ON;\n';
  const schema = readSchema(snapshot);
  for (const object of objects) {
    const { kind, name, sql } = object;
    if (kind === 'virtual') yield virtualTable(object);
    if (kind !== 'table' && kind !== 'shadow') continue;
    yield terminated(sql!);
    if (!withoutRows.has(object)) yield* inserts(cleaned, name, columnsOf(snapshot, name, schema));
  }
  for (const statement of counterStatements(snapshot, objects)) yield `${statement};\n`;
  for (const { kind, sql } of objects) {
    if (sql !== null && (kind === 'index' || kind === 'view' || kind === 'trigger')) {
      yield terminated(sql);
    }
  }
  if (hasVirtual) yield 'PRAGMA writable_schema=OFF;\n';
  yield objects.length === 0 ? 'COMMIT;\n' : dumpEnd(numberBinding);
}

/** Avoids CREATE, which would create shadow tables that conflict with those in the dump. */
export function virtualTable({ name, sql }: Pick<SchemaObject, 'name' | 'sql'>): string {
  const values = `'table',${quotedText(name)},${quotedText(name)},0,${quotedText(sql!)}`;
  return `INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES(${values});\n`;
}

/** The SQL of a view or index can end inside a comment, which would swallow the semicolon. */
export function terminated(sql: string): string {
  const tokens = /'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--[^\n]*\n|\/\*.*?\*\/|(--|\/\*)/gs;
  for (const [, open] of sql.matchAll(tokens)) {
    if (open !== undefined) return `${sql}${open === '--' ? '\n' : '*/'};\n`;
  }
  return `${sql};\n`;
}

function* inserts(source: RowSource, table: string, columns: Columns): Generator<string> {
  const names = [...columns.rowid, ...columns.stored].map(quotedName);
  const list = columns.rowid.length > 0 ? `(${names.join(',')})` : '';
  const head = `INSERT INTO ${quotedName(table)}${list} VALUES(`;
  const before = names.map((_, i) => (i === 0 ? head : ','));
  const format: LineFormat = { before, end: ');\n', value: dumpLiteral };
  yield* scanLines(source, table, names, false, format, rawTextLiteral);
}
