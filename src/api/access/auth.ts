/**
 * Whether a bearer token is let in, and after how many bad ones callers get `RATE_LIMITED`. Other kinds of token join
 * behind the same contract.
 */
import type { NodeService } from '../../node/contract.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Role } from '../../wire/module-operation.ts';
import type { Caller, Gate } from './contract.ts';
import { requireRole } from './roles.ts';

/** A caller that was let in. */
export interface Identity {
  /** Name of the token: scope of idempotency keys, and what logs show. */
  readonly name: string;
  readonly role: Role;
}

/** Decides who a caller is. */
export interface Authenticator {
  /** False when everybody is let in (loopback without secrets). */
  readonly required: boolean;
  /** Who presents this `Authorization` header; throws `UNAUTHENTICATED`, or `RATE_LIMITED` when that happens too often. */
  authenticate(authorization: string | null): Identity;
}

/** Lets everybody in: a node on loopback without secrets. */
export const openAuth: Authenticator = {
  required: false,
  authenticate: () => ({ name: 'local', role: 'admin' }),
};

/** The caller with that identity. */
export function callerOf({ name, role }: Identity, service: NodeService): Caller {
  return {
    name,
    id: name,
    service,
    needs: (right) => requireRole(role, right),
    onEnd: () => () => {},
  };
}

/** The gate that lets in whom `auth` does. */
export function gateOf(auth: Authenticator, service: NodeService): Gate {
  return {
    required: auth.required,
    admit: (token) => callerOf(auth.authenticate(token && `Bearer ${token}`), service),
  };
}

/** Failures answered at once, and how fast that allowance comes back. */
const FAILURE_BURST = 50;
const FAILURES_PER_SECOND = 5;

/**
 * Lets in who knows `secret`. Failures beyond a rate are answered `RATE_LIMITED`, without a line in the log each; the
 * right token always passes, since locking out whoever shares an address with an attacker would be the worse harm (a
 * secret of 16 characters cannot be found by trying).
 *
 * @example
 * const auth = createSecretAuth({ secret, monotonicMs: () => performance.now() });
 */
export function createSecretAuth(options: {
  readonly secret: string;
  monotonicMs(): number;
  /** Told of failures, at most at the rate above. */
  failed?(): void;
}): Authenticator {
  const identity: Identity = { name: 'api', role: 'admin' };
  let allowance = FAILURE_BURST;
  let countedAt = options.monotonicMs();

  function fail(message: string): never {
    const now = options.monotonicMs();
    const earned = ((now - countedAt) / 1000) * FAILURES_PER_SECOND;
    allowance = Math.min(FAILURE_BURST, allowance + earned);
    countedAt = now;
    if (allowance < 1)
      throw new QuorliteError('RATE_LIMITED', 'too many attempts with a bad token');
    allowance--;
    options.failed?.();
    throw new QuorliteError('UNAUTHENTICATED', message);
  }

  return {
    required: true,
    authenticate(authorization) {
      if (authorization === null || authorization === '') {
        fail('a token is needed: Authorization: Bearer TOKEN');
      }
      const token = bearerToken(authorization);
      if (token === null) fail('the Authorization header must be: Bearer TOKEN');
      if (!isSecret(token, options.secret)) fail('the token is not valid');
      return identity;
    },
  };
}

/** The token of `Bearer TOKEN`, null for another scheme or none. The scheme is case-insensitive (RFC 9110). */
function bearerToken(header: string): string | null {
  const scheme = header.slice(0, 7);
  if (scheme !== 'Bearer ' && scheme.toLowerCase() !== 'bearer ') return null;
  const token = header.slice(7).trim();
  return token === '' ? null : token;
}

/** Takes as many steps as the token is long, wherever it differs and however long the secret is. */
function isSecret(token: string, secret: string): boolean {
  let difference = token.length ^ secret.length;
  for (let i = 0; i < token.length; i++) {
    difference |= token.charCodeAt(i) ^ secret.charCodeAt(i % secret.length);
  }
  return difference === 0;
}
