/** `db.tokens`: what admins call. */
import { latePart } from '../../client/at-hand.ts';
import type { CallOptions } from '../../client/contract.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { Grant } from '../../wire/grant.ts';
import type { ListOptions } from '../../wire/module-operation.ts';

/** What a new token may do, and for how long. */
export interface TokenOptions extends Grant {
  /** Absent: until it is revoked. */
  readonly ttlMs?: number | undefined;
}

/** A token in a list. */
export interface TokenEntry extends Grant {
  readonly name: string;
  /** The 12 characters behind `qlt_`, which are no secret. */
  readonly id: string;
  /** Milliseconds since 1970. */
  readonly createdAt: number;
  readonly expiresAt: number | null;
}

/** The tokens of a cluster. */
export interface Tokens {
  /**
   * Makes a token. It is made here, and never shown again: the cluster keeps only what checks it.
   *
   * @example
   * const { token } = await db.tokens.create('reports', { rights: ['read'], tables: ['orders'] });
   */
  create(
    name: string,
    what: TokenOptions,
    options?: CallOptions,
  ): Promise<TokenEntry & { readonly token: string }>;
  /** Those in force, by their names. */
  list(options?: ListOptions & CallOptions): Promise<TokenEntry[]>;
  /** Ends a token, with its connections and streams. False when there was none. */
  revoke(name: string, options?: CallOptions): Promise<boolean>;
}

/** See `Tokens`. Few clients use them: their code is loaded with the first call. */
export function createTokens({ write }: ModuleCalls): Tokens {
  const late = async (): Promise<Tokens> =>
    (await latePart('tokens', () => import('./late.ts'))).tokenCalls(write);
  return {
    create: async (...args) => (await late()).create(...args),
    revoke: async (...args) => (await late()).revoke(...args),
    list: async (...args) => (await late()).list(...args),
  };
}
