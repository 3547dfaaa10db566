/**
 * Makes sure that the tabs of an observer have one user and one database, because all of them read and write with the token
 * and the URLs of the tab that runs the node. Each tab holds shared Web Locks that are named after its user and its URLs.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { DEFAULT_TIMEOUT_MS } from '../../../client/call-options.ts';
import type { ClientClock } from '../../../client/remote/runtime.ts';
import { subjectOf, TokenSource, tokenWithin } from '../../../client/remote/token-source.ts';
import { amendError, QuorliteError } from '../../../util/error.ts';
import type { BrowserNodeConfig } from '../config.ts';
import {
  hasOpfs,
  indexedDb,
  nodeLockName,
  opfs,
  RELEASE_MS,
  storageName,
} from '../storage/locations.ts';
import { holdLock } from '../web-locks.ts';

/**
 * Takes those locks until `released` aborts, and fills in `config.user` from a JWT. Rejects with `FORBIDDEN` while a tab has
 * another user or other URLs, and with `UNAUTHENTICATED` if the user is unknown.
 */
export async function withSameUser(
  config: BrowserNodeConfig,
  clock: ClientClock,
  released: AbortSignal,
): Promise<BrowserNodeConfig> {
  const { locks } = globalThis.navigator ?? {};
  const { observe, storage = (hasOpfs() ? opfs : indexedDb)(storageName(0)) } = config;
  if (locks === undefined || storage.kind === 'memory' || !Array.isArray(observe)) return config;
  const token = await firstToken(config, clock);
  const user = config.user ?? subjectOf(token) ?? undefined;
  if (config.shared && token && user === undefined)
    throw new QuorliteError('UNAUTHENTICATED', 'a shared device needs a JWT');
  const userPrefix = `${nodeLockName(storage)}:user:`;
  const urlsPrefix = `${nodeLockName(storage)}:urls:`;
  const tokenHash = bytesToHex(sha256(new TextEncoder().encode(userPrefix + token)));
  const userLock = userPrefix + (subjectOf(token) ?? user ?? tokenHash);
  await holdLock(userLock, 'shared', released);
  await holdLock(urlsPrefix + JSON.stringify(observe), 'shared', released);

  function isForeign(name: string): boolean {
    if (name.startsWith(userPrefix)) return name !== userLock;
    if (!name.startsWith(urlsPrefix)) return false;
    const urls: string[] = JSON.parse(name.slice(urlsPrefix.length));
    return urls.length > 0 && !urls.some((url) => observe!.includes(url));
  }

  const { held = [] } = await locks.query();
  const signal = AbortSignal.timeout(RELEASE_MS);
  try {
    for (const { name = '' } of held)
      if (isForeign(name)) await locks.request(name, { signal }, () => {});
  } catch {
    const message = `another user's tab, or one with other URLs, uses the storage '${storage.name}'`;
    throw new QuorliteError('FORBIDDEN', message, {
      hint: "close that tab, or pass the option user to startNode if one user's tabs have different tokens; nothing was changed",
    });
  }
  return { ...config, user };
}

/** Returns '' if there is no token, or if the option `user` makes it needless to call the function. */
async function firstToken({ token, user }: BrowserNodeConfig, clock: ClientClock): Promise<string> {
  if (typeof token !== 'function') return typeof token === 'string' ? token : '';
  if (user !== undefined) return '';
  const source = new TokenSource(token, clock);
  try {
    return (await tokenWithin(source, clock, DEFAULT_TIMEOUT_MS)).token;
  } catch (error) {
    throw amendError(error as QuorliteError, {
      hint: 'to start without a token, pass the option user to startNode',
    });
  }
}
