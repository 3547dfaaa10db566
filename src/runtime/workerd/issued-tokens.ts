/**
 * JWTs that a Worker signs for one standalone database. The key is derived from the API secret and
 * the database's identity, so the database needs no configuration and no other database accepts them.
 */
import { fromBase64any, fromBase64url, toBase64url } from '@exodus/bytes/base64.js';
import type { JwtClaims, ResolvedJwt } from '../../config/jwt-config.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { QuorliteError } from '../../util/error.ts';
import { PROOF_ITERATIONS } from '../../wire/access/token-limits.ts';

/** `{"alg":"HS256","kid":"quorlite"}`, which distinguishes them from the JWTs of a provider. */
const HEADER = 'eyJhbGciOiJIUzI1NiIsImtpZCI6InF1b3JsaXRlIn0';
const CLAIM = 'quorlite';
const encoder = new TextEncoder();

export interface DatabaseIdentity {
  readonly objectId: string;
  readonly incarnation: string;
}

export async function signToken(
  secret: string,
  database: DatabaseIdentity,
  claims: JwtClaims,
): Promise<string> {
  const signed = `${HEADER}.${toBase64url(encoder.encode(JSON.stringify(claims)))}`;
  const key = await keyOf(secret, database);
  const signature = await crypto.subtle.sign('HMAC', key, encoder.encode(signed));
  return `${signed}.${toBase64url(new Uint8Array(signature))}`;
}

/** Makes a database accept its issued tokens, beside the JWTs of a configured provider. */
export function withIssuedTokens(
  resolved: ResolvedConfig,
  database: DatabaseIdentity,
): ResolvedConfig {
  const { secretApi, secretApiAlternate, jwt: provider } = resolved;
  if (secretApi === null) return resolved;
  const secrets = [secretApi, secretApiAlternate].filter((secret) => secret !== null);
  const jwt: ResolvedJwt = {
    jwksUrl: '',
    issuer: '',
    audience: database.objectId,
    claim: CLAIM,
    rights: ['write', 'observe'],
    ...provider,
    async verify(token, logger) {
      if (provider && !token.startsWith(`${HEADER}.`)) return provider.verify(token, logger);
      const claims = await verified(token, secrets, database);
      return { ...claims, [jwt.claim]: claims[CLAIM] };
    },
  };
  return { ...resolved, jwt };
}

/** The gate checks the expiry. */
async function verified(
  token: string,
  secrets: readonly string[],
  database: DatabaseIdentity,
): Promise<JwtClaims> {
  const [header, payload = '', signature = ''] = token.split('.');
  const signed = encoder.encode(`${header}.${payload}`);
  for (const secret of secrets) {
    const key = await keyOf(secret, database);
    if (await crypto.subtle.verify('HMAC', key, signatureBytes(signature), signed))
      return JSON.parse(new TextDecoder().decode(fromBase64url(payload)));
  }
  throw new QuorliteError('UNAUTHENTICATED', 'it was not issued for this database with its secret');
}

/** The key is stretched, because a token allows offline guessing of the secret. */
async function keyOf(secret: string, database: DatabaseIdentity): Promise<CryptoKey> {
  const { subtle } = crypto;
  const salt = encoder.encode(`Quorlite issued tokens ${database.objectId}${database.incarnation}`);
  return subtle.deriveKey(
    { name: 'PBKDF2', hash: 'SHA-256', salt, iterations: PROOF_ITERATIONS },
    await subtle.importKey('raw', encoder.encode(secret), 'PBKDF2', false, ['deriveKey']),
    { name: 'HMAC', hash: 'SHA-256', length: 256 },
    false,
    ['sign', 'verify'],
  );
}

/** Empty if the signature is not Base64, so that it fails the verification. */
function signatureBytes(signature: string): Uint8Array<ArrayBuffer> {
  try {
    return fromBase64any(signature);
  } catch {
    return new Uint8Array(0);
  }
}
