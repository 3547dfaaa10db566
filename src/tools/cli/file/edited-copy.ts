/** Checks the copy of `quorlite file edit` with SQLite. It runs on the main thread, because the worker must keep renewing its locks. */

import { DiskDatabase } from '../../../features/drop-in/disk/database.ts';
import { JOURNALS } from '../../../features/drop-in/disk/journals.ts';
import { CONFIG, LocalDatabase } from '../../../features/drop-in/engine/database.ts';
import { SqliteFailure } from '../../../features/drop-in/engine/errors.ts';
import { NODE_HOST } from '../../../features/drop-in/host.ts';
import { driversBuild } from '../../../features/drop-in/package-files.ts';
import { quotedText } from '../../../sql/names.ts';
import { MARKS_TABLE, WRONG_ENTRIES } from '../../../wire/index-marks.ts';

const HOST = { ...NODE_HOST, files: { ...NODE_HOST.files, journals: JOURNALS } };
const DAMAGED = ['SQLITE_CORRUPT', 'SQLITE_NOTADB'];
const MAX_FINDINGS = 100_000;
/** SQLite's findings about pages start with this. The others are about rows. */
const PAGE_FINDINGS = '*** in database main ***\n';

function withCopy<T>(path: string, work: (local: LocalDatabase) => T): T {
  const file = DiskDatabase.open(path, { readOnly: false, create: false });
  const local = new LocalDatabase(driversBuild(), HOST, { path, file });
  try {
    local.config(CONFIG.trustedSchema, true);
    local.config(CONFIG.defensive, false);
    local.rows('PRAGMA busy_timeout = 5000');
    // Such a constraint may call the application's functions.
    local.rows('PRAGMA ignore_check_constraints = ON');
    return work(local);
  } finally {
    local.close();
  }
}

function column(local: LocalDatabase, sql: string): string[] {
  return local.rows(sql).map(([value]) => `${value}`);
}

function markedIndexes(local: LocalDatabase): string[] {
  const tables = column(local, `SELECT 1 FROM sqlite_schema WHERE name = '${MARKS_TABLE}'`);
  return tables.length === 0 ? [] : column(local, `SELECT name FROM ${MARKS_TABLE}`);
}

/** The command may have written to a marked index without the application's functions. Without the mark, a driver repairs it. */
export function removeIndexMarks(path: string): void {
  withCopy(path, (local) => {
    if (markedIndexes(local).length === 0) return;
    local.rows(`DELETE FROM ${MARKS_TABLE} WHERE reason <> '${WRONG_ENTRIES}'`);
  });
}

/** The findings of `integrity_check`, except for the indexes that only the application can compute. */
export function damageOf(path: string): string[] {
  try {
    return withCopy(path, (local) => {
      const marked = markedIndexes(local);
      const findings = integrityCheck(local, `${MAX_FINDINGS}`) ?? checkInParts(local);
      return findings
        .flatMap((finding) => finding.replace(PAGE_FINDINGS, '').split('\n'))
        .filter((line) => line !== 'ok' && !marked.some((name) => line.endsWith(` index ${name}`)));
    });
  } catch (error) {
    if (error instanceof SqliteFailure && DAMAGED.some((code) => error.codeName.startsWith(code)))
      return [error.message];
    throw error;
  }
}

/** Null if that needs a function, collation or tokenizer of another program. */
function integrityCheck(local: LocalDatabase, argument: string): string[] | null {
  try {
    return column(local, `PRAGMA integrity_check(${argument})`);
  } catch (error) {
    if (error instanceof SqliteFailure && error.codeName.startsWith('SQLITE_ERROR')) return null;
    throw error;
  }
}

function checkInParts(local: LocalDatabase): string[] {
  const tables = column(local, "SELECT name FROM sqlite_schema WHERE type = 'table'");
  const findings = tables.flatMap((table) => integrityCheck(local, quotedText(table)) ?? []);
  return [...findings, ...checkPages(local)];
}

/** Declares every b-tree as a plain table, in a transaction that is never committed. */
function checkPages(local: LocalDatabase): string[] {
  const trees = local.rows(
    `SELECT rootpage, type = 'index' OR name IN (SELECT name FROM pragma_table_list WHERE wr)
      FROM sqlite_schema WHERE rootpage > 0`,
  );
  local.config(CONFIG.writableSchema, true);
  local.rows('BEGIN');
  local.rows('DELETE FROM sqlite_schema');
  for (const [at, [root, isIndex]] of trees.entries()) {
    const name = `tree${at}`;
    const sql = `CREATE TABLE ${name} ${isIndex ? '(a PRIMARY KEY) WITHOUT ROWID' : '(a)'}`;
    local.rows(
      `INSERT INTO sqlite_schema VALUES ('table', '${name}', '${name}', ${root}, '${sql}')`,
    );
  }
  local.reloadSchema();
  return column(local, 'PRAGMA quick_check').filter((finding) => finding.startsWith(PAGE_FINDINGS));
}

/** The first finding that the original does not explain. Numbers are ignored, because an edit moves rows and pages. */
export function newDamage(
  edited: readonly string[],
  original: readonly string[],
): string | undefined {
  const kindOf = (finding: string): string => finding.replace(/\b\d+\b/g, '');
  const known = new Set(original.map(kindOf));
  return edited.find((finding) => !known.has(kindOf(finding)));
}
