/**
 * The audit log. Parameters, literals and comments are omitted unless `auditValues` is set; secrets
 * are always omitted. Refusals are logged at every level, subject to a rate limit.
 */

import { bytesToHex } from '@noble/hashes/utils.js';
import type { QueryRequest } from '../../../node/contract.ts';
import { MAX_SQL_LENGTH, shorten, statementOf } from '../../../node/reports/statement-text.ts';
import type { LogFields } from '../../../platform/logger.ts';
import { mayBeString, previousWords } from '../../../sql/shape.ts';
import { endOfToken, skipBlank } from '../../../state-machine/database/sql-text.ts';
import type { QuorliteError } from '../../../util/error.ts';
import { ByteReader, SQL_TEXT } from '../../../wire/bytes.ts';
import { CACHED, LIVE } from '../../../wire/live.ts';
import { FORK } from '../../../wire/modules/databases.ts';
import { callName, holdsSecrets } from '../../../wire/modules/operations.ts';
import { CREATE } from '../../../wire/modules/tokens.ts';
import { isStep, Op } from '../../../wire/operation.ts';
import { decodeOperation, readOperation, readStatement } from '../../../wire/operation-reader.ts';
import {
  carriedOperation,
  decodeStep,
  FLAG_CONCURRENT,
  type Step,
} from '../../../wire/transaction-steps.ts';
import { readParams } from '../../../wire/value.ts';
import type { Holder } from '../contract.ts';
import { RateLimiter } from '../rate-limiter.ts';
import { callsIn } from './rights.ts';

/** Each level includes the earlier ones. */
const LEVELS = ['admin', 'writes', 'all'] as const;
const REFUSALS: readonly string[] = ['FORBIDDEN', 'UNAUTHENTICATED', 'RATE_LIMITED'];
const REFUSALS_PER_SECOND = 20;
/** The values of a larger write are not logged. */
const VALUES_BYTES = 64 * 1024;

export type AuditLevel = (typeof LEVELS)[number];

export type AuditAction =
  | Uint8Array
  | Pick<QueryRequest, 'sql' | 'params' | 'call'>
  | { readonly op: string; readonly on?: string | undefined };

export interface WriteDetails {
  readonly index: number;
  /** The write ran, and the error is that of one of its statements. Other statements may have taken effect. */
  readonly ran?: boolean | undefined;
  /** The results of a non-atomic batch that had failures: each statement's error, or null. */
  readonly errors?: readonly (QuorliteError | null)[] | undefined;
}

export interface AuditOptions {
  readonly level: AuditLevel;
  readonly values: boolean;
  write(fields: LogFields): void;
  monotonicMs(): number;
}

/** What a line may show. */
interface Detail {
  readonly values: boolean;
  /** The request succeeded, so its double-quoted tokens are names. */
  readonly isCompiled: boolean;
}

export class Audit {
  readonly #options: AuditOptions;
  readonly #refusals = new RateLimiter(REFUSALS_PER_SECOND, 5 * REFUSALS_PER_SECOND);
  /** Number of lines dropped since the last one that was written. */
  #missed = 0;

  constructor(options: AuditOptions) {
    this.#options = options;
  }

  get level(): AuditLevel {
    return this.#options.level;
  }

  /**
   * Never throws, so that a logging failure fails no request. With a `level` of null, only a
   * refusal is logged. `database` is absent for `main` and the cluster.
   */
  record(
    who: Holder,
    level: AuditLevel | null,
    action: AuditAction,
    error: QuorliteError | null,
    { index, ran, errors }: WriteDetails = { index: 0 },
    database?: string,
  ): void {
    const { level: wanted, values, write, monotonicMs } = this.#options;
    const isWanted = level !== null && LEVELS.indexOf(level) <= LEVELS.indexOf(wanted);
    // The rate limit must not drop a write that ran, or one forbidden statement could hide the others.
    const isRefusal = error !== null && REFUSALS.includes(error.code) && !(ran && isWanted);
    if (!isRefusal && !isWanted) return;
    const missed = this.#missed++ || undefined;
    if (isRefusal && !this.#refusals.take(monotonicMs())) return;
    try {
      const result = {
        code: error?.code ?? 'OK',
        outcome: errors?.includes(null) ? 'partial' : error?.outcome,
        failed: errors && failedStatements(errors),
        index: index || undefined,
      };
      write({
        who: who.name,
        by: who.kind,
        id: who.id,
        database,
        ...fieldsOf(action, { values, isCompiled: error === null }),
        ...result,
        missed,
      });
      this.#missed = 0;
    } catch {
      // The next line reports this one as missed.
    }
  }
}

/** Positions from 0 and codes, such as `1:SQL_CONSTRAINT,4:FORBIDDEN`. */
function failedStatements(errors: readonly (QuorliteError | null)[]): string {
  return shorten(errors.flatMap((error, at) => (error ? `${at}:${error.code}` : [])).join());
}

function fieldsOf(action: AuditAction, detail: Detail): LogFields {
  try {
    if (action instanceof Uint8Array) return writeFields(carriedOperation(action), detail);
    return 'op' in action
      ? { op: action.op, on: action.on && shorten(action.on) }
      : readFields(action, detail);
  } catch {
    return { op: 'malformed' };
  }
}

function writeFields(operation: Uint8Array, detail: Detail): LogFields {
  const code = operation[0]!;
  if (isStep(code)) return stepFields(decodeStep(operation), detail);
  const { op = 'session', sql } = statementOf({ operation }, true, callName) ?? {};
  if (code === Op.settings) return { op, on: sql };
  const calls = callsIn(operation);
  return {
    op,
    on: shorten(calls.map(([, params]) => nameIn(params)).join()) || undefined,
    to: code === FORK.code ? nameIn((calls[0]![1] as unknown[]).slice(1)) : undefined,
    grant: code === CREATE.code ? String((calls[0]![1] as unknown[])[3]) : undefined,
    ...(sql !== undefined &&
      sqlFields(sql, operation.length, () => shapeOf(operation, detail), detail)),
    params: detail.values && !holdsSecrets(code) ? valuesOf(operation) : undefined,
  };
}

function stepFields({ action, flags, statement }: Step, detail: Detail): LogFields {
  const read = statement && (readStatement(new ByteReader(statement)) as Pick<QueryRequest, 'sql'>);
  if (read && action === 'call') return readFields({ ...read, call: true }, detail);
  const name = action === 'deferred' && flags & FLAG_CONCURRENT ? 'concurrent' : action;
  return { ...(read && readFields({ ...read, call: false }, detail)), op: `transaction.${name}` };
}

function readFields(
  { sql, params, call }: Pick<QueryRequest, 'sql' | 'params' | 'call'>,
  detail: Detail,
): LogFields {
  if (call && (sql === LIVE || sql === CACHED)) {
    const [text, encoded] = params as [string, Uint8Array];
    const inner = readParams(new ByteReader(encoded)) as QueryRequest['params'];
    return { ...readFields({ sql: text, params: inner }, detail), op: sql };
  }
  const text = shorten(sql);
  const what = call
    ? { op: text, on: nameIn(params) }
    : {
        op: 'query',
        ...sqlFields(
          text,
          sql.length,
          () => shorten(withoutValues(sql, detail.isCompiled)),
          detail,
        ),
      };
  return { ...what, params: detail.values ? paramsJson(params) : undefined };
}

/**
 * Truncated SQL may show only a comment or a value, so long SQL is also logged without values
 * (`shape`).
 */
function sqlFields(text: string, size: number, shape: () => string, detail: Detail): LogFields {
  return detail.values
    ? { sql: text, shape: size > MAX_SQL_LENGTH ? shape() : undefined }
    : { sql: shape() };
}

/**
 * The SQL of a write without values. It is truncated last, so that long values cannot hide
 * statements.
 */
function shapeOf(operation: Uint8Array, { isCompiled }: Detail): string {
  const shapes = new Shapes(operation);
  shapes.isCompiled = isCompiled;
  try {
    readOperation(shapes);
  } catch {
    // The length limit was reached, or the operation is malformed.
  }
  return shorten(shapes.found.join('; '));
}

/**
 * Processes each SQL string separately, so that an unterminated comment or literal cannot hide the
 * next one.
 */
class Shapes extends ByteReader {
  readonly found: string[] = [];
  isCompiled = false;
  #length = 0;

  override text(given?: string): string {
    const text = super.text();
    if (given !== SQL_TEXT) return text;
    const shape = withoutValues(text, this.isCompiled);
    if (shape !== '') this.found.push(shape);
    this.#length += shape.length;
    if (this.#length > MAX_SQL_LENGTH) throw new RangeError('enough');
    return text;
  }
}

/**
 * The name of the cache, topic, counter, lock or token. A plaintext token passed as a name by
 * mistake is omitted, and so is the key in the name of a `getOrSet` lock.
 */
function nameIn(params: unknown): string | undefined {
  const name: unknown = Array.isArray(params) ? params[0] : undefined;
  if (typeof name !== 'string' || name.startsWith('qlt_')) return undefined;
  const [prefix, length] = /^cache (\d+) /.exec(name) ?? [];
  return shorten(prefix ? `${name.slice(0, prefix.length + Number(length))} ?` : name);
}

function valuesOf(operation: Uint8Array): string | undefined {
  if (operation.length > VALUES_BYTES) return `(${operation.length} bytes)`;
  const decoded = decodeOperation(operation);
  if ('statements' in decoded)
    return paramsJson(decoded.statements.map(({ params, many }) => many ?? params));
  return 'params' in decoded ? paramsJson(decoded.params) : undefined;
}

function paramsJson(params: unknown): string | undefined {
  const json = JSON.stringify(params, (_, value) => {
    if (value instanceof Uint8Array) return `x'${bytesToHex(value.subarray(0, 64))}'`;
    return typeof value === 'bigint' ? String(value) : value;
  });
  return json && shorten(json);
}

/**
 * Replaces literals with `?` and removes comments. Stops when the result exceeds what a line can
 * hold.
 */
export function withoutValues(sql: string, isCompiled: boolean): string {
  let [text, previous] = ['', ''];
  for (let at = skipBlank(sql, 0, false); at < sql.length && text.length < 3 * MAX_SQL_LENGTH;) {
    const end = endOfToken(sql, at);
    const isValue = /['\d]/.test(sql[at]!) || (!isCompiled && mayBeString(sql, at, end, previous));
    previous = previousWords(previous, sql.slice(at, end));
    if (!isValue) text += sql.slice(at, end);
    else if (!text.endsWith('?')) text += '?';
    at = skipBlank(sql, end, false);
    if (at > end) text += ' ';
  }
  return text.replaceAll('?.?', '?').trimEnd();
}
