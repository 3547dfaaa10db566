/** The messages and the shared memory between an application's thread and its worker. */
import type { MessagePort } from 'node:worker_threads';
import type { ErrorCode, ErrorDetails } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { LockOptions } from '../cluster-file.ts';
import type { Environment } from '../names.ts';

export interface Settings {
  readonly env: Environment;
  /** See `DatabaseNames`. */
  readonly root: string;
  /** What a relative data directory refers to. In a child process, it can be the parent's working directory. */
  readonly directory: string;
  readonly timeoutMs: number;
}

export interface WorkerData {
  readonly settings: Settings;
  /** Has the words of `LINK`. */
  readonly shared: SharedArrayBuffer;
  /** Carries the responses. Requests are ordinary messages to the worker. */
  readonly port: MessagePort;
}

/** The 32-bit words of a link. The worker increments `responses` after each one, and `heartbeats` while it runs. */
export const LINK = { responses: 0, heartbeats: 1, hasStopped: 2, bytes: 12 } as const;

export const HEARTBEAT_MS = 100;

/** The memory of an open file, which the worker writes, except for `isWorking`. */
export const FILE = {
  /** 32 bits: the `stamp` of the last `SnapshotUpdate` while it includes every acknowledged write, and otherwise 0. */
  current: 0,
  /** 32 bits: a `Latest`. */
  latest: 1,
  /** 64 bits: when `current` expires, on the calling thread's monotonic clock and on the wall clock. */
  untilMonotonicMs: 1,
  untilWallMs: 2,
  /** 32 bits: see `ClusterFile.setWorking`. */
  isWorking: 6,
  bytes: 32,
} as const;

/** The state of the newest version that the calling thread has received. */
export const Latest = { unchanged: 0, outdated: 1, unreadable: 2 } as const;

/** How far ahead `current` is valid at most, so that it soon expires if the worker is killed. */
export const MAX_CURRENT_MS = 250;

export interface OpenRequest {
  readonly name: string;
  /** The real path of the local file, which need not exist. */
  readonly path: string;
  readonly create: boolean;
  readonly isReadOnly: boolean;
}

/** The calling thread numbers files and locks. The worker numbers versions, in ascending order. */
export type Request =
  | ({
      readonly op: 'open';
      readonly file: number;
      readonly shared: SharedArrayBuffer;
    } & OpenRequest)
  | { readonly op: 'exists'; readonly name: string }
  | { readonly op: 'join' | 'shutdown' }
  | { readonly op: 'unlock'; readonly lock: number }
  | { readonly op: 'renew' | 'close'; readonly file: number }
  | ({ readonly op: 'pages'; readonly file: number; readonly version: number } & PageRange)
  | (SnapshotRequest & { readonly file: number; readonly released: readonly number[] })
  | { readonly op: 'release'; readonly file: number; readonly released: readonly number[] };

/** Its response is a `SnapshotUpdate`. */
export type SnapshotRequest =
  | { readonly op: 'latest' | 'refresh' }
  | ({ readonly op: 'lock'; readonly lock: number } & LockOptions)
  | {
      readonly op: 'commit';
      readonly lock: number | null;
      readonly keepsLock: boolean;
      readonly operation: Uint8Array;
    }
  | { readonly op: 'maintain'; readonly sql: string };

export interface PageRange {
  readonly first: number;
  readonly count: number;
}

export interface Envelope {
  /** 0 if there is no response. */
  readonly id: number;
  /** Whether the caller waits in its event loop, which needs a message on the worker's own port. */
  readonly isAsync: boolean;
  /** The calling thread's monotonic clock. */
  readonly sentAt: number;
  readonly request: Request;
}

export interface SnapshotUpdate {
  readonly version: number;
  readonly stamp: number;
  readonly index: LogIndex;
  readonly wallMs: number;
  readonly schemaIndex: LogIndex;
  readonly changedAt: LogIndex;
  readonly pageCount: number;
  readonly hash: string;
  readonly entryBytes: number;
  readonly feedBytes: number;
  /** The results of `open`. `pageCacheBytes` is the replica's limit, or 0. */
  readonly commitsPages?: boolean;
  readonly pageCacheBytes?: number;
  /** The pages that differ from the version of the previous update. Null if any may. */
  readonly changed: readonly number[] | null;
  /** The content of the first of those pages. */
  readonly bytes: Uint8Array | null;
  /** The result of `lock`. */
  readonly isExclusive?: boolean;
  /** The result of `commit`. */
  readonly committedAt?: LogIndex;
}

export interface SentError extends ErrorDetails {
  readonly code: ErrorCode;
  readonly message: string;
}

/** An error with the id 0 reports that the worker has stopped. */
export interface Response {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: SentError;
}
