/**
 * When a caller that makes a missing value (`getOrSet`) is taken for dead, and how often the others look for it. Who makes the value
 * holds a claim meanwhile: a lock, or for a volatile cache, which shall touch no disk, an entry that ends by itself.
 */
import type { CallOptions } from '../../client/contract.ts';
import type { QuorliteError } from '../../wire/error.ts';
import type { Locks } from '../locks/client.ts';
import type { Cache, CacheOptions, CacheSetOptions } from './client.ts';

/** The claim of a maker that died ends after so long, milliseconds. */
const CLAIM_MS = 10_000;
/** Who waits looks again after so long, twice as long each time up to `LOOK_MAX_MS`, milliseconds. */
const LOOK_MS = 10;
const LOOK_MAX_MS = 250;

/** Options for `Cache.getOrSet`. */
export type GetOrSetOptions = Omit<CacheSetOptions, 'onlyIf' | 'keepTtl'>;

/** A cache as its client knows it. */
export interface Claiming extends CacheOptions, Pick<Locks, 'lock'> {
  readonly name: string;
  open(name: string, options: CacheOptions): Cache;
}

interface Claim {
  release(): Promise<unknown>;
}

/** See the file's comment. */
export async function getOrSet<T>(
  cache: Cache<T>,
  claiming: Claiming,
  key: string,
  make: () => T | Promise<T>,
  options: GetOrSetOptions = {},
): Promise<T> {
  const { ttlMs, ...call } = options;
  const tryClaim = claiming.volatile ? claimByEntry : claimByLock;
  for (let pause = LOOK_MS; ; pause = Math.min(2 * pause, LOOK_MAX_MS)) {
    const found = await cache.getEntry(key, call);
    if (found !== undefined) return found.value;
    const claim = await tryClaim(claiming, key, call);
    if (claim === null) {
      await new Promise((resolve) => setTimeout(resolve, pause));
      continue;
    }
    try {
      // Somebody may have been done between the two looks.
      const late = await cache.getEntry(key, call);
      if (late !== undefined) return late.value;
      const value = await make();
      await cache.set(key, value, options);
      return value;
    } finally {
      await claim.release();
    }
  }
}

function claimByLock(
  { name, lock }: Claiming,
  key: string,
  call: CallOptions,
): Promise<Claim | null> {
  const how = { ...call, ttlMs: CLAIM_MS, waitMs: 0 };
  return lock(`cache ${name.length} ${name} ${key}`, how).catch(nullWhenHeld);
}

async function claimByEntry(
  { name, open }: Claiming,
  key: string,
  call: CallOptions,
): Promise<Claim | null> {
  // Caches whose names differ only behind the cut share claims: their makers of one key take turns.
  const claims = open(`quorlite.claims ${name.slice(0, 1000).toWellFormed()}`, { volatile: true });
  const first = await claims.set(key, 0, { ...call, ttlMs: CLAIM_MS, onlyIf: 'absent' });
  if (!first.changed) return null;
  let held: Promise<{ readonly version: number }> = Promise.resolve(first);
  const renewal = setInterval(() => {
    held = held.then(async (onlyIf) => {
      const renewed = await claims.set(key, 0, { ttlMs: CLAIM_MS, onlyIf }).catch(() => null);
      return renewed?.changed ? renewed : onlyIf;
    });
  }, CLAIM_MS / 3);
  return {
    async release() {
      clearInterval(renewal);
      // One that cannot be removed ends by itself.
      await claims.delete(key, { onlyIf: await held }).catch(() => null);
    },
  };
}

function nullWhenHeld(error: QuorliteError): null {
  if (error.code === 'LOCK_HELD') return null;
  throw error;
}
