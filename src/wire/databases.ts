/** The names, ids and limits of a cluster's databases. */
import { badRequest, QuorliteError } from '../util/error.ts';

/** Identifies a database in the log. An id is never reused. */
export type DatabaseId = number;

/** The database that every cluster has. */
export const MAIN = 'main';
export const MAIN_ID = 0;
/** Takes the place of a database's id in the share of requests that belong to the cluster. It is never stored or sent. */
export const CLUSTER_SHARE = -1;

/** Starts the names of the temporary forks of `quorlite migrate --rehearse`. */
export const REHEARSAL_PREFIX = '_rehearsal.';

/** The counter that is 1 in a database whose file is a mirror. */
export const MIRRORED_MARK = '_file.mirrored';

/** Limits of one database. Each is a positive integer, and can only lower the limit of the cluster or node. */
export interface DatabaseLimits {
  /** Maximum size of the SQL data, in bytes. */
  readonly maxBytes?: number | undefined;
  /** Maximum steps of one write. A step is 1,000 SQLite instructions. */
  readonly writeSteps?: number | undefined;
  /**
   * Maximum steps to load the schema, at about five ordinary tables for each step. It is 250 for a database that has
   * only `writeSteps`.
   */
  readonly schemaSteps?: number | undefined;
  /** Maximum engine time of one read, in milliseconds. */
  readonly readMs?: number | undefined;
  /** Maximum duration of an interactive transaction, in milliseconds. */
  readonly transactionMs?: number | undefined;
  /** Maximum size of the durable caches, in bytes. */
  readonly cacheBytes?: number | undefined;
  /** Maximum size of the retained events of all topics, in bytes. */
  readonly topicBytes?: number | undefined;
  /** Maximum size of the change feed, in bytes. */
  readonly changeBytes?: number | undefined;
  /** Maximum number of counters. */
  readonly counters?: number | undefined;
  /** Maximum number of locks held concurrently. */
  readonly locks?: number | undefined;
  /** Maximum number of stored idempotency keys, of all tokens together. */
  readonly keys?: number | undefined;
}

/** The lowest value of each limit. */
export const LIMIT_MINIMUMS: { readonly [N in keyof DatabaseLimits]-?: number } = {
  maxBytes: 262_144,
  writeSteps: 1000,
  schemaSteps: 10,
  readMs: 1,
  transactionMs: 1,
  cacheBytes: 65_536,
  topicBytes: 65_536,
  changeBytes: 65_536,
  counters: 1,
  locks: 1,
  keys: 1,
};

/** A database of the cluster. */
export interface DatabaseInfo {
  /** The name, which is case-sensitive. */
  readonly name: string;
  /** A number that no earlier or later database of this cluster has. It is 0 for `main`. */
  readonly id: DatabaseId;
  /** The time of creation in Unix milliseconds, or null for `main`. */
  readonly createdAt: number | null;
  /** The size of the SQL data in bytes, including pages that are shared with forks. */
  readonly bytes: number;
  /** The limits that are set. */
  readonly limits: DatabaseLimits;
  /** Present while `databases.setReadOnly` makes the database refuse writes. */
  readonly readOnly?: true | undefined;
  /** True after `databases.protect`, false after `databases.unprotect`, and absent before either. */
  readonly protected?: boolean | undefined;
  /** Present once a drop-in driver has opened or imported the database. */
  readonly file?: DatabaseFile | undefined;
  /** Present while the database is being moved between clusters, and after it has moved away. */
  readonly move?: DatabaseMove | undefined;
  /** The limits that it exceeds. `setLimits` and `fork` report them if there are any, and `list` with `checkLimits`. */
  readonly exceeded?: readonly ExceededLimit[] | undefined;
}

/** The file that a drop-in driver keeps for a database. A new machine recreates the file from this record. */
export interface DatabaseFile {
  /** The path of the file. */
  readonly path: string;
  /** The path under which the file is declared, if that leads through a symbolic link. */
  readonly declaredPath?: string | undefined;
  /** The root directory of the application. */
  readonly root: string;
  /** The application's `QUORLITE_DATABASE_PREFIX`, or an empty string. */
  readonly prefix: string;
  /** The name of the application that the database belongs to, if it has one. */
  readonly application?: string | undefined;
  /** The permission bits. */
  readonly mode: number;
  /** The recorded modification time, in Unix milliseconds. */
  readonly modifiedAt: number;
}

/** The limit for the JSON of a `DatabaseFile`. It bounds a result page of the listing. */
export const MAX_FILE_RECORD_BYTES = 4096;

export function fitsCatalog(file: DatabaseFile): boolean {
  return new TextEncoder().encode(JSON.stringify(file)).length <= MAX_FILE_RECORD_BYTES;
}

/** A limit that the existing data of a database exceeds. */
export interface ExceededLimit {
  /** The name of the limit. */
  readonly limit: Exclude<keyof DatabaseLimits, 'writeSteps' | 'readMs' | 'transactionMs'>;
  /** The lower of the database's limit and the cluster's. */
  readonly allowed: number;
  /** The amount in use. For a schema that is far too large, it is a lower bound. */
  readonly used: number;
}

/** The progress of `quorlite databases move`. */
export interface DatabaseMove {
  /**
   * The source serves all calls while it is `copying`, and only reads while it is `paused`. Once it is `committed`, calls
   * fail with `MOVED`, and it is `moved` when the target serves them. Until then, the target is `incoming`.
   */
  readonly state: 'copying' | 'paused' | 'committed' | 'moved' | 'incoming';
  /** The new URL of the database. Absent on the target. */
  readonly url?: string | undefined;
}

/** libSQL clients replace the last segment of a URL with a version such as `v2`, so those names are reserved. */
const NAME = /^(?!v\d+(-protobuf)?$)\w[\w.@-]{0,127}$/;

export function isDatabaseName(name: unknown): name is string {
  return typeof name === 'string' && NAME.test(name);
}

/** Throws `BAD_REQUEST` for an invalid name. */
export function databaseNameIn(name: unknown): string {
  if (isDatabaseName(name)) return name;
  throw invalidDatabaseName();
}

export function invalidDatabaseName(): QuorliteError {
  return badRequest(
    'a database name has 1 to 128 of A-Z a-z 0-9 _ . @ -, starts with a letter, digit or _, and is not a version such as v2',
  );
}

export function noSuchDatabase(name: string): QuorliteError {
  return new QuorliteError('NOT_FOUND', `there is no database ${JSON.stringify(name)}`, {
    hint: 'check the name, or create it with: quorlite databases create NAME',
  });
}

export function databaseDeleted(): QuorliteError {
  return new QuorliteError('NOT_FOUND', 'the database was deleted');
}

/** Whether a call failed because its database was deleted or has moved, or never existed. */
export function isDatabaseGone({ code }: Pick<QuorliteError, 'code'>): boolean {
  return code === 'NOT_FOUND' || code === 'MOVED';
}

export function isDatabaseDeleted({ code, message }: QuorliteError): boolean {
  return code === 'NOT_FOUND' && message === databaseDeleted().message;
}

export function readOfReplaced(): QuorliteError {
  return new QuorliteError(
    'NOT_READY',
    'the database was replaced while this node caught up: retry the read',
  );
}

/** Whether a read must be repeated, because a lagging node had resolved its name to an earlier database. */
export function wasReplaced({ code, message }: QuorliteError): boolean {
  return code === 'NOT_READY' && message.startsWith('the database was replaced');
}

export function databaseReplaced(): QuorliteError {
  return new QuorliteError(
    'CONFLICT',
    'the database was deleted, and its name may now belong to a new one',
    {
      retryable: false,
      hint: 'nothing was applied; send the write again if it is meant for the new database',
    },
  );
}

const IS_PROTECTED = 'is protected from being deleted, replaced or moved';

export function databaseProtected(name: string): QuorliteError {
  return new QuorliteError('FORBIDDEN', `the database "${name}" ${IS_PROTECTED}`, {
    hint: `nothing was changed; if this is intended, first run: quorlite databases unprotect ${name}`,
  });
}

export function isDatabaseProtected(error: unknown): boolean {
  return (
    error instanceof QuorliteError &&
    error.code === 'FORBIDDEN' &&
    error.message.includes(IS_PROTECTED)
  );
}
