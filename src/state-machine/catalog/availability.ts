/** What a database accepts, by its record in the catalog: everything, only reads, or nothing because of a move. */

import { QuorliteError } from '../../util/error.ts';
import { databaseDeleted } from '../../wire/databases.ts';
import { ERASE } from '../../wire/modules/erasures.ts';
import { isClusterOperation, moduleOperation } from '../../wire/modules/operations.ts';
import { CANCEL } from '../../wire/modules/restore.ts';
import { LIST as LIST_WEBHOOKS, TRIED } from '../../wire/modules/webhooks.ts';
import { runsSql } from '../../wire/operation.ts';
import type { DatabaseRecord } from '../modules/databases.ts';
import type { AdmissionTarget } from '../sessions/admission.ts';

/** They change no data. A webhook that could not record its deliveries would repeat them. */
const ALWAYS_ALLOWED = [LIST_WEBHOOKS, TRIED, CANCEL, ERASE];
const SQLITE_READONLY = { sqliteCode: 'SQLITE_READONLY', sqliteErrno: 8 } as const;

/** Whether a database has moved away, or has not arrived yet. Only the operations of its move can then reach it. */
export function isHidden({ outgoing, incoming }: DatabaseRecord): boolean {
  return incoming !== undefined || outgoing?.committedAt !== undefined;
}

/** The error for any call to a database that is hidden, or has no record. */
export function absenceOf(record: DatabaseRecord | undefined): QuorliteError {
  if (record === undefined || !isHidden(record)) return databaseDeleted();
  const { name, outgoing } = record;
  if (outgoing === undefined)
    return new QuorliteError('NOT_READY', `the database "${name}" is still being moved here`, {
      hint: 'wait until quorlite databases move has finished, or run it again',
    });
  return new QuorliteError('MOVED', `the database "${name}" has moved to ${outgoing.url}`, {
    hint: 'connect to that URL, with a token of its cluster',
  });
}

/** Takes the place of such a database in admission, and refuses every operation. */
export function absentDatabase(record: DatabaseRecord | undefined): AdmissionTarget {
  return { isAbsent: true, refusal: () => absenceOf(record) };
}

export function refusesWrites({ readOnly, outgoing }: DatabaseRecord): boolean {
  return readOnly === true || outgoing?.state === 'paused';
}

/**
 * The error for an operation that a database refuses because it is read-only; otherwise undefined. The maintenance of
 * `quorlite compact` changes no rows, so only the pause of a move refuses it.
 */
export function readOnlyRefusal(
  record: DatabaseRecord,
  code: number,
  isMaintenance: boolean = false,
): QuorliteError | undefined {
  const { name, outgoing } = record;
  const readOnly = record.readOnly && !isMaintenance;
  if (!(readOnly || outgoing?.state === 'paused') || !changesData(code)) return undefined;
  if (readOnly)
    return new QuorliteError('READ_ONLY', `the database "${name}" is read-only`, {
      ...SQLITE_READONLY,
      hint: `an administrator can allow writes with: quorlite databases read-only ${name} off`,
    });
  return new QuorliteError('READ_ONLY', `the database "${name}" is read-only while it is moved`, {
    ...SQLITE_READONLY,
    retryable: true,
    hint: 'try again in a moment; if this persists, run quorlite databases move again',
  });
}

function changesData(code: number): boolean {
  if (runsSql(code)) return true;
  const operation = moduleOperation(code);
  if (operation === undefined || isClusterOperation(code)) return false;
  return operation.role !== 'read' && !ALWAYS_ALLOWED.includes(operation);
}
