/**
 * Validates an operation before it is proposed, so that its sender gets an early error. Safety
 * never depends on this check.
 */

import { hasTooManyNames, NAME_WORK_MIN_LENGTH, TOO_MANY_NAMES } from '../../sql/cost.ts';
import * as statements from '../../sql/statements.ts';
import { QuorliteError } from '../../util/error.ts';
import { releaseOf } from '../../wire/feature-level.ts';
import {
  type DecodedOperation,
  decodeOperation,
  hasCalls,
  isStep,
  Op,
} from '../../wire/operation.ts';
import { isLoosening, type Pragma, pragmaAt } from '../database/pragmas.ts';
import { endOfStatement } from '../database/sql-text.ts';
import { refuseCalls } from '../modules/dispatch.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { longSqlOf, refuseMalformed } from './well-formed.ts';

/**
 * Throws `BAD_REQUEST` for a malformed operation, `ENTRY_TOO_LARGE` above `entryBytes`,
 * `SQL_NOT_ALLOWED` for a script that would lose rows at feature level `level` or is too slow to
 * compile, and `NOT_SUPPORTED`
 * if it needs a higher level.
 */
export function validateOperation(
  body: Uint8Array,
  settings: ClusterSettings,
  level: number,
): void {
  if (body.length > settings.entryBytes) {
    throw new QuorliteError(
      'ENTRY_TOO_LARGE',
      `the operation has ${body.length} bytes, but a log entry can hold at most ${settings.entryBytes}`,
      { hint: 'send it in smaller pieces, or raise the cluster setting entryBytes' },
    );
  }
  if (body[0] === Op.upload && level < 3)
    throw new QuorliteError('NOT_SUPPORTED', `offline writes need ${releaseOf(3)} on all nodes`);
  if (isStep(body[0])) {
    if (level === 1)
      throw new QuorliteError('NOT_SUPPORTED', `begin needs ${releaseOf(2)} on all nodes`);
  } else if (hasCalls(body, 0)) refuseCalls(body, level);
  else if (level === 1 && body[0] === Op.batch) refuseLoosened(decodeOperation(body));
  else refuseMalformed(body);
  if (level < 3 && body.length >= NAME_WORK_MIN_LENGTH) refuseManyNames(body);
}

/** Every replica compiles a logged write. From feature level 3 on, the engine enforces this limit when it applies the entry. */
function refuseManyNames(body: Uint8Array): void {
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
function refuseLoosened(operation: DecodedOperation): void {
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
