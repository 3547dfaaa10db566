/** What the claims of a JWT grant: what its claim `quorlite` says, else its scopes `quorlite:RIGHT`; never more than `jwt.rights`. */
import { sha256 } from '@noble/hashes/sha2.js';
import type { JwtClaims, ResolvedJwt } from '../../../config/jwt-config.ts';
import { badRequest } from '../../../wire/error.ts';
import { hasRight, RIGHTS, readGrant } from '../../../wire/grant.ts';
import { hexOf } from '../../../wire/hex.ts';
import type { Holder } from '../contract.ts';

/** Throws `BAD_REQUEST` for claims that grant nothing, or too much. */
export function holderOfClaims(claims: JwtClaims, config: ResolvedJwt): Holder {
  const { sub, exp, scope, scp, [config.claim]: given } = claims;
  if (typeof sub !== 'string' || sub.length > 255)
    throw badRequest('sub must be a string of at most 255 characters');
  const scopes = [scope ?? scp]
    .flat()
    .flatMap((one) => (typeof one === 'string' ? one.split(/[ ,]/) : []));
  const rights = RIGHTS.filter((right) => scopes.includes(`quorlite:${right}`));
  if (given === undefined && rights.length === 0) {
    throw badRequest(
      `it has neither the claim "${config.claim}" nor a scope such as quorlite:read`,
    );
  }
  const grant = readGrant(given === undefined ? { rights } : given);
  const surplus = grant.rights.find((right) => !hasRight(config, right));
  if (surplus !== undefined)
    throw badRequest(`jwt.rights of this node does not include ${surplus}`);
  // With the grant: a narrower JWT must not get at the results that are kept for a wider one.
  const hash = sha256(new TextEncoder().encode(JSON.stringify([sub, grant])));
  const id = `jwt:${hexOf(hash.subarray(0, 16))}`;
  return { kind: 'jwt', name: sub, id, grant, expiresAt: Math.floor(Number(exp) * 1000) };
}
