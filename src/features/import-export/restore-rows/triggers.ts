/**
 * Decides which triggers fire for restored rows. Those that only maintain a search index always do. Whether another one
 * should depends on the application: a counter must count the rows again, but stock must not be deducted twice.
 */

import type { TableRestoreRequest } from '../../../node/restore-contract.ts';
import { foldCase, quotedName, quotedText } from '../../../sql/names.ts';
import { Tokens } from '../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../util/error.ts';
import { allRows, type Read } from './table.ts';

export interface Trigger {
  readonly name: string;
  /** Case-folded. */
  readonly table: string;
  readonly event: string;
  readonly sql: string;
  /** All of its statements write to virtual tables. */
  readonly isOfIndex: boolean;
}

/** In the order of their creation. */
export async function triggersIn(read: Read): Promise<Trigger[]> {
  const rows = await allRows<[string, string, string, string]>(
    read,
    `SELECT type, name, tbl_name, sql FROM sqlite_schema
     WHERE type = 'trigger' OR (type = 'table' AND rootpage = 0) ORDER BY rowid`,
  );
  const virtual = new Set(rows.flatMap(([type, name]) => (type === 'table' ? foldCase(name) : [])));
  return rows
    .filter(([type]) => type === 'trigger')
    .map(([, name, table, sql]) => {
      const tokens = new Tokens(sql);
      let event = '';
      while (tokens.token !== '' && !/^(INSERT|UPDATE|DELETE)$/.test(event))
        event = tokens.next().toUpperCase();
      tokens.pass('BEGIN');
      let isOfIndex = true;
      do isOfIndex &&= virtual.has(foldCase(writtenTable(tokens)));
      while (tokens.pass(';') && !tokens.take('END'));
      return { name, table: foldCase(table), event, sql, isOfIndex };
    });
}

/** '' for a statement that does not write. */
function writtenTable(tokens: Tokens): string {
  if (!['INSERT', 'REPLACE', 'UPDATE', 'DELETE'].some((verb) => tokens.take(verb))) return '';
  if (tokens.take('OR')) tokens.next();
  if (!tokens.take('INTO')) tokens.take('FROM');
  return tokens.name();
}

/** The triggers that must not fire when rows are restored into `tables`. Throws `CONFLICT` if the request leaves that open. */
export function skippedTriggers(
  all: readonly Trigger[],
  tables: readonly string[],
  request: TableRestoreRequest,
): Trigger[] {
  const inserted = tables.map(foldCase);
  const updated = request.replace ? request.tables.map(foldCase) : [];
  const doubtful = all.filter(
    ({ table, event, isOfIndex }) =>
      !isOfIndex && event !== 'DELETE' && (event === 'INSERT' ? inserted : updated).includes(table),
  );
  if (doubtful.length > 0 && request.triggers === undefined) {
    const names = doubtful.map(({ name }) => name).join(', ');
    throw new QuorliteError('CONFLICT', `the restored rows would fire these triggers: ${names}`, {
      retryable: false,
      hint: 'nothing was changed: set `triggers` to fire if they should treat the rows as new, or else to skip',
    });
  }
  return request.triggers === 'skip' ? doubtful : [];
}

/**
 * The SQL before and after the rows, within their transaction. All triggers of the tables are created again, which keeps
 * their order. The CHECK fails if a migration has changed one of them since it was read.
 */
export function withoutTriggers(
  all: readonly Trigger[],
  skipped: readonly Trigger[],
): [before: string, after: string] {
  if (skipped.length === 0) return ['', ''];
  const affected = all.filter(({ table }) => skipped.some((one) => one.table === table));
  const drop = ({ name }: Trigger): string => `DROP TRIGGER ${quotedName(name)};\n`;
  const before = [
    'CREATE TEMP TABLE restore_check (n CONSTRAINT "a trigger has changed meanwhile" CHECK (n));\n',
    ...affected.map(
      ({ sql }) =>
        `INSERT INTO restore_check SELECT count(*) FROM main.sqlite_schema WHERE sql = ${quotedText(sql)};\n`,
    ),
    ...skipped.map(drop),
  ];
  const after = [
    ...affected.filter((one) => !skipped.includes(one)).map(drop),
    ...affected.map(({ sql }) => `${sql};\n`),
  ];
  return [before.join(''), after.join('')];
}
