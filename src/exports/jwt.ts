/** `quorlite/jwt`: JWTs for nodes in Durable Objects. Servers need no import. */
import { jwksVerifier } from '../api/access/credentials/jwks.ts';
import { resolveJwt } from '../config/jwt.ts';
import type { JwtConfig } from '../config/jwt-config.ts';

export type { JwtConfig };

/**
 * The option `jwt` with its code. Throws `CONFIG_INVALID`.
 *
 * @example
 * const jwt = jwks({ jwksUrl: 'https://id.example/jwks.json', issuer: 'https://id.example', audience: 'db' });
 */
export function jwks(config: JwtConfig): JwtConfig {
  return resolveJwt(config, {}, async () => jwksVerifier(config));
}
