/**
 * Cache operations: codes, roles and positional arguments. Omitted arguments are null. A value is a
 * JSON string or bytes. Results are rows of value and version; a missing entry has version 0.
 */
import { badRequest } from '../../util/error.ts';
import type { ModuleCall, ModuleOperation } from '../module-operation.ts';
import { type EncodingOptions, writeContent } from './content.ts';

/**
 * Cache, key, value, ttlMs, onlyIf ('absent', 'present' or a version), keepTtl, previous (whether
 * to return the old value).
 */
export const SET: ModuleOperation = { code: 40, name: 'cache.set', since: 2, role: 'write' };
/** Cache, key, onlyIf, previous. */
export const DELETE: ModuleOperation = { code: 41, name: 'cache.delete', since: 2, role: 'write' };
/** Cache. */
export const CLEAR: ModuleOperation = { code: 42, name: 'cache.clear', since: 2, role: 'write' };
/** Cache, then keys. Returns a row for each key. */
export const GET: ModuleOperation = { code: 43, name: 'cache.get', since: 2, role: 'read' };
/**
 * Cache, prefix, after, limit. Returns rows of key and version. With a null cache, returns rows of
 * cache name and 0.
 */
export const KEYS: ModuleOperation = { code: 44, name: 'cache.keys', since: 2, role: 'read' };
/**
 * Cache, key. Returns the entry if it exists. Otherwise stores a reservation in its place and returns the reservation's version.
 * Readers do not see a reservation, and any `set`, `delete` or `clear` removes it. A later `set` that is conditional on its version
 * therefore succeeds only if the key was not written or invalidated in between.
 */
export const RESERVE_KEY: ModuleOperation = {
  code: 88,
  name: 'cache.reserve',
  since: 3,
  role: 'write',
};
/** Pairs of cache and key: marks these entries as recently used. Nodes send it for the reads that they served. */
export const TOUCH: ModuleOperation = { code: 89, name: 'cache.touch', since: 3, role: 'admin' };

/** Maximum number of keys in one `TOUCH`. */
export const MAX_TOUCHED_KEYS = 1000;

export const CACHE_OPERATIONS: readonly ModuleOperation[] = [
  SET,
  DELETE,
  CLEAR,
  GET,
  KEYS,
  RESERVE_KEY,
  TOUCH,
];

/** Offset of the codes of volatile caches, which have their own log. */
export const VOLATILE_CODES = 128;

/**
 * The volatile equivalents of `CACHE_OPERATIONS`, in the same order and with the same arguments.
 */
export const VOLATILE_OPERATIONS: readonly ModuleOperation[] = CACHE_OPERATIONS.map((one) => ({
  ...one,
  code: one.code + VOLATILE_CODES,
  name: `volatile.${one.name}`,
}));

/** Selects the durable or the volatile variant of an operation. */
export function ofKind(operation: ModuleOperation, volatile: boolean | undefined): ModuleOperation {
  return volatile ? VOLATILE_OPERATIONS[CACHE_OPERATIONS.indexOf(operation)]! : operation;
}

export function isVolatile(name: string): boolean {
  return name.startsWith('volatile.cache.');
}

/** A precondition for a cache write: the key is absent, is present, or has the given version. Version 0 means absent. */
export type CacheCondition = 'absent' | 'present' | { readonly version: number };

/**
 * A cache operation in the statement list of `txn`. It commits or rolls back with the transaction. Specify exactly one of
 * `set`, `delete` and `clear`.
 *
 * @example
 * await db.txn([{ sql: 'DELETE FROM users WHERE id = 7' }, { cache: 'users', key: '7', delete: true }]);
 */
export interface CacheChange extends EncodingOptions {
  /** The cache name. */
  readonly cache: string;
  /** The key. Required for `set` and `delete`. */
  readonly key?: string | undefined;
  /** The value to store: a `Uint8Array`, or a value that the `encoding` supports. */
  readonly set?: unknown;
  /** Removes the entry. */
  readonly delete?: boolean | undefined;
  /** Removes all entries. */
  readonly clear?: boolean | undefined;
  /** TTL of the entry in milliseconds. Default: no expiry. */
  readonly ttlMs?: number | undefined;
  /** Keeps the expiry time of an existing entry. `ttlMs` then applies only to a new entry. */
  readonly keepTtl?: boolean | undefined;
  /** A precondition. If it fails, the transaction rolls back with `VERSION_MISMATCH`. */
  readonly onlyIf?: CacheCondition | undefined;
}

/** Converts a change to an operation. `previous` requests the old value. Throws `BAD_REQUEST`. */
export function cacheCall(change: CacheChange, previous: boolean = false): ModuleCall {
  const {
    cache,
    key = null,
    delete: remove,
    clear,
    ttlMs = null,
    keepTtl = false,
    onlyIf,
    set,
    encoding,
    volatile,
    ...rest
  } = change as CacheChange & { readonly volatile?: boolean };
  for (const name in rest) throw badRequest(`a cache operation has no field ${name}`);
  const sets = Object.hasOwn(change, 'set');
  if (Number(sets) + Number(remove ?? false) + Number(clear ?? false) !== 1) {
    throw badRequest('a cache operation needs exactly one of set, delete and clear');
  }
  if (sets) {
    const value = writeContent(set, 'a cache value', encoding);
    const params = [cache, key, value, ttlMs, conditionOf(onlyIf), keepTtl, previous];
    return { operation: ofKind(SET, volatile), params };
  }
  if (ttlMs !== null || keepTtl) throw badRequest('ttlMs and keepTtl are only valid with set');
  const operation = ofKind(remove ? DELETE : CLEAR, volatile);
  if (remove) return { operation, params: [cache, key, conditionOf(onlyIf), previous] };
  if (key !== null || onlyIf !== undefined) throw badRequest('clear takes no key and no onlyIf');
  return { operation, params: [cache] };
}

/** Encodes `onlyIf` as an argument. Throws `BAD_REQUEST`. */
export function conditionOf(onlyIf: CacheCondition | undefined): string | number | null {
  if (onlyIf === undefined) return null;
  const given = typeof onlyIf === 'object' && onlyIf !== null ? onlyIf.version : onlyIf;
  const isVersion = Number.isSafeInteger(given) && (given as number) >= 0;
  if (isVersion !== (typeof onlyIf === 'object') || !(isVersion || isWord(given))) {
    throw badRequest("onlyIf takes 'absent', 'present' or { version: n }");
  }
  return given;
}

function isWord(given: unknown): boolean {
  return given === 'absent' || given === 'present';
}
