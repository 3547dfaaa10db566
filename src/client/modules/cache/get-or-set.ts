/**
 * `Cache.getOrSet`. The caller that computes a missing value holds two things:
 *
 * - A claim, which makes other callers wait. It is a lock, or an entry with a TTL for a volatile cache, which must not write to disk.
 * - A reservation of the key, which any write to the key removes. The value is stored only if the reservation still exists.
 */

import type { QuorliteError } from '../../../util/error.ts';
import { backoff } from '../../../util/retry.ts';
import type { Driver } from '../../driver.ts';
import type { CallOptions } from '../../statements.ts';
import type { Locks } from '../locks/client.ts';
import type { Cache, CacheOptions, CacheResult, GetOrSetOptions } from './contract.ts';

/** TTL of a claim, which frees it if its holder crashes. */
const CLAIM_MS = 10_000;
/** Polling interval of waiters. It doubles up to `MAX_POLL_MS`. */
const MIN_POLL_MS = 10;
const MAX_POLL_MS = 250;

/** Dependencies for claiming a key of one cache. */
export interface Claiming extends CacheOptions, Pick<Locks, 'lock'>, Pick<Driver, 'pause'> {
  readonly name: string;
  open(name: string, options: CacheOptions): Cache;
}

/** The writes that fill one key. */
export interface Filling<T> {
  /** Returns the existing value as `previous`, or else the version of a new reservation. */
  reserve(call: CallOptions): Promise<Reservation<T>>;
  /** Stores a value if the key still has this version. Returns the newer value if there is one, else `value` as a read would. */
  store(value: T, version: number): Promise<T>;
}

type Reservation<T> = Pick<CacheResult, 'version'> & { readonly previous?: T };

interface Claim {
  release(): Promise<unknown>;
}

export async function getOrSet<T>(
  cache: Cache<T>,
  claiming: Claiming,
  filling: Filling<T>,
  key: string,
  make: () => T | Promise<T>,
  options: GetOrSetOptions = {},
): Promise<T> {
  const { ttlMs, ...call } = options;
  const tryClaim = claiming.volatile ? claimByEntry : claimByLock;
  for (let polls = 1; ; polls++) {
    const found = await cache.getEntry(key, call);
    if (found !== undefined) return found.value;
    const claim = await tryClaim(claiming, key, call);
    if (claim === null) {
      await claiming.pause(backoff([MIN_POLL_MS, MAX_POLL_MS], polls), call.signal);
      continue;
    }
    try {
      return await fill(cache, filling, key, make, call);
    } finally {
      await claim.release();
    }
  }
}

async function fill<T>(
  cache: Cache<T>,
  filling: Filling<T>,
  key: string,
  make: () => T | Promise<T>,
  call: CallOptions,
): Promise<T> {
  const reservation = await filling.reserve(call);
  // The previous holder of the claim may have stored the value since the first read.
  if ('previous' in reservation) return reservation.previous as T;
  const { version } = reservation;
  try {
    return await filling.store(await make(), version);
  } catch (error) {
    // A reservation that cannot be removed expires.
    await cache.delete(key, { ...call, onlyIf: { version } }).catch(() => null);
    throw error;
  }
}

function claimByLock(
  { name, lock }: Claiming,
  key: string,
  call: CallOptions,
): Promise<Claim | null> {
  const how = { ...call, ttlMs: CLAIM_MS, waitMs: 0 };
  return lock(`cache ${name.length} ${name} ${key}`, how).catch(nullIfNotAcquired);
}

async function claimByEntry(
  { name, open, pause }: Claiming,
  key: string,
  call: CallOptions,
): Promise<Claim | null> {
  // Caches whose names differ only after 1,000 characters share claims, so they compute equal keys
  // serially.
  const claims = open(`quorlite.claims ${name.slice(0, 1000).toWellFormed()}`, { volatile: true });
  const first = await claims.set(key, 0, { ...call, ttlMs: CLAIM_MS, onlyIf: 'absent' });
  if (!first.changed) return null;
  const released = new AbortController();
  let held: { readonly version: number } = first;
  async function renew(): Promise<void> {
    for (;;) {
      await pause(CLAIM_MS / 3, released.signal);
      const renewed = await claims.set(key, 0, { ttlMs: CLAIM_MS, onlyIf: held }).catch(() => null);
      if (renewed?.changed) held = renewed;
    }
  }
  const renewal = renew().catch(() => null);
  return {
    async release() {
      released.abort();
      await renewal;
      // A claim that cannot be removed expires.
      await claims.delete(key, { onlyIf: held }).catch(() => null);
    },
  };
}

function nullIfNotAcquired(error: QuorliteError): null {
  if (error.code === 'LOCK_HELD' || error.code === 'LOCK_LOST') return null;
  throw error;
}
