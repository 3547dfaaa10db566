/**
 * What is refused before it gets into the log: malformed operations, those larger than `entryBytes`, and those that
 * some node cannot apply yet. So its sender learns at once; never needed for safety.
 */
import { QuorliteError } from '../wire/error.ts';
import { releaseOf } from '../wire/feature-level.ts';
import { type DecodedOperation, decodeOperation, hasCalls, isStep, Op } from '../wire/operation.ts';
import { refuseCalls } from './modules.ts';
import { isLoosening, type Pragma, pragmaAt } from './pragmas.ts';
import type { ClusterSettings } from './settings.ts';
import { endOfStatement } from './sql-text.ts';
import { refuseMalformed } from './well-formed.ts';

/**
 * Throws `BAD_REQUEST` for what is malformed, `ENTRY_TOO_LARGE` for what no entry can hold, `SQL_NOT_ALLOWED` for a script
 * that would lose rows at feature level `level`, `NOT_SUPPORTED` for operations of modules that need a higher one.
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
  if (isStep(body[0])) {
    if (level === 1)
      throw new QuorliteError('NOT_SUPPORTED', `begin needs ${releaseOf(2)} on all nodes`);
  } else if (hasCalls(body, 0)) refuseCalls(body, level);
  else if (level === 1 && body[0] === Op.batch) refuseLoosened(decodeOperation(body));
  else refuseMalformed(body);
}

/**
 * Below feature level 2 a statement of its own that loosens foreign keys fails, and those behind it run: a DROP TABLE among
 * them would delete what refers to the table.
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
