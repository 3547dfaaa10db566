/** What a remote client needs of its runtime. */
import type { Entropy, Timers } from '../../platform/contract.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import type { ErrorCode } from '../../wire/error.ts';
import type { Hashing } from './hashing.ts';

/** A link to a node. */
export interface ClientLink extends Link {
  /** The token goes along with what is sent, so that there is no challenge; the medium vouches for the node. */
  readonly carriesToken?: boolean | undefined;
}

/** Why a node takes nothing of a client, in the words of its API. */
export interface NodeProblem {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly hint?: string | undefined;
}

/** What the owner of such a link is told. */
export interface ClientLinkEvents extends LinkEvents {
  /** The node answered, and takes nothing of this client as it is. Comes instead of `closed` to who listens. */
  refused?(problem: NodeProblem): void;
}

/** Time and chance. */
export interface ClientClock {
  /** Milliseconds that never go back. */
  monotonicMs(): number;
  readonly timers: Timers;
  readonly entropy: Entropy;
}

/**
 * The clock, randomness and network access of a remote client. Simulations and tests replace it.
 */
export interface ClientRuntime extends ClientClock {
  /** Opens a link to a WebSocket URL; failures come as `closed`. */
  dial(url: string, events: ClientLinkEvents): ClientLink;
  /** Default: WebCrypto's, or JavaScript's where there is none. */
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
