/**
 * The protocol between a reader or apply thread and the owner of the pages
 * (docs/decisions/0019-reader-threads.md). The thread requests pages and delivers rows by message,
 * and blocks on a word of shared memory when it must wait. The owner never blocks: it responds by
 * writing to shared memory and waking the thread.
 */
import type { EngineLimits, EngineParts, Real, SqlErrorKind, SqlValue } from '../engine.ts';

/** The maximum number of pages per response. */
export const RESPONSE_PAGES = 256;

/** The number of row batches that a thread may send ahead of their consumer. */
export const BATCHES_AHEAD = 4;

/**
 * Indexes of the 32-bit words in the shared control block. Two words per page of a response
 * follow them: its frame and that frame's stamp.
 */
export const CONTROL = {
  /** Incremented with every response to a page request. */
  answers: 0,
  /** The number of leading pages that the response locates, or -1 if the read was closed. */
  answered: 1,
  /** Batches that the thread may still send. */
  credits: 2,
  /** The ID of the cancelled read. */
  cancelled: 3,
  /** Time that the running read has spent blocked. */
  sleptMs: 4,
  /** 1 while the thread is blocked. */
  asleep: 5,
  /** Index of the first page's frame. */
  frames: 8,
} as const;

export const CONTROL_WORDS: number = CONTROL.frames + 2 * RESPONSE_PAGES;

/**
 * Special frame numbers in a response. Any other positive number is a frame of the page store, and
 * a negative one is a frame of the thread's ring, which holds copies.
 */
export const FRAME = {
  /** The response does not locate the page. */
  unknown: 0,
  /** The page was never written, and reads as zeros. */
  absent: -0x80000000,
} as const;

/** Asks for the frames of `count` pages. The response locates at least the first one. */
export interface PageRequest {
  readonly first: number;
  readonly count: number;
  /** How many leading pages the owner loads, if they are not in its shared memory. */
  readonly loads: number;
  /** Ignores the thread's own writes. */
  readonly committed?: boolean | undefined;
}

/** The version of a database that a thread works on. */
export interface PageSnapshot {
  readonly epoch: number;
  readonly pageCount: number;
  /** The pages that changed since the previous snapshot, or null if any may have. */
  readonly stale: Int32Array | null;
  /** The page store's shared memory. Absent if it is the same as before. */
  readonly segments?: readonly SharedArrayBuffer[] | undefined;
}

/** The first message to a thread. */
export interface LoadMessage {
  readonly op: 'load';
  readonly engine: EngineParts;
  readonly control: SharedArrayBuffer;
  readonly ring: SharedArrayBuffer;
}

/** A read that was too large to compile on the owner's thread. The reader thread validates it and checks its scope. */
export interface UncheckedRead {
  readonly params:
    | readonly (SqlValue | Real)[]
    | { readonly [name: string]: SqlValue | Real }
    | undefined;
  readonly scope: string | undefined;
  /** Whether to report the tables that it reads. */
  readonly tables: boolean | undefined;
}

/** Starts a read. A thread runs one at a time. */
export interface ReadMessage extends PageSnapshot {
  readonly op: 'read';
  /** Unique within a thread, and never 0. */
  readonly id: number;
  readonly sql: string;
  /** Value i is bound to parameter i + 1. */
  readonly values: readonly (SqlValue | Real)[];
  /** Set instead of `values`. */
  readonly unchecked: UncheckedRead | undefined;
  readonly limits: EngineLimits;
  readonly memoryBytes: number;
  /** Excludes time spent blocked. `Infinity` for streams. */
  readonly deadlineMs: number;
  readonly maxRows: number;
  readonly maxBytes: number;
  /** See `Reader.timeZone`. */
  readonly timeZone?: string | undefined;
}

export type ToThread = LoadMessage | ReadMessage;

/** Names and declared types of the columns of a read. */
export interface ThreadColumns {
  readonly names: readonly string[];
  readonly types: readonly (string | null)[];
}

export interface ThreadError {
  /**
   * `too-large`: the result exceeds `maxRows` or `maxBytes`. `gone`: the owner has closed the read.
   */
  readonly kind: SqlErrorKind | 'too-large' | 'gone';
  readonly code: number;
  readonly codeName: string;
  readonly message: string;
  readonly offset: number;
  /** Set instead of the other fields for a `QuorliteError`, as `writeError` encodes it. */
  readonly encoded?: Uint8Array;
}

export type FromThread =
  | { readonly op: 'ready' }
  /** Precedes the rows of an `UncheckedRead`. */
  | {
      readonly op: 'compiled';
      readonly columns: ThreadColumns;
      readonly tables: readonly string[] | undefined;
    }
  | ({ readonly op: 'pages' } & PageRequest)
  | {
      readonly op: 'rows';
      readonly id: number;
      readonly rows: SqlValue[][];
      /** `Statement.wholeReals` of the rows that have any, keyed by position in `rows`. */
      readonly wholeReals?: ReadonlyMap<number, readonly number[]> | undefined;
    }
  | {
      readonly op: 'end';
      readonly id: number;
      readonly columns: ThreadColumns;
      readonly error: ThreadError | null;
    };
