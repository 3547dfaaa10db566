/** Types of the `jwt` option. */
import type { Logger } from '../platform/logger.ts';
import type { Grant, Right } from '../wire/access/grant.ts';

/** An identity provider whose JSON Web Tokens (JWTs) a node accepts. */
export interface JwtConfig {
  /** URL of the provider's public keys (JWKS). Must use HTTPS, except on a loopback address. Required unless `keys` is set. */
  readonly jwksUrl?: string | undefined;
  /**
   * Requests `jwksUrl` in place of the global `fetch`, for example through a service binding. The node caches the response
   * as usual.
   */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
  /** The provider's public keys in place of `jwksUrl`: a JSON Web Key Set, or its JSON. Update it when the provider rotates them. */
  readonly keys?: JsonWebKeySet | string | undefined;
  /** Required value of the `iss` claim. */
  readonly issuer: string;
  /** Required value of the `aud` claim, or of `audienceClaim`. With a list, any of its values is accepted. */
  readonly audience: string | readonly string[];
  /**
   * Name of the claim that must equal `audience`. Use `client_id` for Amazon Cognito, whose access tokens have no `aud`.
   * Default: `aud`.
   */
  readonly audienceClaim?: 'aud' | 'client_id' | 'azp' | undefined;
  /** A JWT must match all of these claims, such as `{ token_use: 'access' }`. */
  readonly requiredClaims?: ClaimValues | undefined;
  /** A JWT must match none of these claims, such as `{ is_anonymous: true }`. */
  readonly refusedClaims?: ClaimValues | undefined;
  /**
   * How long expired keys remain in use while the provider is unavailable, in milliseconds or as a duration such as `'6h'`.
   * At most seven days; 0 turns it off. Default: one hour.
   */
  readonly staleKeysMs?: number | string | undefined;
  /** Name of the claim that holds the rights, scopes and limits. Default: `quorlite`. */
  readonly claim?: string | undefined;
  /**
   * The rights that OAuth scopes grant to a JWT that lacks `claim`, such as `{ 'orders:write': ['write'] }`. List only
   * scopes that the provider never issues to a user who merely requests them. Default: none.
   */
  readonly scopes?: { readonly [scope: string]: readonly Right[] } | undefined;
  /**
   * The grant of every valid JWT that has neither `claim` nor one of `scopes`, such as `{ rights: ['sync'] }`.
   * Default: `sync` for a JWT with the scope `quorlite:sync`. Other JWTs are refused.
   */
  readonly defaultGrant?: Grant | undefined;
  /** The most that a JWT may grant. Here `write` also admits `sync`. Default: `read` and `write`. */
  readonly rights?: readonly Right[] | undefined;
}

/** Public keys in the format of RFC 7517. */
export interface JsonWebKeySet {
  /** One JSON Web Key for each signing key. */
  readonly keys: readonly object[];
}

/**
 * Values of claims, by name. A list matches any of its values, and `'*'` every claim that is present. An object describes
 * the members of a nested claim.
 */
export interface ClaimValues {
  readonly [name: string]:
    | string
    | number
    | boolean
    | readonly (string | number | boolean)[]
    | ClaimValues;
}

export type JwtClaims = { readonly [name: string]: unknown };

/** A provider's key set, and when it was fetched, in milliseconds since the Unix epoch. */
export interface FetchedKeys {
  readonly json: string;
  readonly date: number;
}

/** Keeps a provider's keys across restarts of a node. Its methods never throw. */
export interface KeyStore {
  load(): FetchedKeys | null;
  /** Does nothing if it has these keys already. */
  save(keys: FetchedKeys): void;
}

/** Checks signature, issuer, audience, claims and times. Rejects with `UNAUTHENTICATED`, or `NOT_READY` without the provider's keys. */
export type VerifyJwt = (jwt: string, logger?: Logger, store?: KeyStore) => Promise<JwtClaims>;

/** The validated options, with defaults and a verifier. */
export interface ResolvedJwt extends JwtConfig {
  readonly claim: string;
  readonly rights: readonly Right[];
  readonly verify: VerifyJwt;
}
