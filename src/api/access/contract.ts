/** What a door of a node knows of access: the gate gives a caller for a token, and all work is done through that caller. */
import type { NodeService } from '../../node/contract.ts';
import type { QuorliteError } from '../../wire/error.ts';
import type { Role } from '../../wire/module-operation.ts';

/** Somebody who was let in. */
export interface Caller {
  /** Name of the token, for people. */
  readonly name: string;
  /** Differs for any two tokens, also of one name: what a door keeps between requests belongs to it. */
  readonly id: string;
  /** The node as this caller may use it: every call is checked, narrowed, counted and audited. */
  readonly service: NodeService;
  /** Throws `FORBIDDEN` without that right, `UNAUTHENTICATED` when the token has ended. */
  needs(right: Role): void;
  /** Calls back once when the token is revoked or expires; returns how to withdraw that. */
  onEnd(listener: (error: QuorliteError) => void): () => void;
}

/** The one place that turns tokens into callers. */
export interface Gate {
  /** False when everybody is let in (loopback without secrets). */
  readonly required: boolean;
  /** Who holds `token`; a promise only when somebody has to be asked. Fails with `UNAUTHENTICATED` or `RATE_LIMITED`. */
  admit(token: string | null): Caller | Promise<Caller>;
}
