/** Options and results of live queries and of the query cache. */
import type { QuorliteError } from '../../wire/error.ts';
import type { Column } from '../../wire/result.ts';

/** What `live` takes beside the options of a read. */
export interface FollowOptions {
  /** The column, or columns, that tell rows apart. Without one, a row that changes is removed and added. */
  readonly key?: string | readonly string[] | undefined;
  /** Rows as objects (default) or as arrays. */
  readonly format?: 'objects' | 'arrays' | undefined;
  /** Called with the reason when the rows cannot be kept up to date, and with null when they are again. */
  readonly onStale?: ((reason: QuorliteError | null) => void) | undefined;
}

/** All rows of a live query, and how they differ from those before. A row that has not changed is the same object as before. */
export interface LiveRows<T> extends Array<T> {
  /** Index of the log that they are as of. */
  readonly index: number;
  readonly columns: readonly Column[];
  /** Rows with a new key; the first time, all. */
  readonly added: readonly T[];
  /** Rows whose key had other values before. */
  readonly changed: readonly T[];
  /** Rows whose key is gone, as they were. */
  readonly removed: readonly T[];
}

/** The results of a live query, one after the other. */
export interface LiveQuery<T> extends AsyncIterableIterator<LiveRows<T>> {
  /** Ends it at once, also while a loop waits: that loop ends without an error. */
  return(): Promise<IteratorResult<LiveRows<T>>>;
}

/** Whether a read uses the query cache, and how old an entry it takes. */
export type CacheChoice = boolean | { readonly ttlMs: number };

/** How the query cache works. */
export interface QueryCacheOptions {
  /** Whether reads use it that do not say; default false. */
  readonly byDefault?: boolean | undefined;
  /** For how long rows are used after they were read; default 60,000. */
  readonly ttlMs?: number | undefined;
  /** Default 1,000. Beyond it, or beyond `maxBytes`, the least recently used entries go. */
  readonly maxEntries?: number | undefined;
  /** Memory of all entries, roughly; default 16 MiB. */
  readonly maxBytes?: number | undefined;
}

/** What the query cache has, and has done since the client was made. */
export interface QueryCacheStats {
  /** Reads that were answered with kept rows. */
  readonly hits: number;
  /** Hits for which no node was asked. */
  readonly localHits: number;
  /** Reads whose statement ran. */
  readonly misses: number;
  /** Misses whose rows could not be kept. */
  readonly uncacheable: number;
  /** Entries that went because a table, the schema or the leader had changed. */
  readonly invalidations: number;
  /** Entries that went because of their age. */
  readonly expirations: number;
  /** Entries that went for want of room. */
  readonly evictions: number;
  readonly entries: number;
  readonly bytes: number;
}

/** The query cache of one client. */
export interface QueryCache {
  /** Changes the options that are given. Rejects with `BAD_REQUEST`. */
  configure(options: QueryCacheOptions): Promise<void>;
  stats(): Promise<QueryCacheStats>;
  /** Frees its memory. It is never needed to get fresh rows. */
  clear(): Promise<void>;
}
