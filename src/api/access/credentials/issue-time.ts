/** A name in a JWT means the database that had this name when the JWT was issued, and no later one. */
import type { JwtClaims } from '../../../config/jwt-config.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import type { Grant } from '../../../wire/access/grant.ts';
import { MAIN } from '../../../wire/databases.ts';
import type { Holder } from '../contract.ts';

/** In the year 5138. Any current time in milliseconds exceeds it. */
const LAST_SECOND = 1e11;

/** Undefined if the grant names no database that can be deleted. Throws `BAD_REQUEST`. */
export function issueTimeOf(
  { iat, exp }: JwtClaims,
  { databases = [] }: Grant,
): number | undefined {
  if (databases.every((name) => name === MAIN || name.endsWith('*'))) return undefined;
  if (typeof iat !== 'number')
    throw badRequest('it names a database, so it needs the claim iat: add the time of issue');
  if (iat <= Math.min(Number(exp), LAST_SECOND)) return iat;
  throw badRequest('its claim iat is in the future: set it to the time of issue, in seconds');
}

/** Most providers round `iat` down to a second, so the rest of that second counts as its time. */
export function predates({ issuedAt }: Holder, createdAt: number | null): boolean {
  if (issuedAt === undefined || createdAt === null) return false;
  return Math.floor(issuedAt) < Math.floor(createdAt / 1000);
}

/** With either code, a client asks its token function for another JWT. */
export function issuedBefore(code: 'FORBIDDEN' | 'UNAUTHENTICATED'): QuorliteError {
  return new QuorliteError(
    code,
    'the JWT was issued before this database was created: get a new JWT',
  );
}
