/** When a node refuses to start for want of a secret: too short, or missing where other machines can reach it. */
import { formatHostPort, type HostPort, isLoopback } from './address.ts';
import { MIN_SECRET_LENGTH } from './keys.ts';
import { configError, type Origins } from './problem.ts';
import type { ResolveContext } from './resolved-config.ts';

/** The secret that a key holds or refers to; null when it is not set. */
export function resolveSecret(
  key: 'secretRaft' | 'secretApi' | 'token',
  given: string | undefined,
  context: ResolveContext,
): string | null {
  if (given === undefined) return null;
  if (!/^(file|env):/.test(given)) return given;
  if (context.readSecret === undefined) {
    throw configError(key, 'must be the secret itself in this runtime, not file: or env:', context);
  }
  const secret = context.readSecret(given, key);
  if (key === 'token' || secret.length >= MIN_SECRET_LENGTH) return secret;
  throw configError(key, `(${given}) must have at least ${MIN_SECRET_LENGTH} characters`, {
    origins: context.origins,
    hint: 'quorlite config init generates random secrets',
  });
}

/** Refuses an address that others can reach while a secret is missing: whoever can reach it owns the data. */
export function checkExposure(
  address: HostPort | null,
  key: string,
  secretRaft: string | null,
  secretApi: string | null,
  origins: Origins | undefined,
): void {
  if (address === null || isLoopback(address.host)) return;
  if (secretRaft !== null && secretApi !== null) return;
  const missing = [
    secretRaft === null ? 'secretRaft' : '',
    secretApi === null ? 'secretApi' : '',
  ].filter((name) => name !== '');
  throw configError(
    key,
    `is ${formatHostPort(address)}, which other machines can reach, but ${missing.join(' and ')} ${missing.length > 1 ? 'are' : 'is'} not set`,
    {
      origins,
      hint: 'set both secrets (quorlite config init generates them), or listen on 127.0.0.1',
    },
  );
}
