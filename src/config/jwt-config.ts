/** What `jwt` takes: an identity provider whose JWTs a node accepts. */
import type { Right } from '../wire/grant.ts';

/** The option `jwt`. */
export interface JwtConfig {
  /** Where the provider has its public keys: https, or http on loopback. */
  readonly jwksUrl: string;
  /** What `iss` and `aud` must be. */
  readonly issuer: string;
  readonly audience: string;
  /** The claim with rights, lists and limits; default `quorlite`. */
  readonly claim?: string | undefined;
  /** The most that a JWT may grant; default read and write. */
  readonly rights?: readonly Right[] | undefined;
}

/** What a JWT says. */
export type JwtClaims = { readonly [name: string]: unknown };

/** Checks signature, issuer, audience and times. Rejects with `UNAUTHENTICATED`, or `NOT_READY` without the provider's keys. */
export type VerifyJwt = (jwt: string) => Promise<JwtClaims>;

/** With defaults, and with its code. */
export interface ResolvedJwt extends JwtConfig {
  readonly claim: string;
  readonly rights: readonly Right[];
  readonly verify: VerifyJwt;
}
