/**
 * The steps that move a database to another cluster (decision 0064). They are commands of `main`, and change the catalog.
 * The source numbers each run of a move by the log index of its `BEGIN`. Both clusters refuse the steps of an older run.
 */
import type { DatabaseFile, DatabaseId, DatabaseLimits } from '../databases.ts';
import type { LogIndex } from '../entry.ts';
import type { ModuleOperation } from '../module-operation.ts';
import * as Since from '../since.ts';

function step(code: number, name: string): ModuleOperation {
  return { code, name: `moves.${name}`, since: Since.moves, role: 'admin' };
}

// On the source. Each starts with the name and the id of the database, and returns its `Outgoing` or null.

/** Target cluster, new URL. Starts a run, and ends the pause of an earlier one. A committed move stays as it is. */
export const BEGIN: ModuleOperation = step(106, 'begin');
/** Run. Refuses writes from the next entry on. */
export const PAUSE: ModuleOperation = step(107, 'pause');
/** Run. Gives the database up. From here on, the move can only be finished. */
export const COMMIT: ModuleOperation = step(108, 'commit');
/** Run. Records that the target has activated the database. */
export const FINISH: ModuleOperation = step(109, 'finish');
/** Run or null for any, and 1 to abort even a committed move. Makes the database available again. */
export const ABORT: ModuleOperation = step(110, 'abort');

// On the target. Each starts with the name, the origin (`originOf`) and the run.

/** Creates the incoming database, or takes it over from an earlier run. */
export const RECEIVE: ModuleOperation = step(114, 'receive');
/** Page count, page numbers as u32, their content. */
export const WRITE_PAGES: ModuleOperation = step(115, 'writePages');
/** Number of the part, the source's replicated time, a part of `READ_RECORDS`. Part 0 removes all earlier records. */
export const WRITE_RECORDS: ModuleOperation = step(116, 'writeRecords');
/**
 * Page count, page hash, checksum of the records, limits, 1 if it is read-only, and optionally the file record, which levels
 * below 6 ignore. Nothing can be written after it.
 */
export const VERIFY: ModuleOperation = step(117, 'verify');
/** Index of the source's `COMMIT`. Makes the database available. Returns false if it already was. */
export const ACTIVATE: ModuleOperation = step(118, 'activate');
/** Deletes the incoming database, unless it belongs to a later run. Returns whether it did. */
export const DISCARD: ModuleOperation = step(119, 'discard');

export const MOVE_OPERATIONS: readonly ModuleOperation[] = [
  BEGIN,
  PAUSE,
  COMMIT,
  FINISH,
  ABORT,
  RECEIVE,
  WRITE_PAGES,
  WRITE_RECORDS,
  VERIFY,
  ACTIVATE,
  DISCARD,
];

export function isMoveStep(code: number): boolean {
  return (
    (code >= BEGIN.code && code <= ABORT.code) || (code >= RECEIVE.code && code <= DISCARD.code)
  );
}

// Reads, which never enter the log and so have no code. Each starts with the name and a unique request id, and returns one row.

/** Returns a `MoveFacts` as JSON. */
export const DESCRIBE: ModuleOperation = step(0, 'describe');
/** Width, first pages as u32. Returns 8 bytes for each: the XOR of the hashes of `width` pages. */
export const READ_HASHES: ModuleOperation = step(0, 'readHashes');
/** Page numbers as u32. Returns their content. */
export const READ_PAGES: ModuleOperation = step(0, 'readPages');
/**
 * Run, number of the part, size of a part. Parts form passes (`move/record-sender.ts`). Returns the part, the checksum of
 * all parts so far, the replicated time of its pass, and 1 if the pass ends. After `SNAPSHOT_TOO_OLD`, start again with
 * part 0.
 */
export const READ_RECORDS: ModuleOperation = step(0, 'readRecords');

export function isMoveRead(name: string): boolean {
  return name.startsWith('moves.');
}

/** The most page hashes that one `READ_HASHES` covers. */
export const MAX_HASHED_PAGES = 65_536;
/** The most pages in one `READ_PAGES` or `WRITE_PAGES`. */
export const MAX_SENT_PAGES = 256;

/** The move of a database, as its source records it. */
export interface Outgoing {
  readonly state: 'copying' | 'paused' | 'committed' | 'moved';
  readonly run: LogIndex;
  /** The id of the target cluster. */
  readonly cluster: string;
  readonly url: string;
  readonly committedAt?: LogIndex;
}

/** The run that fills a database, or has filled it. */
export interface Arriving {
  readonly origin: string;
  readonly run: LogIndex;
}

export interface Incoming extends Arriving {
  /** Absent before the first part of the records. `shiftMs` is how far this cluster's replicated clock is ahead. */
  readonly records?: {
    readonly parts: number;
    readonly checksum: number;
    readonly shiftMs: number;
  };
  readonly isVerified?: true;
}

/** A cluster and one of its databases. */
export interface MoveFacts {
  readonly engine: string;
  /** The feature level. Only the CLI of release 0.7 reads it, and `hasShortKeys`. */
  readonly level?: number;
  /** Whether the database has records or a horizon of short idempotency keys. */
  readonly hasShortKeys?: boolean;
  readonly settings: { readonly [name: string]: number };
  /** Null if no database has the name. */
  readonly database: {
    readonly id: DatabaseId;
    readonly limits: DatabaseLimits;
    readonly readOnly: boolean;
    readonly file?: DatabaseFile | undefined;
    readonly outgoing?: Outgoing | undefined;
    readonly incoming?: Incoming | undefined;
    readonly arrived?: Arriving | undefined;
    readonly hash: string;
    /** How much the database uses of each cluster setting that is a capacity. */
    readonly usage: { readonly maxPageCount: number; readonly [setting: string]: number };
  } | null;
}
