/**
 * The requests of an offline client to its own node. They travel as module reads, with one blob as their argument and
 * one as their result, so they work in-process and between tabs, and can be retried. The node's HTTP and WebSocket
 * listeners do not serve them.
 */

import { QuorliteError } from '../../../util/error.ts';
import { ByteReader } from '../../../wire/bytes.ts';
import { BLOB, type Layout, list, record, TEXT, UINT } from '../../../wire/layout.ts';
import { readError, writeError } from '../../../wire/result.ts';
import { BOOLEAN, OUTCOMES } from '../../../wire/upload.ts';
import type { HoldReason, SyncStatus } from './contract.ts';

export const CALL_PREFIX = 'offline.';
/** Precedes the SQL or operation name of a read that includes pending writes. */
export const READ_PREFIX = 'offline.read ';
/** Follows `READ_PREFIX` if the client accepts a result without the omitted groups. */
export const PARTIAL_PREFIX = 'partial ';

/** A read operation that waits for the cluster's schema. Its only value is the `problem` of `SchemaCheck`. */
export const CHECK_SCHEMA = 'schema';
/**
 * As the last operation of `queue`, it makes the node stop at a write with an unknown name, whose outcome is then the last.
 */
export const STOP_AT_UNKNOWN_NAME: Uint8Array = new Uint8Array(0);

/** The longest time that `watch` waits for a change. */
export const WATCH_MS = 20_000;

export function decode<T>(layout: Layout<T>, bytes: Uint8Array): T {
  return layout.read(new ByteReader(bytes));
}

/** Each client adds `persistent`, because only a web page can request it. */
type SharedStatus = Omit<SyncStatus, 'persistent'>;

/** A status with the counters that tell a client what to fetch. */
export interface NodeStatus extends SharedStatus {
  /** Changes with any other field, and with every start of the node. */
  readonly version: string;
  /** The log index of the replica. */
  readonly index: number;
  /** The ids of the newest write, the newest rejected one and the newest applied one; 0 if there is none. */
  readonly lastId: number;
  readonly lastRejected: number;
  readonly lastApplied: number;
}

const OPTIONAL_ERROR: Layout<QuorliteError | null> = {
  write(out, error) {
    out.u8(Number(error !== null));
    if (error !== null) writeError(out, error);
  },
  read: (input) => (input.u8() === 0 ? null : readError(input)),
};

export type TransferStatus = Pick<SyncStatus, 'downloadProgress' | 'uploadProgress' | 'slowLink'>;

export const NO_TRANSFER: TransferStatus = {
  downloadProgress: null,
  uploadProgress: null,
  slowLink: false,
};

const PROGRESS: Layout<number | null> = {
  write: (out, share) => out.f64(share ?? -1),
  read(input) {
    const share = input.f64();
    return share < 0 ? null : share;
  },
};

const TRANSFER = record<TransferStatus>({
  downloadProgress: PROGRESS,
  uploadProgress: PROGRESS,
  slowLink: BOOLEAN,
});

const STATUS = record<Omit<NodeStatus, keyof TransferStatus | 'shared'>>({
  online: BOOLEAN,
  pending: UINT,
  rejected: UINT,
  held: {
    write: (out, reason) => out.text(reason ?? ''),
    read: (input) => (input.text() || null) as HoldReason | null,
  },
  lastError: OPTIONAL_ERROR,
  version: TEXT,
  index: UINT,
  lastId: UINT,
  lastRejected: UINT,
  lastApplied: UINT,
});

/** Errors are compared by their text, because a retry produces a new object. */
export function isSameStatus(a: SharedStatus, b: SharedStatus): boolean {
  return (
    a.online === b.online &&
    a.pending === b.pending &&
    a.rejected === b.rejected &&
    a.held === b.held &&
    a.downloadProgress === b.downloadProgress &&
    a.uploadProgress === b.uploadProgress &&
    a.slowLink === b.slowLink &&
    (a.shared === b.shared || JSON.stringify(a.shared) === JSON.stringify(b.shared)) &&
    a.lastError?.message === b.lastError?.message
  );
}

export interface ListedWrite {
  readonly id: number;
  readonly time: number;
  readonly operation: Uint8Array;
  /** Encoded outcomes on the device and in the cluster. The latter is empty for a pending write. */
  readonly provisional: Uint8Array;
  readonly outcome: Uint8Array;
}

export interface ClientOutcome {
  readonly number: number;
  readonly index: number;
  readonly outcome: Uint8Array;
}

/** The argument and result of each request. Every result comes with the node's status. */
export interface Calls {
  /**
   * Applies and stores writes. The client numbers its writes, so that a retry finds them. `sentAt` is its wall clock.
   * Returns the provisional outcomes.
   */
  queue: [
    { client: string; first: number; sentAt: number; operations: readonly Uint8Array[] },
    readonly Uint8Array[],
  ];
  /**
   * Waits until the status differs from `version`, or one of the client's writes from `first` to `last` is settled.
   * Returns the outcomes up to `through`.
   */
  watch: [
    { version: string; client: string; first: number; last: number },
    { through: number; outcomes: readonly ClientOutcome[] },
  ];
  /** Returns a result page of the list `pending` or `rejected`, with ids above `after`. An empty page is the last. */
  list: [{ list: string; after: number }, readonly ListedWrite[]];
  dismiss: [{ id: number }, object];
  resume: [object, object];
  /** The id `through` keeps a retry from discarding later writes. */
  discard: [{ through: number }, object];
}

export interface Reply<T> {
  readonly status: NodeStatus;
  readonly value: T;
}

const NOTHING = record<object>({});

function reply<T>(layout: Layout<T>): Layout<Reply<T>> {
  return {
    write(out, { status, value }) {
      STATUS.write(out, status);
      layout.write(out, value);
      TRANSFER.write(out, status);
      if (status.shared) out.text(JSON.stringify(status.shared));
    },
    read(input) {
      const status = STATUS.read(input);
      const value = layout.read(input);
      const transfer = TRANSFER.read(input);
      const shared = input.remaining > 0 ? JSON.parse(input.text()) : undefined;
      return { status: { ...status, ...transfer, shared }, value };
    },
  };
}

export const CALLS: {
  readonly [K in keyof Calls]: readonly [Layout<Calls[K][0]>, Layout<Reply<Calls[K][1]>>];
} = {
  queue: [
    record({ client: TEXT, first: UINT, sentAt: UINT, operations: list(BLOB) }),
    reply(OUTCOMES),
  ],
  watch: [
    record({ version: TEXT, client: TEXT, first: UINT, last: UINT }),
    reply(
      record({
        through: UINT,
        outcomes: list(record<ClientOutcome>({ number: UINT, index: UINT, outcome: BLOB })),
      }),
    ),
  ],
  list: [
    record({ list: TEXT, after: UINT }),
    reply(
      list(
        record<ListedWrite>({
          id: UINT,
          time: UINT,
          operation: BLOB,
          provisional: BLOB,
          outcome: BLOB,
        }),
      ),
    ),
  ],
  dismiss: [record({ id: UINT }), reply(NOTHING)],
  resume: [NOTHING, reply(NOTHING)],
  discard: [record({ through: UINT }), reply(NOTHING)],
};

/** The error for something that cannot be queued. */
export function needsConnection(what: string, alternative: string = ''): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', `${what} cannot be queued in offline mode`, {
    hint: `${alternative && `${alternative}, or `}use node.online, which needs a connection to the cluster`,
  });
}

/** The error for any other write on a shared device. */
export function onlyActions(): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    'a shared device can write only by calling actions; nothing was applied',
    {
      hint: 'add an action to the sharing definition, and call it with client.act(name, args)',
    },
  );
}
