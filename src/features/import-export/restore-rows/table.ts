/** Reads the definitions and rows of a table, in the same way from the running database and from a replayed one. */

import { foldCase, quotedName, quotedText } from '../../../sql/names.ts';
import { rowidName } from '../../../sql/rowid-name.ts';
import { Tokens } from '../../../sql/tokenizer.ts';
import { badRequest } from '../../../util/error.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { dumpLiteral, rawTextLiteral } from '../export/text/literals.ts';

const STRICT_UTF8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Runs a query, and yields its rows in batches. */
export type Read = (sql: string) => AsyncIterable<readonly (readonly SqlValue[])[]>;

export interface Table {
  readonly name: string;
  /** The columns that an INSERT sets. They include the rowid if that is the key. */
  readonly columns: readonly string[];
  /** The primary key, or else the rowid. */
  readonly key: readonly string[];
  readonly hasPrimaryKey: boolean;
  /** Whether a plain INSERT could replace a row, or be ignored. */
  readonly resolvesConflicts: boolean;
}

/** A foreign key that changes its rows when their parent is deleted. */
export interface Reference {
  readonly child: string;
  readonly cascades: boolean;
  readonly from: readonly string[];
  readonly to: readonly string[];
}

export async function allRows<Row extends SqlValue[]>(read: Read, sql: string): Promise<Row[]> {
  const all: Row[] = [];
  for await (const rows of read(sql)) all.push(...(rows as Row[]));
  return all;
}

/** Null if there is no such table. Throws `BAD_REQUEST` for a view or a virtual table. */
export async function tableIn(read: Read, wanted: string): Promise<Table | null> {
  const [found] = await allRows<[string, number, string]>(
    read,
    `SELECT name, rootpage, sql FROM sqlite_schema
     WHERE type IN ('table', 'view') AND name = ${quotedText(wanted)} COLLATE NOCASE`,
  );
  if (found === undefined) return null;
  const [name, root, sql] = found;
  if (root === 0)
    throw badRequest(
      `${name} is a view or a virtual table, so its rows cannot be restored by a condition`,
      'nothing was changed: restore the rows of the table behind it, or all of a virtual table with `as`',
    );
  const all = await allRows<[string, number, number]>(
    read,
    `SELECT name, pk, hidden FROM pragma_table_xinfo(${quotedText(name)})`,
  );
  const stored = all.filter(([, , hidden]) => hidden === 0).map(([column]) => column);
  const primary = all.filter(([, pk]) => pk > 0).sort((a, b) => a[1] - b[1]);
  const resolvesConflicts = new Tokens(sql).pass('ON', 'CONFLICT');
  if (primary.length > 0) {
    const key = primary.map(([column]) => column);
    return { name, columns: stored, key, hasPrimaryKey: true, resolvesConflicts };
  }
  const rowid = rowidName(all.map(([column]) => column));
  if (rowid === undefined) throw badRequest(`${name} has no key by which to restore its rows`);
  return {
    name,
    columns: [rowid, ...stored],
    key: [rowid],
    hasPrimaryKey: false,
    resolvesConflicts,
  };
}

export async function referencesTo(read: Read, parent: Table): Promise<Reference[]> {
  const rows = await allRows<[string, number, string, string, string | null]>(
    read,
    `SELECT s.name, k.id, k.on_delete, k."from", k."to"
     FROM sqlite_schema AS s CROSS JOIN pragma_foreign_key_list(s.name) AS k
     WHERE s.type = 'table' AND instr(lower(s.sql), 'references')
       AND k."table" = ${quotedText(parent.name)} COLLATE NOCASE
       AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')
     ORDER BY s.name, k.id, k.seq`,
  );
  const keys = Map.groupBy(rows, ([child, id]) => `${id} ${child}`);
  return Array.from(keys.values(), (columns) => ({
    child: columns[0]![0],
    cascades: columns[0]![2] === 'CASCADE',
    from: columns.map((column) => column[3]),
    to: columns.map((column, i) => column[4] ?? parent.key[i] ?? ''),
  }));
}

export function sameNames(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((name, i) => foldCase(name) === foldCase(b[i]!));
}

/** The result columns that `literalsOf` needs to keep the type and the bytes of each value. */
export function termsOf(table: string, columns: readonly string[]): string {
  const names = columns.map((column) => `${table}.${quotedName(column)}`);
  return names
    .map((name) => `typeof(${name}), iif(typeof(${name}) = 'text', CAST(${name} AS BLOB), ${name})`)
    .join(', ');
}

/** The values of `termsOf`, from the position `start` of a row. */
export function literalsOf(row: readonly SqlValue[], start: number = 0): string[] {
  const literals: string[] = [];
  for (let at = start; at < row.length; at += 2) {
    const [type, value] = [row[at], row[at + 1]!];
    literals.push(
      type === 'text' ? textLiteral(value as Uint8Array) : dumpLiteral(value, type === 'real'),
    );
  }
  return literals;
}

function textLiteral(bytes: Uint8Array): string {
  try {
    return dumpLiteral(STRICT_UTF8.decode(bytes), false);
  } catch {
    return rawTextLiteral(bytes);
  }
}

/** A FROM clause with the rows of `table`, as `t`, that have these keys. `v.column1` is the position of the key. */
export function withKeys(table: Table, keys: readonly string[]): string {
  const values = keys.map((key, i) => `(${i},${key})`);
  const equal = table.key.map((column, i) => `t.${quotedName(column)} IS v.column${i + 2}`);
  return `(VALUES ${values}) AS v CROSS JOIN ${quotedName(table.name)} AS t ON ${equal.join(' AND ')}`;
}
