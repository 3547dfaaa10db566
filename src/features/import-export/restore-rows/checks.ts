/** What a restore of rows checks before it replays the backup. */

import type { TableRestoreRequest } from '../../../node/restore-contract.ts';
import { quotedName } from '../../../sql/names.ts';
import { kindAt, tokensOf } from '../../../sql/tokenizer.ts';
import { amendError, asQuorliteError, badRequest, QuorliteError } from '../../../util/error.ts';
import { allRows, type Read, referencesTo, type Table, tableIn } from './table.ts';
import { skippedTriggers, triggersIn } from './triggers.ts';

/** Throws `BAD_REQUEST`. */
export function checkRowsRequest({ tables, as, where, triggers }: TableRestoreRequest): void {
  if (triggers !== undefined && (where === undefined || !['fire', 'skip'].includes(triggers)))
    throw badRequest('`triggers` must be fire or skip, and applies only with `where`');
  if (where === undefined) return;
  if (tables.length > 1 || as !== undefined) {
    throw badRequest(
      '`where` puts rows back into one existing table, so it takes one table and no `as`',
      'nothing was changed: name the parent table; the rows that ON DELETE CASCADE removed return with their parents',
    );
  }
  // The condition must stay within the parentheses that it gets.
  const tokens = [...tokensOf(`(${where}\n)`)];
  const outside = tokens.filter(({ depth }) => depth <= 0);
  const isEnclosed = outside.length === 2 && outside[1]!.from === where.length + 2;
  const hasParameter = tokens.some(({ word }) => kindAt(word, 0) === 'parameter');
  if (!isEnclosed || tokens.length === 2 || hasParameter)
    throw badRequest('`where` must be one SQL expression, with values in place of parameters');
}

/** Throws `NOT_FOUND`, `BAD_REQUEST`, `CONFLICT`, and the errors of the condition. */
export async function checkRowsTarget(live: Read, request: TableRestoreRequest): Promise<void> {
  const table = await tableIn(live, request.tables[0]!);
  if (table === null) {
    throw new QuorliteError('NOT_FOUND', `the database has no table ${request.tables[0]}`, {
      hint: 'nothing was changed: to restore a dropped table, omit `where`',
    });
  }
  if (request.replace && !table.hasPrimaryKey) {
    throw badRequest(
      `${table.name} has no primary key, so \`replace\` could overwrite unrelated rows`,
      'nothing was changed: restore the table under another name with `as`, and copy the values yourself',
    );
  }
  const query = `SELECT 1 FROM ${quotedName(table.name)} WHERE (${request.where}\n) LIMIT 0`;
  await allRows(live, query).catch((thrown: unknown) => {
    const error = asQuorliteError(thrown);
    if (!error.code.startsWith('SQL_')) throw error;
    const message = `the condition is not valid for ${table.name}: ${error.message}`;
    throw amendError(error, { message, hint: 'nothing was changed', offset: undefined });
  });
  const tables = new Map<string, Table>([[table.name, table]]);
  for (const parent of tables.values()) {
    for (const { child, cascades } of await referencesTo(live, parent))
      if (cascades && !tables.has(child)) tables.set(child, (await tableIn(live, child)) ?? parent);
  }
  skippedTriggers(await triggersIn(live), [...tables.keys()], request);
}
