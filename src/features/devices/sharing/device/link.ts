/** The connection of a shared device to its cluster. It uses callbacks, so that the simulator can implement it. */
import type { LinkStatus } from '../../../../flow/contract.ts';
import type { Callback } from '../../../../node/contract.ts';

/**
 * Each call is one attempt. The device retries with its own backoff, and has at most one pull and one upload in flight.
 * The link renews its token, changes to another URL after a failure, and fails a request that makes no progress.
 *
 * A call returns a function that cancels it, after which `done` is not called. `done` is never called synchronously.
 */
export interface SyncLink {
  /** The subject of the token, as soon as it is known. No server has verified it. */
  readonly subject: string | null;
  /** Whether the token function has since returned a token of another subject. */
  readonly hasOtherUser?: boolean | undefined;
  /** Null before the first response. `receivedBytes` and `expectedBytes` describe the pull in flight, and are 0 if unknown. */
  readonly status: LinkStatus | null;
  /**
   * Sends an encoded pull, and returns the whole encoded response.
   *
   * With `waits`, the device is up to date, and the call should end only when there may be news. A server holds such a
   * request. For a Durable Object, the link holds it until there has been a signal since the previous pull was sent.
   */
  pull(request: Uint8Array, waits: boolean, done: Callback<Uint8Array>): () => void;
  /** Sends an encoded `upload` operation, and returns its encoded outcome. */
  upload(operation: Uint8Array, done: Callback<Uint8Array>): () => void;
  /** The network is back: ends the link's own backoffs. */
  wake(): void;
  close(): void;
}
