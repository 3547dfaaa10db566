/**
 * How long a Hrana stream waits for its next HTTP request, and a silent WebSocket stays open. How many SQL texts a client may
 * store, how large a batch may be, and how much it may send before its greeting. The other bounds are the node's own (`config/limits.ts`).
 */

/** A stream that holds something is forgotten after so long without a request, milliseconds. */
export const STREAM_IDLE_MS = 60_000;
/** A WebSocket is closed after so long without a message, at least: the protocol has no pings. Milliseconds. */
export const SOCKET_IDLE_MS = 600_000;
/** Texts that one stream or WebSocket may store. */
export const MAX_STORED_TEXTS = 1024;
/** Their characters together. */
export const MAX_STORED_CHARS: number = 4 * 1024 * 1024;
/** Bytes of a greeting. */
export const MAX_HELLO_BYTES: number = 16 * 1024;
/** Steps of a batch, statements of a script, requests of a pipeline. */
export const MAX_STEPS = 200_000;
/** Characters of stored SQL that the steps of one batch may stand for. */
export const MAX_BATCH_CHARS: number = 64 * 1024 * 1024;
