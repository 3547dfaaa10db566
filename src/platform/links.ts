/**
 * Links: ordered, message-preserving connections between processes (a WebSocket, a MessagePort, a
 * virtual link). A link may close at any time, and messages in flight are then lost.
 */

/** An ordered, message-oriented connection between two processes, such as a WebSocket. */
export interface Link {
  /**
   * Sends one message. Never throws, and does nothing after `close`. The caller must not modify the bytes afterwards.
   * They may be a view of a larger buffer, so an implementation must not transfer that buffer.
   */
  send(bytes: Uint8Array): void;
  /** The number of bytes passed to `send` that have not left this process yet, as far as the runtime knows. */
  readonly bufferedBytes: number;
  /**
   * Closes the link after sending the buffered messages. `reason` (at most 120 bytes) reaches the peer if the transport
   * supports it. The caller receives no further events, not even `closed`.
   */
  close(reason?: string): void;
  /**
   * Closes the link as soon as it has received more than `bytes` in total, even within an incomplete message. Null
   * removes the limit. This bounds the memory that an unauthenticated peer can use.
   */
  limitIncoming?(bytes: number | null): void;
}

/** The event handlers of a link. No event follows `closed`. */
export interface LinkEvents {
  /** Called when an outgoing link has opened. Not called for incoming links. */
  opened(): void;
  /** Called for each incoming message. The handler owns the bytes. */
  message(bytes: Uint8Array): void;
  /**
   * Reports how many bytes of an incomplete message the transport holds, whenever that changes. Only transports that
   * assemble messages themselves call it.
   */
  receiving?(bytes: number): void;
  /** Called when the send buffer is empty. Not every transport reports this. */
  drained?(): void;
  /** Called when the peer has closed the link or the connection has failed. */
  closed(reason: string): void;
  /** Called instead of `closed`, if defined, when the peer responded but refused the connection. */
  refused?(problem: LinkProblem): void;
}

/** The reason why a peer refused a link. */
export interface LinkProblem {
  /** A description of the problem. */
  readonly detail: string;
  /** How to fix the problem. */
  readonly hint?: string | undefined;
}

/** Opens outgoing links. */
export interface Dialer {
  /**
   * Starts connecting to the Raft endpoint under `url`. A failure is reported through `closed`, never before this
   * method returns.
   */
  dial(url: string, events: LinkEvents): Link;
}
