/** Checks JWTs against the keys of an identity provider: which algorithms, how long keys are kept, how often the provider is asked. */
import { createRemoteJWKSet, customFetch } from 'jose/jwks/remote';
import { jwtVerify } from 'jose/jwt/verify';
import type { JwtConfig, VerifyJwt } from '../../../config/jwt-config.ts';
import { QuorliteError } from '../../../wire/error.ts';

/** None with a shared secret: the keys are public. */
const ALGORITHMS = ['RS', 'PS', 'ES']
  .flatMap((kind) => [256, 384, 512].map((bits) => kind + bits))
  .concat('EdDSA', 'Ed25519');
const KEYS_MS = 600_000;
const FETCH_MS = 3000;
/** Neither unknown keys nor a provider that is away cause more than one request in this time. */
const COOLDOWN_MS = 2000;
/** For `nbf`; the gate goes by `exp` to the second. */
const CLOCK_TOLERANCE_S = 30;
/** What is wrong with a JWT rather than with the provider. */
const OF_THE_JWT = /^ERR_(JWT|JWS|JOSE_(ALG|NOT)|JWKS_(NO|MULTIPLE)_MATCHING)/;

/** See the file's comment. */
export function jwksVerifier({ jwksUrl, issuer, audience }: JwtConfig): VerifyJwt {
  let askedAt = -Infinity;
  const keys = createRemoteJWKSet(new URL(jwksUrl), {
    cacheMaxAge: KEYS_MS,
    cooldownDuration: COOLDOWN_MS,
    timeoutDuration: FETCH_MS,
    async [customFetch](url, options) {
      if (performance.now() - askedAt < COOLDOWN_MS)
        throw new Error('the previous attempt failed; retry shortly');
      askedAt = performance.now();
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
      if (OF_THE_JWT.test(String(code))) throw new QuorliteError('UNAUTHENTICATED', message);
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
