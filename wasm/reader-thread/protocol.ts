/**
 * What a thread that reads or applies and the owner of the pages say to each other; how many pages one answer has, how
 * many batches of rows are sent ahead. The thread asks for pages and hands out rows by messages; where it has to wait
 * it sleeps on a word of shared memory. The owner never sleeps: it answers a message when it comes, by writing to
 * shared memory and waking the thread (docs/decisions/0019-reader-threads.md).
 */
import type { EngineLimits, EngineParts, Real, SqlErrorKind, SqlValue } from '../engine.ts';

/** Pages that one answer may hold: the size of the shared slot. */
export const SLOT_PAGES = 64;

/** Batches of rows that a thread may be ahead of whoever takes them. */
export const BATCHES_AHEAD = 4;

/** 32-bit words of the shared control block. Behind them: one word per page of an answer, see `PAGE_STATE`. */
export const CONTROL = {
  /** Grows with every answer to a request for pages. */
  answers: 0,
  /** Pages in the answer; -1: the read has ended, there is nothing to have. */
  answered: 1,
  /** Batches that the thread may still send. */
  credits: 2,
  /** Number of the read that is to stop. */
  cancelled: 3,
  /** Milliseconds that the running read has spent asleep. */
  sleptMs: 4,
  /** 1 while it sleeps. */
  asleep: 5,
  /** Where the states of pages begin. */
  states: 8,
} as const;

/** Words of the control block. */
export const CONTROL_WORDS: number = CONTROL.states + SLOT_PAGES;

/** What the states of the pages of an answer say: an absent page was never written and is all zero. */
export const PAGE_STATE = { absent: 0, present: 1 } as const;

/** The thread's first message: what it is made of. */
export interface LoadMessage {
  readonly op: 'load';
  readonly engine: EngineParts;
  readonly control: SharedArrayBuffer;
  /** `SLOT_PAGES` pages. */
  readonly slot: SharedArrayBuffer;
}

/** Start a read. The thread takes one at a time. */
export interface ReadMessage {
  readonly op: 'read';
  /** Never used twice in a thread, never 0. */
  readonly id: number;
  /** The pages' epoch and their number. */
  readonly epoch: number;
  readonly pageCount: number;
  /** Pages that changed since the read before; null when none that the thread has may be used. */
  readonly stale: Int32Array | null;
  readonly sql: string;
  /** Value i is bound to parameter i + 1. */
  readonly values: readonly (SqlValue | Real)[];
  readonly limits: EngineLimits;
  readonly memoryBytes: number;
  /** Engine time, milliseconds; `Infinity` for streams. */
  readonly deadlineMs: number;
  readonly maxRows: number;
  readonly maxBytes: number;
}

/** What a thread is told. */
export type ToThread = LoadMessage | ReadMessage;

/** Names and declared types of the columns of a read. */
export interface ThreadColumns {
  readonly names: readonly string[];
  readonly types: readonly (string | null)[];
}

/** Why a read failed, in the engine's terms. */
export interface ThreadError {
  /**
   * `too-large`: more rows or bytes than asked for. `gone`: the owner has ended the read. `lacking`: a file of the engine has
   * not come; the message names it.
   */
  readonly kind: SqlErrorKind | 'too-large' | 'gone' | 'lacking';
  readonly code: number;
  readonly codeName: string;
  readonly message: string;
  readonly offset: number;
}

/** What a thread says. */
export type FromThread =
  | { readonly op: 'ready' }
  /** Sleeps until `count` pages from `first` on are answered, at least the first of them. */
  | { readonly op: 'pages'; readonly first: number; readonly count: number }
  | {
      readonly op: 'rows';
      readonly id: number;
      readonly rows: SqlValue[][];
      /** `Statement.wholeReals` by the position of each row that has any. */
      readonly wholeReals?: ReadonlyMap<number, readonly number[]> | undefined;
    }
  | {
      readonly op: 'end';
      readonly id: number;
      readonly columns: ThreadColumns;
      readonly error: ThreadError | null;
    };
