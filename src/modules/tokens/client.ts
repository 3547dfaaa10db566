/** `db.tokens`: what admins call. */
import { latePart } from '../../client/at-hand.ts';
import type { CallOptions } from '../../client/contract.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { Grant } from '../../wire/grant.ts';
import type { ListOptions } from '../../wire/module-operation.ts';

/** The rights, scope, limits and TTL of a new token. */
export interface TokenOptions extends Grant {
  /** The TTL in milliseconds. Default: the token is valid until it is revoked. */
  readonly ttlMs?: number | undefined;
}

/** A token without its secret, as listed by `Tokens.list`. */
export interface TokenEntry extends Grant {
  /** The unique name given at creation. */
  readonly name: string;
  /** The 12 characters that follow `qlt_` in the token. They identify the token and are not secret. */
  readonly id: string;
  /** The creation time in Unix milliseconds. */
  readonly createdAt: number;
  /** The expiry time in Unix milliseconds, or null if the token does not expire. */
  readonly expiresAt: number | null;
}

/** Token management, available as `db.tokens`. All methods require the `admin` right. */
export interface Tokens {
  /**
   * Creates a token. The client generates the secret and the cluster stores only a verifier, so the returned `token`
   * cannot be retrieved again. Throws `CONFLICT` if the name is in use.
   *
   * @example
   * const { token } = await db.tokens.create('reports', { rights: ['read'], tables: ['orders'] });
   */
  create(
    name: string,
    what: TokenOptions,
    options?: CallOptions,
  ): Promise<TokenEntry & { readonly token: string }>;
  /** Lists active tokens, ordered by name. */
  list(options?: ListOptions & CallOptions): Promise<TokenEntry[]>;
  /** Revokes a token and closes its connections and streams. Returns false if no token has this name. */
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
