/** Refuses, before they are proposed, the writes that an old feature level would apply badly. */
import { hasTooManyNames, NAME_WORK_MIN_LENGTH, TOO_MANY_NAMES } from '../../sql/cost.ts';
import * as statements from '../../sql/statements.ts';
import { QuorliteError } from '../../util/error.ts';
import type { DecodedOperation } from '../../wire/operation.ts';
import { isLoosening, type Pragma, pragmaAt } from '../database/pragmas.ts';
import { endOfStatement } from '../database/sql-text.ts';
import { longSqlOf } from '../validation/well-formed.ts';

/** Every replica compiles a logged write. From feature level 3 on, the engine enforces this limit when it applies the entry. */
export function refuseManyNames(body: Uint8Array): void {
  for (const sql of longSqlOf(body, NAME_WORK_MIN_LENGTH)) {
    for (let from = 0, end = 0; from < sql.length; from = end) {
      end = statements.endOfStatement(sql, from);
      if (end - from >= NAME_WORK_MIN_LENGTH && hasTooManyNames(sql.slice(from, end)))
        throw new QuorliteError('SQL_NOT_ALLOWED', TOO_MANY_NAMES, { sqliteCode: 'SQLITE_AUTH' });
    }
  }
}

/**
 * Below feature level 2, a PRAGMA that loosens foreign keys fails in a non-atomic batch, but later
 * statements still run. A DROP TABLE among them would delete child rows.
 */
export function refuseLoosened(operation: DecodedOperation): void {
  if (operation.op !== 'batch' || operation.atomic) return;
  const pragma = looseningIn(operation.sql);
  if (pragma === null) return;
  throw new QuorliteError(
    'SQL_NOT_ALLOWED',
    `PRAGMA ${pragma.name} is not allowed: in a batch it requires Quorlite 0.2 on all nodes`,
    { sqliteCode: 'SQLITE_AUTH' },
  );
}

function looseningIn(sql: string): Pragma | null {
  if (!/foreign_keys/i.test(sql)) return null;
  for (let from = 0; from < sql.length; from = endOfStatement(sql, from)) {
    const pragma = pragmaAt(sql, from);
    if (pragma !== null && isLoosening(pragma)) return pragma;
  }
  return null;
}
