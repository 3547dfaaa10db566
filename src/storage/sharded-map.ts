/**
 * A map split into shards to bound the pause of a rehash. With a million keys, rehashing a single
 * `Map` takes 100 ms.
 */

const SHARDS = 256;
/**
 * Number of trailing UTF-16 units that are hashed. It is large because many keys share a suffix, as
 * in `user:7:preferences`.
 */
const TAIL = 64;

/** Like a `Map`, it may be modified during iteration. The order is unspecified. */
export class ShardedMap<K extends string | number, V> {
  readonly #shards: (Map<K, V> | undefined)[] = Array(SHARDS);

  get(key: K): V | undefined {
    return this.#shards[shardOf(key)]?.get(key);
  }

  set(key: K, value: V): void {
    const shard = shardOf(key);
    (this.#shards[shard] ??= new Map()).set(key, value);
  }

  delete(key: K): void {
    this.#shards[shardOf(key)]?.delete(key);
  }

  *entries(): IterableIterator<[K, V]> {
    for (const shard of this.#shards) if (shard !== undefined) yield* shard;
  }

  *keys(): IterableIterator<K> {
    for (const shard of this.#shards) if (shard !== undefined) yield* shard.keys();
  }

  *values(): IterableIterator<V> {
    for (const shard of this.#shards) if (shard !== undefined) yield* shard.values();
  }
}

function shardOf(key: string | number): number {
  if (typeof key === 'number') return key & (SHARDS - 1);
  let hash = key.length;
  for (let i = Math.max(0, key.length - TAIL); i < key.length; i++) {
    hash = (Math.imul(hash, 31) + key.charCodeAt(i)) | 0;
  }
  return (hash ^ (hash >>> 15)) & (SHARDS - 1);
}
