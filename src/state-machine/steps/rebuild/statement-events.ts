/** Derives the table events of a statement. Replicas use it, and so do the connections that commit pages. */
import { isReplacementName } from '../../../sql/copy-names.ts';
import { foldCase, quotedName, quotedText } from '../../../sql/names.ts';
import { tableChangeAt } from '../../../sql/rebuilds.ts';
import { type RowWrite, rowWriteOf } from '../../../sql/row-writes.ts';
import { skipBlank, Tokens } from '../../../sql/tokenizer.ts';
import type { CopyExtent, TableEvent } from '../../../wire/table-events.ts';
import type { SqlValue } from '../../../wire/value.ts';

/** One database of a connection. */
export interface Tables {
  /** Its name in SQL. */
  readonly schema: string;
  /** Runs a query. Null if SQLite rejects it. */
  rows(sql: string): readonly (readonly SqlValue[])[] | null;
  /** The number of rows that the last statement has changed. */
  changes(): number;
}

/** A compiled statement. Names are lower case. */
export interface WritingStatement {
  readonly sql: string;
  readonly hasParameters: boolean;
  /** The tables that it reads, also through views, triggers and foreign keys. */
  read(): readonly string[];
}

/** Returns the events of a statement, once that has succeeded. */
export type PendingEvents = () => readonly TableEvent[];

/**
 * The outline of an INSERT that may copy a table, or else null. It needs no query, so ordinary writes can cache the null.
 * Applications bind values, so a statement with parameters counts only if its table is named like a replacement.
 */
export function copyOutline({ sql, hasParameters, read }: WritingStatement): RowWrite | null {
  if (!/select/i.test(sql)) return null;
  const write = rowWriteOf(sql);
  if (write.sources.length === 0) return null;
  if (!hasParameters) return write;
  const isReplaced = (table: string): boolean => isReplacementName(write.table, table);
  const sources = write.sources.filter(isReplaced);
  return sources.length > 0 || read().some(isReplaced) ? write : null;
}

/** Call it before an INSERT that has this outline, and writes to the `written` tables of the database. */
export function copyEvents(
  tables: Tables,
  statement: WritingStatement,
  write: RowWrite,
  written: readonly string[],
): PendingEvents | null {
  const { table: copy, verb } = write;
  const kind = written.includes(copy.toLowerCase()) ? kindOf(tables, copy) : null;
  if (kind === null || kind === 'view') return null;
  const sources = sourcesOf(tables, statement, write);
  const indirect = indirectCopies(tables, copy, sources);
  const wasEmpty = hasAtMost(tables, copy, 0);
  return () => {
    // A query of a virtual table could alter the connection's counters.
    const mayHaveReplacedAll = verb === 'replace' && kind === 'table';
    const isWhole = wasEmpty || (mayHaveReplacedAll && hasAtMost(tables, copy, tables.changes()));
    function extentOf(table: string): CopyExtent {
      if (isWhole) return 'whole';
      return write.isPartial && !isReplacementName(copy, table) ? 'piece' : 'added';
    }
    return [
      ...indirect,
      ...sources.map((table) => ['copy', table, copy, extentOf(table)] as const),
    ];
  };
}

/** Call it before a statement other than INSERT, UPDATE and DELETE. */
export function schemaEvents(
  tables: Tables,
  statement: WritingStatement,
  written: readonly string[],
): TableEvent[] {
  const { sql } = statement;
  const change = tableChangeAt(sql);
  if (change?.verb === 'drop') {
    const { table } = change;
    // It may be a TEMP table, or not exist.
    if (!written.includes(table.toLowerCase())) return [];
    const children = written.filter((name) => name !== table && refersTo(tables, name, table));
    return [['drop', table, ...children]];
  }
  if (change?.verb === 'rename') return [['rename', change.table, change.to]];
  const created = createdBy(sql);
  if (created === null || (created.isOptional && kindOf(tables, created.table) !== null)) return [];
  const isCopy = written.some((name) => /^sqlite_(?:master|schema)$/.test(name));
  if (!isCopy || !/select/i.test(sql)) return [['create']];
  const write = rowWriteOf(sql);
  if (write.sources.length === 0) return [['create']];
  const sources = sourcesOf(tables, statement, write);
  return [
    ['create'],
    ...indirectCopies(tables, created.table, sources),
    ...sources.map((table) => ['copy', table, created.table, 'whole'] as const),
  ];
}

/** The rows of a table named like a replacement may come through a staging, TEMP or shadow table. */
function indirectCopies(tables: Tables, copy: string, sources: readonly string[]): TableEvent[] {
  const isReplaced = (table: string): boolean => isReplacementName(copy, table);
  if (sources.some(isReplaced)) return [];
  const rows = tables.rows(
    `SELECT lower(name) FROM ${quotedName(tables.schema)}.sqlite_schema
      WHERE type = 'table' AND instr(${quotedText(copy)}, lower(name))`,
  );
  const replaced = (rows ?? []).map(([name]) => name as string).filter(isReplaced);
  return replaced.map((table) => ['copy', table, copy, 'added']);
}

/** The table of any form of CREATE TABLE, and whether it has IF NOT EXISTS. */
export function createdBy(sql: string): { table: string; isOptional: boolean } | null {
  const tokens = new Tokens(sql, skipBlank(sql, 0, true));
  if (!tokens.take('CREATE')) return null;
  for (const word of ['TEMP', 'TEMPORARY', 'VIRTUAL']) tokens.take(word);
  if (!tokens.take('TABLE')) return null;
  const isOptional = tokens.take('IF', 'NOT', 'EXISTS');
  const first = tokens.name();
  return { table: foldCase(tokens.take('.') ? tokens.name() : first), isOptional };
}

/** Null if the database has no such object. */
export function kindOf(tables: Tables, name: string): 'table' | 'virtual' | 'view' | null {
  const [row] =
    tables.rows(
      `SELECT CASE WHEN type = 'view' THEN type WHEN rootpage THEN 'table' ELSE 'virtual' END
        FROM ${quotedName(tables.schema)}.sqlite_schema
        WHERE type IN ('table', 'view') AND lower(name) = ${quotedText(name)}`,
    ) ?? [];
  return (row?.[0] as 'table' | 'virtual' | 'view' | undefined) ?? null;
}

/** A view hides its tables. Triggers and foreign keys also read tables, so only the one that the copy is named after counts. */
function sourcesOf(
  tables: Tables,
  { read, hasParameters }: WritingStatement,
  { table: copy, sources }: RowWrite,
): string[] {
  const isReplaced = (table: string): boolean => isReplacementName(copy, table);
  const found = [...new Set(sources)].flatMap((name) => {
    const kind = kindOf(tables, name);
    if (kind === 'view') return read().filter((table) => table !== name && isReplaced(table));
    return kind !== null && (!hasParameters || isReplaced(name)) ? [name] : [];
  });
  return [...new Set(found)];
}

function hasAtMost(tables: Tables, table: string, count: number): boolean {
  const from = `${quotedName(tables.schema)}.${quotedName(table)}`;
  return tables.rows(`SELECT 1 FROM ${from} LIMIT 1 OFFSET ${count}`)?.length === 0;
}

/** Whether a row of `child` refers to `parent`. */
function refersTo(tables: Tables, child: string, parent: string): boolean {
  const schema = quotedName(tables.schema);
  const keys = tables.rows(`PRAGMA ${schema}.foreign_key_list(${quotedText(child)})`) ?? [];
  return keys.some(([, , table, column]) => {
    if (foldCase(table as string) !== parent) return false;
    const query = `SELECT 1 FROM ${schema}.${quotedName(child)} WHERE ${quotedName(column as string)} NOT NULL LIMIT 1`;
    return tables.rows(query)?.length !== 0;
  });
}
