/** Maps client errors to Prisma's errors (P2002, P2003, P2034 …). */
import { isClientError, type QuorliteError } from '../../../../util/error.ts';
import { messageWithDetails } from '../sqlite-error.ts';

/**
 * Prisma derives its error code from `kind`, and exposes the object as
 * `meta.driverAdapterError.cause`.
 */
interface Failure {
  readonly kind: string;
  readonly message?: string;
  readonly [detail: string]: unknown;
}

const CODES: { readonly [kind: string]: string } = {
  AuthenticationFailed: 'P1000',
  DatabaseNotReachable: 'P1001',
  SocketTimeout: 'P1008',
  DatabaseAccessDenied: 'P1010',
  ForeignKeyConstraintViolation: 'P2003',
  TransactionWriteConflict: 'P2034',
  TooManyConnections: 'P2037',
};
/** The failures of `addToCommit` keep their codes, because Prisma has none for them, and `db.lead` looks for `LOCK_LOST`. */
const KEPT_CODES: readonly string[] = [
  'LOCK_LOST',
  'VERSION_MISMATCH',
  'EXPECTATION_FAILED',
  'COUNTER_OVERFLOW',
];
const NO_TABLE = /^no such table: (.*)/s;
const NO_COLUMN = /(?:^no such column: | has no column named )(.*)/s;

/** Prisma recognizes the error by its `name`. */
export function adapterError(cause: Failure): Error {
  return Object.assign(new Error(cause.message ?? cause.kind), {
    name: 'DriverAdapterError',
    cause,
  });
}

/** Converts a client error to an adapter error. Other errors are rethrown. */
export function throwAsPrisma(error: unknown): never {
  throw isClientError(error) ? adapterError(failureOf(error)) : error;
}

/**
 * Like `throwAsPrisma`, for begin, commit and savepoints. Prisma passes their errors on without
 * adding a code.
 */
export function throwWithCode(error: unknown): never {
  if (!isClientError(error)) throw error;
  const failure = failureOf(error);
  const meta = { driverAdapterError: adapterError(failure) };
  throw Object.assign(adapterError(failure), {
    message: messageWithDetails(error),
    code: KEPT_CODES.includes(error.code) ? error.code : (CODES[failure.kind] ?? 'P2028'),
    meta,
  });
}

function failureOf(error: QuorliteError): Failure {
  const { sqliteCode, code, outcome } = error;
  const original = {
    originalCode: sqliteCode ?? code,
    originalMessage: messageWithDetails(error),
  };
  const failure = {
    ...original,
    ...(outcome !== 'not-applied' && { outcome }),
    ...(ofCluster(error) ?? ofSql(error)),
  };
  // A transaction recognizes its statement's error by this. Prisma serializes the enumerable properties.
  return Object.defineProperty(failure, 'cause', { value: error });
}

function ofCluster({ code, message, outcome, retryable }: QuorliteError): Failure | null {
  if (code === 'TIMEOUT' || outcome === 'unknown') return { kind: 'SocketTimeout' };
  switch (code) {
    case 'CONFLICT':
      return { kind: 'TransactionWriteConflict' };
    case 'TRANSACTION_ENDED':
      // Applications retry a transaction on P2034.
      return retryable
        ? { kind: 'TransactionWriteConflict' }
        : { kind: 'TransactionAlreadyClosed', cause: message };
    case 'UNAUTHENTICATED':
      return { kind: 'AuthenticationFailed' };
    case 'FORBIDDEN':
      return { kind: 'DatabaseAccessDenied', db: 'main' };
    case 'NO_QUORUM':
    case 'NOT_READY':
      return { kind: 'DatabaseNotReachable' };
    case 'OVERLOADED':
    case 'RATE_LIMITED':
      return { kind: 'TooManyConnections', cause: message };
    default:
      return null;
  }
}

function ofSql(error: QuorliteError): Failure {
  const { kind, table, columns, name } = error.constraint ?? {};
  const constraint = columns ? { fields: columns } : name && { index: name };
  if (kind === 'unique' || kind === 'primaryKey')
    return { kind: 'UniqueConstraintViolation', constraint, table };
  if (kind === 'notNull') return { kind: 'NullConstraintViolation', constraint };
  // SQLite gives ON DELETE RESTRICT the code of a trigger.
  if (kind === 'foreignKey' || error.message === 'FOREIGN KEY constraint failed') {
    return { kind: 'ForeignKeyConstraintViolation', constraint: { foreignKey: {} } };
  }
  const missing = NO_TABLE.exec(error.message)?.[1];
  if (missing !== undefined) return { kind: 'TableDoesNotExist', table: missing };
  const column = NO_COLUMN.exec(error.message)?.[1];
  if (column !== undefined) return { kind: 'ColumnNotFound', column };
  return {
    kind: 'sqlite',
    extendedCode: error.sqliteErrno ?? 1,
    message: messageWithDetails(error),
  };
}
