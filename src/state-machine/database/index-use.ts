/** Finds out from a statement's bytecode what it does with the indexes that are marked as wrong (`wire/index-marks.ts`). */

import { quotedName } from '../../sql/names.ts';
import { skipBlank, Tokens } from '../../sql/tokenizer.ts';
import { MARKS_TABLE, WRONG_ENTRIES } from '../../wire/index-marks.ts';
import type { SqlValue } from '../../wire/value.ts';

type Rows = readonly (readonly SqlValue[])[];

const OPENS = /^(?:OpenRead|OpenWrite|ReopenIdx)$/;
/** The instructions that look up, scan or add entries of the cursor in their first operand. */
const USES = /^(?:Seek\w+|Rewind|Last|NoConflict|Found|NotFound|IfNoHope|IdxInsert)$/;
/** `OPFLAG_P2ISREG`: the operand is not a root page, because the statement creates that b-tree. */
const IS_NEW_TREE = 0x10;

export interface WrongIndex {
  readonly name: string;
  readonly table: string;
  readonly rootPage: number;
  readonly isPartial: boolean;
}

export interface WrongIndexUse {
  /** An index from which the statement would get a wrong result, or which it would damage. */
  readonly used: WrongIndex | undefined;
  /** The indexes that it empties or drops. REINDEX empties an index first. */
  readonly cleared: readonly WrongIndex[];
}

/** The table of the marks must exist. `schema` is quoted. The SQL calls no function, which an application could replace. */
export function readWrongIndexes(rows: (sql: string) => Rows, schema = 'main'): WrongIndex[] {
  const query = `SELECT name, tbl_name, rootpage, sql FROM ${schema}.sqlite_schema
    WHERE type = 'index' AND name IN (SELECT name FROM ${schema}.${MARKS_TABLE} WHERE reason = '${WRONG_ENTRIES}')`;
  return rows(query).map(([name, table, rootPage, sql]) => ({
    name: String(name),
    table: String(table),
    rootPage: Number(rootPage),
    isPartial: new Tokens(String(sql ?? '')).pass('WHERE'),
  }));
}

/**
 * `database` is SQLite's number of the database that has the indexes. A statement may count or delete entries: there is one
 * for each row, and SQLite finds an outdated one by its row. Neither holds for a partial index.
 */
export function useOf(
  sql: string,
  indexes: readonly WrongIndex[],
  rows: (sql: string) => Rows,
  database = 0,
): WrongIndexUse {
  const start = skipBlank(sql, 0, true);
  if (isMaintenance(sql, start)) return { used: undefined, cleared: [] };
  const indexAt = (page: unknown, of: unknown): WrongIndex | undefined =>
    Number(of) === database ? indexes.find(({ rootPage }) => rootPage === Number(page)) : undefined;
  const programs = programsOf(rows(`EXPLAIN ${sql.slice(start)}`));
  // A trigger may not run.
  const cleared = (programs[0] ?? []).flatMap(([, opcode, p1, p2, p3]) => {
    if (opcode === 'Clear') return indexAt(p1, p2) ?? [];
    return opcode === 'Destroy' ? (indexAt(p1, p3) ?? []) : [];
  });
  for (const program of programs) {
    for (const [, opcode, cursor, page, of, , flags] of program) {
      if (!OPENS.test(`${opcode}`) || Number(flags) & IS_NEW_TREE) continue;
      const index = indexAt(page, of);
      if (index === undefined || cleared.includes(index)) continue;
      const isUsed = program.some(([, op, p1]) => p1 === cursor && USES.test(`${op}`));
      if (isUsed || index.isPartial) return { used: index, cleared };
    }
  }
  return { used: undefined, cleared };
}

/** These show or copy an index as it is. */
function isMaintenance(sql: string, start: number): boolean {
  const verb = new Tokens(sql, start).token.toUpperCase();
  if (verb === 'PRAGMA') return !/\bforeign_key_check\b/i.test(sql);
  return verb === 'EXPLAIN' || verb === 'ANALYZE' || verb === 'VACUUM';
}

/** The statement's program, then those of its triggers and foreign key actions. Each numbers its own cursors. */
function programsOf(instructions: Rows): (readonly SqlValue[])[][] {
  const programs: (readonly SqlValue[])[][] = [];
  for (const instruction of instructions) {
    if (Number(instruction[0]) === 0) programs.push([]);
    programs.at(-1)!.push(instruction);
  }
  return programs;
}

/** Follows "the statement was not applied, because". In a write, it is replicated state. */
export function wrongIndexReason(name: string): string {
  return `the index ${name} was built by another SQLite, and is wrong or could not be checked: run REINDEX ${quotedName(name)}, or drop the index. If it is unique, first delete the duplicates. Until then, read its table with NOT INDEXED`;
}
