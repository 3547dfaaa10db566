/**
 * Access control interfaces. The gate authenticates a token as a `Caller`, and every endpoint
 * reaches the node through that caller.
 */

import type { Callback, NodeService } from '../../node/contract.ts';
import type { PullCall } from '../../node/pull-contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { Grant, Right } from '../../wire/access/grant.ts';
import type { TokenVerifier } from '../../wire/access/token-proof.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { ApiPools } from './pools.ts';

/** The identity and grant of a token. */
export interface Holder {
  /** `open` means that the node requires no token. */
  readonly kind: 'open' | 'secret' | 'token' | 'jwt';
  readonly name: string;
  readonly id: string;
  readonly grant: Grant;
  /** See `StoredToken`. */
  readonly databaseIds?: readonly DatabaseId[] | undefined;
  /** The `iat` of a JWT whose claim names a database, in seconds. */
  readonly issuedAt?: number | undefined;
  /** Milliseconds since the Unix epoch. */
  readonly expiresAt: number | null;
}

/** An authenticated client. */
export interface Caller {
  /** Display name of the token. */
  readonly name: string;
  /**
   * Unique per token, even if names repeat. It owns the state that an endpoint retains between
   * requests. A renewed JWT has the same id.
   */
  readonly id: string;
  readonly holder: Holder;
  /** The name under which shared pools charge it: `id`, or `ADMIN`. */
  readonly poolOwner: string;
  /** It has the `sync` right and no other, so it lacks `read`. */
  readonly isSyncOnly?: boolean;
  /**
   * The node service, with this caller's rights, scopes, limits and auditing applied to every call.
   */
  readonly service: NodeService;
  /**
   * Throws `FORBIDDEN` without the right, or `UNAUTHENTICATED` if the token is no longer valid.
   * `what` and `database` name the operation in the audit log.
   */
  needs(right: Right, what?: string, database?: string): void;
  /**
   * Resolves when `needs` knows of every revocation so far, which requires a majority. Fails with `NOT_READY`. Only stored
   * tokens can be revoked, so other callers may lack it.
   */
  learnRevocations?(): Promise<void>;
  /** Pulls as the subject of its JWT, and returns a cancel function. Every caller with the `sync` right has it. */
  pull?(call: Omit<PullCall, 'subject' | 'user'>, done: Callback<Uint8Array>): () => void;
  /** Audits an admin operation that does not go through `service`. */
  audit(what: string): void;
  /**
   * Counts a WebSocket against the token's quota, and the share of the database in its URL. Returns a release
   * function. Throws `RATE_LIMITED` or `OVERLOADED`, and `FORBIDDEN` without `right`, which defaults to `read`.
   */
  connect(database?: string, right?: Right): () => void;
  /**
   * Calls `listener` once, never synchronously, when the token is revoked or expires. Returns an
   * unsubscribe function.
   */
  onEnd(listener: (error: QuorliteError) => void): () => void;
}

/** Authenticates tokens. It is the only source of callers. */
export interface Gate {
  /** False if the node requires no token (loopback without secrets). */
  readonly required: boolean;
  readonly auditsReads: boolean;
  readonly pools: ApiPools;
  /**
   * Authenticates `token`. Returns a promise only if the result is not cached. Fails with
   * `UNAUTHENTICATED`, `RATE_LIMITED` or `NOT_READY`.
   */
  admit(token: string | null, connection?: object): Caller | Promise<Caller>;
  /**
   * Authenticates a handshake. `identity` is a token id or a JWT, and `isProved` checks the
   * client's proof.
   */
  prove(identity: string, isProved: (verifier: TokenVerifier) => boolean): Promise<Caller>;
  /** The caller for the API secret, or for every client if the node requires no token. */
  readonly owner: Caller;
  /** Issues a ticket: a token for use in a URL that represents `caller` in this cluster for one minute. */
  ticketFor(caller: Caller): Promise<{ readonly token: string; readonly expiresAt: number }>;
  /** Authenticates a ticket. */
  redeem(ticket: string): Promise<Caller>;
  /**
   * Resolves when a `RATE_LIMITED` response may be sent, which is delayed under a flood. Undefined
   * if there is no delay.
   */
  refusalDelay(): Promise<void> | undefined;
}

/** The validity period of a token. */
export interface Lifetime {
  /** Whether the token was revoked or has expired, according to this node's state. */
  hasEnded(): boolean;
  /**
   * Calls back when this node has applied all but the last few seconds of revocations; usually
   * synchronously. With `isExact`, it must have applied all of them, which needs a majority.
   */
  whenCurrent(done: (error: QuorliteError | null) => void, isExact?: boolean): void;
  onEnd: Caller['onEnd'];
}
