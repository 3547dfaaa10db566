/** What a door of a node knows of access: the gate gives a caller for a token, and all work is done through that caller. */
import type { NodeService } from '../../node/contract.ts';
import type { QuorliteError } from '../../wire/error.ts';
import type { Grant, Right } from '../../wire/grant.ts';
import type { TokenVerifier } from '../../wire/token-proof.ts';

/** Whose a token is, and what it grants. */
export interface Holder {
  /** `open`: the node asks for no token. */
  readonly kind: 'open' | 'secret' | 'token' | 'jwt';
  readonly name: string;
  readonly id: string;
  readonly grant: Grant;
  /** Milliseconds since 1970. */
  readonly expiresAt: number | null;
}

/** Somebody who was let in. */
export interface Caller {
  /** Name of the token, for people. */
  readonly name: string;
  /** Differs for any two tokens, also of one name: what a door keeps between requests belongs to it. A renewed JWT keeps its id. */
  readonly id: string;
  readonly holder: Holder;
  /** The node as this caller may use it: every call is checked, narrowed, counted and audited. */
  readonly service: NodeService;
  /** Throws `FORBIDDEN` without that right, `UNAUTHENTICATED` when the token has ended. `what` is for the audit. */
  needs(right: Right, what?: string): void;
  /** Audits what an admin does beside the service. */
  did(what: string): void;
  /** Counts a WebSocket; returns how to end that. Throws `RATE_LIMITED`. */
  connect(): () => void;
  /** Calls back once when the token is revoked or expires, never before this returns; returns how to withdraw that. */
  onEnd(listener: (error: QuorliteError) => void): () => void;
}

/** The one place that turns tokens into callers. */
export interface Gate {
  /** False when everybody is let in (loopback without secrets). */
  readonly required: boolean;
  readonly auditsReads: boolean;
  /** Who holds `token`; a promise only when somebody has to be asked. Fails with `UNAUTHENTICATED`, `RATE_LIMITED`, `NOT_READY`. */
  admit(token: string | null, connection?: object): Caller | Promise<Caller>;
  /** The same in a handshake: `identity` is the id of a token or a JWT, `isProved` checks the proof. */
  prove(identity: string, isProved: (verifier: TokenVerifier) => boolean): Promise<Caller>;
  /** Who has proved the API secret; where none is asked for, everybody. */
  readonly owner: Caller;
  /** A token for a URL, which stands for `caller` for one minute. */
  ticketFor(caller: Caller): { readonly token: string; readonly expiresAt: number };
  /** Who holds such a one. */
  redeem(ticket: string): Promise<Caller>;
  /** Resolves when a request may be told `RATE_LIMITED`, which in a flood is late; undefined when it may at once. */
  refusalTurn(): Promise<void> | undefined;
}

/** How long a token is in force. */
export interface Lifetime {
  /** Whether it was revoked or has expired, as far as this node knows. */
  hasEnded(): boolean;
  /** Calls back when this node knows of all but the last seconds, mostly at once. */
  whenSure(done: (error: QuorliteError | null) => void): void;
  onEnd: Caller['onEnd'];
}
