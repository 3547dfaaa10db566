/**
 * Derives a grant from a JWT's `quorlite` claim, or else from the scopes in `jwt.scopes`, or else from
 * `jwt.defaultGrant`, or else from the scope `quorlite:sync`. The grant may not exceed `jwt.rights`.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import type { JwtClaims, ResolvedJwt } from '../../../config/jwt-config.ts';
import { badRequest } from '../../../util/error.ts';
import {
  hasRight,
  JWT_RIGHTS,
  type Right,
  readGrant,
  surplusRight,
} from '../../../wire/access/grant.ts';
import type { Holder } from '../contract.ts';
import { issueTimeOf } from './issue-time.ts';

/** UTF-8 would give malformed subjects the same bytes, and SQL functions stop at a NUL. */
export function isUserSubject(sub: string): boolean {
  return sub !== '' && sub.length <= 255 && sub.isWellFormed() && !sub.includes('\0');
}

/** Throws `BAD_REQUEST` if the claims grant nothing or too much. */
export function holderOfClaims(claims: JwtClaims, config: ResolvedJwt): Holder {
  const { sub, exp, scope, scp } = claims;
  if (typeof sub !== 'string' || sub.length > 255)
    throw badRequest('sub must be a string of at most 255 characters');
  const rights = rightsOfScopes(scope ?? scp, config);
  const { [config.claim]: given = rights.length === 0 ? config.defaultGrant : undefined } = claims;
  if (given === undefined && rights.length === 0) {
    throw badRequest(
      `it has neither the claim "${config.claim}" nor a scope that grants a right: map its scope in jwt.scopes, or set jwt.defaultGrant`,
    );
  }
  const grant = readGrant(given === undefined ? { rights } : given);
  if (hasRight(grant, 'sync') && !isUserSubject(sub))
    throw badRequest(
      'the sync right requires a sub that is not empty, and is valid Unicode without NUL',
    );
  const surplus = surplusRight(grant, config.rights);
  if (surplus !== undefined)
    throw badRequest(`jwt.rights of this node does not include ${surplus}`);
  // The id includes the grant, so that a narrower JWT cannot read results retained for a wider one.
  // Stored sessions and keys have ids that were computed without the scope of `sync`.
  const hashed =
    given === undefined ? { rights: rights.filter((right) => right !== 'sync') } : grant;
  const hash = sha256(new TextEncoder().encode(JSON.stringify([sub, hashed])));
  const id = `jwt:${bytesToHex(hash.subarray(0, 16))}`;
  const expiresAt = Math.floor(Number(exp) * 1000);
  // The names in `jwt.defaultGrant` are the operator's, who means their current databases.
  const issuedAt = given === config.defaultGrant ? undefined : issueTimeOf(claims, grant);
  return { kind: 'jwt', name: sub, id, grant, issuedAt, expiresAt };
}

/** A user can often request any scope, so only the operator's mapping grants more than `sync`. */
function rightsOfScopes(claim: unknown, config: ResolvedJwt): Right[] {
  const scopes = [claim]
    .flat()
    .flatMap((one) => (typeof one === 'string' ? one.split(/[ ,]/) : []));
  const rights = Object.entries(config.scopes ?? {})
    .filter(([scope]) => scopes.includes(scope))
    .flatMap(([, granted]) => granted);
  // Cognito names a scope after its resource server, with a slash.
  const hasCognitoSync = config.audienceClaim === 'client_id' && scopes.includes('quorlite/sync');
  const hasSync = scopes.includes('quorlite:sync') || hasCognitoSync;
  if (hasSync && config.defaultGrant === undefined) rights.push('sync');
  return JWT_RIGHTS.filter((right) => rights.includes(right));
}
