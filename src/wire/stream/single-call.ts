/**
 * A call that is one HTTP request, without a handshake or a session. The request is a `single` frame and the call's frame. The
 * response is an `admission` frame and, if the node has admitted the call, its response frames.
 */
import type { DateForm } from '../../util/date-text.ts';
import { type ByteReader, type ByteWriter, malformed } from '../bytes.ts';
import * as Cache from '../modules/cache.ts';
import * as Counters from '../modules/counters.ts';
import { PUBLISH } from '../modules/topics/operations.ts';
import type { NumberBinding } from '../number-binding.ts';
import { Op } from '../operation.ts';
import { isMigrationRef, type MigrationRef } from '../required-migration.ts';
import { finishFrame } from './stream.ts';

export const SINGLE_CALL_MEDIA_TYPE = 'application/vnd.quorlite.call';

const MODULE_WRITES = [
  Counters.ADD,
  Counters.SET,
  Counters.DELETE,
  Cache.SET,
  Cache.DELETE,
  Cache.CLEAR,
  PUBLISH,
];

/** Whether a single call may carry the operation. Volatile caches have their own log, which does not know short keys. */
export function isSingleWrite(code: number): boolean {
  if (code === Op.execute || code === Op.txn || code === Op.batch || code === Op.action)
    return true;
  return MODULE_WRITES.some((operation) => operation.code === code);
}

/** The cluster settings that decide how parameters are encoded, as a set of the bits below. A new cluster has none by default. */
export type Formats = number;
export const ISO_DATES: Formats = 1;
export const INTEGER_NUMBERS: Formats = 2;

/** The formats in a node's status, or null if it does not know them yet. */
export function formatsOf(status: {
  readonly dates: DateForm | null;
  readonly numbers: NumberBinding | null;
}): Formats | null {
  const { dates, numbers } = status;
  if (dates === null || numbers === null) return null;
  return (dates === 'sqlite' ? 0 : ISO_DATES) | (numbers === 'real' ? 0 : INTEGER_NUMBERS);
}

/** What a client would otherwise state or learn before its first call. The node checks it first. */
export interface SingleCall {
  /** The highest feature level that the client supports. */
  readonly level: number;
  /** The timeout of the checks. */
  readonly timeoutMs: number;
  /** The id of the cluster that the client has used, or ''. */
  readonly history: string;
  /** The short key of a write, and otherwise ''. */
  readonly key: string;
  /** The call is encoded for a cluster that has none of these. */
  readonly excludedFormats: Formats;
  readonly migration: MigrationRef | undefined;
  /** The database that needs the migration, or '' for that of the URL. */
  readonly database: string;
  /** The key of the write that must run before this one. */
  readonly predecessor?: string | undefined;
}

export function writeSingleCall(out: ByteWriter, call: SingleCall): void {
  out.uint(call.level);
  out.uint(call.timeoutMs);
  out.text(call.history);
  out.text(call.key);
  out.uint(call.excludedFormats);
  out.text(JSON.stringify(call.migration) ?? '');
  out.text(call.database);
  if (call.predecessor) out.text(call.predecessor);
}

/** Refuses trailing fields, because they could be conditions. */
export function readSingleCall(input: ByteReader, end: number): SingleCall {
  const call = {
    level: input.uint(),
    timeoutMs: input.uint(),
    history: input.text(),
    key: input.text(),
    excludedFormats: input.uint(),
    migration: parseMigration(input.text()),
    database: input.text(),
    predecessor: input.at < end ? input.text() : undefined,
  };
  finishFrame(input, end);
  return call;
}

function parseMigration(text: string): MigrationRef | undefined {
  if (text === '') return undefined;
  try {
    const migration: unknown = /^["\d]/.test(text) && JSON.parse(text);
    if (isMigrationRef(migration)) return migration;
  } catch {
    // Reported below.
  }
  throw malformed('the required migration');
}

/** Indexed by wire code. Only an admitted call has run. */
const VERDICTS = ['admitted', 'needs-connection', 'other-formats', 'lacks-migration'] as const;

export interface Admission {
  readonly verdict: (typeof VERDICTS)[number];
  readonly history: string;
  /** The cluster's, if the call has excluded any. */
  readonly formats: Formats | null;
}

export function writeAdmission(out: ByteWriter, { verdict, history, formats }: Admission): void {
  out.u8(VERDICTS.indexOf(verdict));
  out.text(history);
  out.uint(formats === null ? 0 : formats + 1);
}

export function readAdmission(input: ByteReader): Admission {
  const verdict = VERDICTS[input.u8()] ?? 'needs-connection';
  const history = input.text();
  const formats = input.uint() - 1;
  return { verdict, history, formats: formats < 0 ? null : formats };
}
