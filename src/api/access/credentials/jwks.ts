/** Verifies JWTs against the JSON Web Key Set of an identity provider. */
import { createRemoteJWKSet, customFetch } from 'jose/jwks/remote';
import { jwtVerify } from 'jose/jwt/verify';
import type { JwtConfig, VerifyJwt } from '../../../config/jwt-config.ts';
import { QuorliteError } from '../../../wire/error.ts';

/** No HMAC algorithms, because the keys are public. */
const ALGORITHMS = ['RS', 'PS', 'ES']
  .flatMap((kind) => [256, 384, 512].map((bits) => kind + bits))
  .concat('EdDSA', 'Ed25519');
const KEYS_TTL_MS = 600_000;
const FETCH_TIMEOUT_MS = 3000;
/** Minimum interval between requests to the provider, even for unknown keys or during an outage. */
const COOLDOWN_MS = 2000;
/** Applies to `nbf`. The gate enforces `exp` exactly. */
const CLOCK_TOLERANCE_S = 30;
/** Error codes that indicate an invalid JWT, not a provider failure. */
const JWT_ERROR = /^ERR_(JWT|JWS|JOSE_(ALG|NOT)|JWKS_(NO|MULTIPLE)_MATCHING)/;

export function jwksVerifier({ jwksUrl, issuer, audience }: JwtConfig): VerifyJwt {
  let fetchedAt = -Infinity;
  const keys = createRemoteJWKSet(new URL(jwksUrl), {
    cacheMaxAge: KEYS_TTL_MS,
    cooldownDuration: COOLDOWN_MS,
    timeoutDuration: FETCH_TIMEOUT_MS,
    async [customFetch](url, options) {
      if (performance.now() - fetchedAt < COOLDOWN_MS)
        throw new Error('the previous attempt failed; retry shortly');
      fetchedAt = performance.now();
      return fetch(url, options);
    },
  });
  const rules = {
    issuer,
    audience,
    algorithms: ALGORITHMS,
    requiredClaims: ['exp', 'sub'],
    clockTolerance: CLOCK_TOLERANCE_S,
  };
  return async (jwt) => {
    try {
      return (await jwtVerify(jwt, keys, rules)).payload;
    } catch (error) {
      const { code, message } = error as Error & { code?: unknown };
      if (JWT_ERROR.test(String(code))) throw new QuorliteError('UNAUTHENTICATED', message);
      throw new QuorliteError(
        'NOT_READY',
        `cannot fetch the identity provider's keys: ${message}`,
        {
          hint: 'check jwt.jwksUrl in the node configuration',
        },
      );
    }
  };
}
