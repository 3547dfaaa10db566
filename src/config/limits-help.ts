/**
 * What each limit of a node bounds, in words, for templates and documents. They stand apart from the limits because
 * those are part of every bundle.
 */
import type { LimitName } from './limits.ts';

/** By name. */
export const LIMIT_HELP: { readonly [N in LimitName]: string } = {
  maxBodyBytes: 'body of one HTTP request or one message of a client',
  maxNesting: 'depth of JSON in a request',
  maxPendingWrites: 'writes accepted and not yet answered',
  maxPendingBytes: 'operations accepted and not yet answered',
  maxBatchCommands: 'commands joined into one log entry',
  maxBatchBytes: 'operations joined into one log entry (a larger one goes alone)',
  applyGatherMs:
    'time that a follower gathers committed entries which nobody waits for; 0 applies each as it comes',
  sendGatherMs:
    'time that a busy leader gathers entries for followers which a majority does not need; 0 sends each to all at once',
  maxPendingReads: 'reads waiting for a leader or an index',
  maxRunningReads: 'reads beyond their first slice, each with up to maxReadBytes',
  maxClientReads: 'those of one connection; its others wait',
  maxInboxBytes: 'messages of peers received and not yet taken in; more are dropped',
  maxConnections: 'open client sockets',
  maxOpenStreams: 'open row streams, exports and feeds',
  maxClientRequests: 'requests of one WebSocket that run at a time',
  maxClientStreams: 'row streams and exports of one WebSocket',
  maxClientBufferBytes:
    'answers that a client has not taken yet; beyond, its next requests are refused or wait; eight times as much for all of HTTP, then the slowest are cut',
  maxObservers: 'observers that this node feeds at a time',
  readDeadlineMs: 'engine time of one read',
  readSliceMs: 'engine time of one slice of a read before others have their turn',
  readerThreads:
    'long reads in threads at a time, fewer than processors; 0: no threads, for writes that take long neither',
  maxReadRows: 'rows of one answer (a stream has no such limit)',
  maxReadBytes: 'rows of one answer (a stream has no such limit)',
  maxReadMemoryBytes: 'engine memory of all reads that run together',
  transactionIdleMs: 'time between two calls of an interactive transaction',
  transactionMs: 'time that an interactive transaction may be open',
  maxTransactions: 'interactive transactions that are open or wait for the write lock',
  pinIdleMs: 'time that an idle reader may hold its snapshot',
  pinMs: 'time that any reader may hold its snapshot',
  maxPinBytes: 'old pages held by readers; the oldest ends with SNAPSHOT_TOO_OLD',
  requestTimeoutMs: 'wait of a request that names no timeout of its own',
  maxRequestTimeoutMs: 'longest timeout that a request may name',
  shutdownMs: 'draining at shutdown before connections are cut',
  headersMs: 'receiving the headers of a request',
  snapshotChunkBytes: 'one chunk of a snapshot or an export',
  maxFrameBytes: 'one message between nodes',
  maxPeerQueueBytes: 'messages waiting for the connection to one peer',
  maxSnapshotQueueBytes: 'snapshot chunks waiting for the connection to one peer',
  maxAppendBytes: 'entries in one message to a follower',
  maxInflightMessages: 'messages to a follower not yet acknowledged',
  maxInflightBytes: 'entries to a follower not yet acknowledged',
  maxUncommittedBytes: 'entries proposed and not yet committed',
  maxApplyBytes: 'committed entries applied before others have their turn',
  maxPageBytes: 'database pages when all are in memory (pageCacheBytes = 0), old versions included',
  pageCacheBytes:
    'page memory of a database that may be larger than it; 0 keeps all pages in memory; a server with a data folder that is not told takes a quarter of the memory that its machine or container has',
};
