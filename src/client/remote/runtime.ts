/** The interfaces between a remote client and its runtime. */
import type { Codec, Entropy, Timers } from '../../platform/contract.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import type { ErrorCode, QuorliteError } from '../../util/error.ts';
import type { Hashing } from './hashing.ts';

export interface ClientLink extends Link {
  /**
   * Whether every message carries the token. There is no challenge then, and the transport
   * authenticates the node.
   */
  readonly carriesToken?: boolean | undefined;
  /** Whether it is a channel in memory, which needs no pacing, fragments or compression. */
  readonly isLocal?: boolean | undefined;
  /** Whether it is sending a large message whose progress it cannot see. */
  readonly isUploading?: boolean | undefined;
}

/** The reason why a server rejects a client, in the error format of the HTTP API. */
export interface NodeProblem {
  readonly code: ErrorCode;
  readonly detail: string;
  /** Set only if the response came from Quorlite. */
  readonly retryable?: boolean | undefined;
  readonly hint?: string | undefined;
}

export interface ClientLinkEvents extends LinkEvents {
  /**
   * The server responded and rejected this client. If present, it is called instead of `closed`.
   */
  refused?(problem: NodeProblem): void;
  /** The runtime threw an exception that is not a network error. If present, it is called instead of `closed`. */
  threw?(error: unknown): void;
  /** A step before the handshake has finished, such as fetching a pinned CA or a refused WebSocket upgrade. */
  advanced?(): void;
  /** The shortest round trip so far, or 0. */
  rttMs?(): number;
}

export interface ClientClock {
  /** Monotonic time in milliseconds. */
  monotonicMs(): number;
  readonly timers: Timers;
  readonly entropy: Entropy;
}

/**
 * The clock, randomness and network access of a remote client. Simulations and tests replace it.
 */
export interface ClientRuntime extends ClientClock {
  /**
   * Opens a link to a WebSocket URL. Failures are reported through `closed`. `token` is for a link
   * that carries it with every message.
   */
  dial(url: string, events: ClientLinkEvents, token?: string): ClientLink;
  /** Pending timers keep no process alive, so the timer for deadlines may stay set between calls. */
  readonly keepsTimers?: boolean | undefined;
  /** The time zone of `'localtime'`. Default: UTC. */
  readonly timeZone?: string | undefined;
  /** Rewords the error of a call that has timed out while its node was silent or unreachable. */
  readonly explainSilence?: ((error: QuorliteError) => QuorliteError) | undefined;
  readonly codec?: Codec | undefined;
  /** Default: WebCrypto, or a JavaScript implementation where it is missing. */
  readonly findHashing?: (() => Promise<Hashing>) | undefined;
}

/** A number from 0 (inclusive) to 1 (exclusive). */
export function randomFraction(entropy: Entropy): number {
  const bytes = new Uint8Array(4);
  entropy.fill(bytes);
  return new DataView(bytes.buffer).getUint32(0, true) / 4_294_967_296;
}

/** 53 random bits, never 0. */
export function randomId(entropy: Entropy): number {
  return (Math.floor(randomFraction(entropy) * 2 ** 21) + randomFraction(entropy)) * 2 ** 32 || 1;
}

/** How a device with shared data reaches its cluster. */
export interface SyncNetwork {
  readonly fetch: typeof fetch;
  /** Returns a standard WebSocket that is connecting, or a promise of one. */
  openSocket(url: string, protocols: string[], signal: AbortSignal): unknown;
}
