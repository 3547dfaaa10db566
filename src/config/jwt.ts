/** Validation and defaults of the `jwt` option. */

import { didYouMean } from '../util/did-you-mean.ts';
import { isUrl } from '../util/url.ts';
import { JWT_RIGHTS, type Right, readGrant, surplusRight } from '../wire/access/grant.ts';
import { isLoopback } from './address.ts';
import { configError } from './config-error.ts';
import type { JwtConfig, ResolvedJwt, VerifyJwt } from './jwt-config.ts';
import type { ResolveContext } from './resolved-config.ts';
import { parseAmount } from './units.ts';
import { isRecord } from './validators.ts';

const TEXTS = ['issuer', 'claim'] as const;
const CONDITIONS = ['requiredClaims', 'refusedClaims'] as const;
const STRUCTURED = ['audience', 'rights', 'scopes', 'defaultGrant', 'keys', ...CONDITIONS];
const NAMES = ['jwksUrl', ...TEXTS, ...STRUCTURED, 'fetch', 'audienceClaim', 'staleKeysMs'];
const AUDIENCE_CLAIMS = ['aud', 'client_id', 'azp'];
const STALE_KEYS_MS = 3_600_000;
const MAX_STALE_KEYS_MS = 7 * 86_400_000;

/**
 * Validates the option. `load` imports the verifier when the first JWT arrives. Throws
 * `CONFIG_INVALID`.
 */
export function resolveJwt(
  given: JwtConfig,
  context: ResolveContext,
  load: (config: JwtConfig) => Promise<VerifyJwt>,
): ResolvedJwt {
  const parsed = withJsonParsed(given);
  const rights = String(parsed.rights ?? 'read,write').split(/\s*,\s*/) as Right[];
  const config = { ...parsed, claim: given.claim ?? 'quorlite', rights };
  const problem =
    typeof given === 'object' ? problemOf(config) : `must be a table of ${NAMES.join(', ')}`;
  if (problem !== null) throw configError('jwt', problem, context);
  let loaded: Promise<VerifyJwt> | undefined;
  const verify: VerifyJwt = async (...args) => (await (loaded ??= load(config)))(...args);
  // Not enumerable, because configurations are printed and compared by value.
  return Object.defineProperty({ ...config, verify }, 'verify', { enumerable: false });
}

/** NaN if the option is invalid. */
export function staleKeysMsOf({ staleKeysMs = STALE_KEYS_MS }: JwtConfig): number {
  return parseAmount(String(staleKeysMs), 'ms');
}

/** A variable or a flag gives lists and tables as JSON. Invalid JSON stays a string, which the validation rejects. */
function withJsonParsed(given: JwtConfig): JwtConfig {
  const config: { [name: string]: unknown } = { ...given };
  for (const name of STRUCTURED) {
    const value = config[name];
    const start = name === 'audience' ? /^\[\s*"/ : /^\s*[[{]/;
    try {
      if (typeof value === 'string' && start.test(value)) config[name] = JSON.parse(value);
    } catch {
      // An audience may be any string.
    }
  }
  return config as unknown as JwtConfig;
}

type Options = Omit<ResolvedJwt, 'verify'>;

function problemOf(config: Options): string | null {
  const unknown = Object.keys(config).find((name) => !NAMES.includes(name));
  if (unknown !== undefined) return `has no option "${unknown}"${didYouMean(unknown, NAMES)}`;
  const missing = TEXTS.find((name) => !isText(config[name]));
  if (missing !== undefined) return `.${missing} is required and must be a string`;
  if (!isOneOrMore(config.audience, isText))
    return '.audience is required and must be a string, or a list of strings';
  if (!config.rights.every((right) => JWT_RIGHTS.includes(right))) {
    return `.rights must be a subset of ${JWT_RIGHTS.join(', ')}`;
  }
  if (!AUDIENCE_CLAIMS.includes(config.audienceClaim ?? 'aud')) {
    return `.audienceClaim must be one of ${AUDIENCE_CLAIMS.join(', ')}`;
  }
  if (!(staleKeysMsOf(config) <= MAX_STALE_KEYS_MS)) {
    return '.staleKeysMs must be a duration from 0 to 7d, such as 6h';
  }
  const invalid = CONDITIONS.find((name) => !isClaimValues(config[name] ?? {}));
  if (invalid !== undefined)
    return `.${invalid} must be a table of claims, each with a value or a list of values`;
  return (
    scopesProblem(config) ??
    grantProblem(config) ??
    (config.keys === undefined ? urlProblem : keysProblem)(config)
  );
}

function scopesProblem({ scopes, rights }: Options): string | null {
  if (scopes === undefined) return null;
  const isRights = (list: unknown): boolean =>
    Array.isArray(list) && isOneOrMore(list, (right) => JWT_RIGHTS.includes(right as Right));
  if (!isRecord(scopes) || !Object.values(scopes).every(isRights))
    return '.scopes must give each scope a list of rights, such as {"orders:write":["write"]}';
  const surplus = surplusRight({ rights: Object.values(scopes).flat() }, rights);
  return surplus ? `.scopes has the right ${surplus}: add it to jwt.rights` : null;
}

function grantProblem({ defaultGrant, rights }: Options): string | null {
  if (defaultGrant === undefined) return null;
  try {
    const surplus = surplusRight(readGrant(defaultGrant), rights);
    return surplus ? `.defaultGrant has the right ${surplus}: add it to jwt.rights` : null;
  } catch (error) {
    return `.defaultGrant must be a grant such as {"rights":["sync"]}: ${(error as Error).message}`;
  }
}

function urlProblem({ jwksUrl, fetch }: Options): string | null {
  if (!isText(jwksUrl)) return '.jwksUrl is required and must be a string, unless keys is set';
  if (fetch !== undefined && typeof fetch !== 'function') return '.fetch must be a function';
  const url = isUrl(jwksUrl) ? new URL(jwksUrl) : null;
  const isSafe =
    url?.protocol === 'https:' || (url?.protocol === 'http:' && isLoopback(url.hostname));
  return isSafe && url.username + url.password === ''
    ? null
    : '.jwksUrl must be an https URL (or http on loopback) without user and password';
}

function keysProblem({ keys: set, jwksUrl, fetch }: Options): string | null {
  if (jwksUrl !== undefined || fetch !== undefined)
    return '.keys replaces jwksUrl and fetch: remove them, or keys';
  const keys = isRecord(set) ? set['keys'] : null;
  const isKey = (key: unknown): boolean => isRecord(key) && isText(key['kty']);
  if (!Array.isArray(keys) || !isOneOrMore(keys, isKey))
    return '.keys must be a JSON Web Key Set, such as {"keys":[{"kty":"RSA",…}]}';
  return keys.some((key) => 'd' in key || 'k' in key)
    ? '.keys contains a private key or a shared secret: give only public keys'
    : null;
}

function isClaimValues(claims: unknown): boolean {
  const isValue = (value: unknown): boolean => /^(string|number|boolean)$/.test(typeof value);
  return (
    isRecord(claims) &&
    Object.values(claims).every((one) => isOneOrMore(one, isValue) || isClaimValues(one))
  );
}

function isOneOrMore(given: unknown, isValid: (one: unknown) => boolean): boolean {
  return Array.isArray(given) ? given.length > 0 && given.every(isValid) : isValid(given);
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== '';
}
