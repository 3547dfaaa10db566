/**
 * Frame types of the client protocol. Append only. Import them as `StreamFrame`; bundlers inline
 * separate constants.
 */

/** Client: supported versions, token id and nonce. */
export const hello = 1;
/** Server: chosen version, nonce and key derivation parameters. */
export const challenge = 2;
/** Client: proof that it knows the token. */
export const proof = 3;
/** Server: proof that it knows the verifier, and the connection's limits. */
export const welcome = 4;
/** Server: the leader and the members. */
export const leader = 8;
/** Either side. The other responds with `pong`. */
export const ping = 9;
export const pong = 10;
/**
 * Server: it is shutting down. Running requests complete, and new ones should go to another node.
 */
export const goodbye = 11;
/** Server: a long write runs, so timeouts marked with `RESTARTS` start again. Sent only to a client that has used that mark. */
export const waiting = 12;
/** Client: a write operation, applied at most once. */
export const write = 16;
/** Client: a read. */
export const query = 17;
/** Client: an infrequent request, with JSON arguments. */
export const call = 18;
/** Client: cancels a request. */
export const cancel = 19;
/** Client: grants flow control credit for rows or chunks. */
export const credit = 20;
/** Client: starts following the log as an observer (see `observe.ts`). */
export const observe = 21;
/** Client: starts a call that is one HTTP request (see `single-call.ts`). */
export const single = 22;
/** Response to `write`. */
export const outcome = 32;
/** Response to `query`. */
export const result = 33;
/** First response to a streaming `query`. `rows` frames follow. */
export const columns = 34;
/** Rows of a stream. */
export const rows = 35;
/** Response to `call`. */
export const reply = 36;
/** Bytes of an export. An empty chunk marks the end. */
export const chunk = 37;
/** The request failed. With request id 0, the connection failed and is closed. */
export const error = 38;
/** Part of the response to `observe`. */
export const feed = 39;
/** Response to `single`. */
export const admission = 40;
