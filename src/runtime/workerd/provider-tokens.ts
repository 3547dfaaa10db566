/**
 * Limits the JWTs of an identity provider to the standalone databases that their grant lists. All objects of a class have
 * the same provider, so its signature does not select one.
 */
import { holderOfClaims } from '../../api/access/credentials/claims.ts';
import { issuedBefore, predates } from '../../api/access/credentials/issue-time.ts';
import type { VerifyJwt } from '../../config/jwt-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { QuorliteError } from '../../util/error.ts';
import { coversAll, hasRight } from '../../wire/access/grant.ts';

export interface NamedDatabase {
  /** Undefined if the runtime does not pass it to the object. */
  readonly name: string | undefined;
  /** In Unix milliseconds. Null if it is not recorded. */
  readonly createdAt: number | null;
  hasName(name: string): boolean;
}

export function withListedTokens(
  resolved: ResolvedConfig,
  database: NamedDatabase,
): ResolvedConfig {
  const { jwt } = resolved;
  if (!jwt) return resolved;
  const verify: VerifyJwt = async (token, logger) => {
    const claims = await jwt.verify(token, logger);
    const holder = holderOfClaims(claims, jwt);
    const { databases = [], ...grant } = holder.grant;
    if (!hasRight(grant, 'admin') && !coversAll(databases, database.name ?? '')) {
      if (!databases.some(database.hasName)) throw notListed(jwt.claim);
      if (predates(holder, database.createdAt)) throw issuedBefore('UNAUTHENTICATED');
    }
    // Inside the object, its only database is `main`.
    return { ...claims, [jwt.claim]: grant };
  };
  return { ...resolved, jwt: { ...jwt, verify } };
}

function notListed(claim: string): QuorliteError {
  return new QuorliteError(
    'UNAUTHENTICATED',
    `it does not list this database: add its name to databases, in the claim "${claim}" or in jwt.defaultGrant`,
  );
}
