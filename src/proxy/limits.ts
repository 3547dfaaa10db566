/**
 * How often the proxy asks its nodes who leads, and when it takes a silent one for dead. How much of a request it keeps in
 * order to repeat it, and how much may wait for a slow socket. How far behind its own copy may be.
 */
const KIB = 1024;
const MIB = 1024 * KIB;

/** Pause between two probes of a node, milliseconds. */
export const PROBE_MS = 200;
/** A node whose probe has no answer after so many milliseconds gets no new requests. */
export const SILENT_MS = 1_500;
/** Pause between two questions for the members, milliseconds. */
export const MEMBERS_MS = 10_000;
/** Idle connections to nodes are closed before any node would do that, milliseconds. */
export const IDLE_MS = 5_000;
/** Bytes of one request that are kept; a longer one is streamed, and sent once. */
export const KEPT_BYTES: number = MIB;
/** Bytes kept of all HTTP requests together; beyond, they are streamed. */
export const ALL_KEPT_BYTES: number = 64 * MIB;
/** Bytes of a body that is parsed to see how fresh its rows must be; a longer one goes to the leader. */
export const PARSED_BYTES: number = 64 * KIB;
/** Bytes that may wait for a WebSocket before its sources are paused. */
export const BUFFERED_BYTES: number = MIB;
/** Bytes that a client may send before a node has welcomed it. */
export const LOGIN_BYTES: number = 64 * KIB;
/** Time for a login, milliseconds. */
export const LOGIN_MS = 10_000;
/** Pause before a WebSocket whose node for reads was lost gets another one, milliseconds. */
export const READER_PAUSE_MS = 1_000;
/** A copy that is further behind is not used, milliseconds. */
export const COPY_LAG_MS = 3_000;
/** How long a node's word holds that a caller may read the copy, milliseconds. */
export const ADMITTED_MS = 1_000;
/** Callers that are asked about in that time; the reads of further ones go to the cluster. */
export const ADMITTED_CALLERS = 256;
