/**
 * The client's LRU query cache. A node revalidates an entry against its tables, at the consistency
 * level of the read. Only a `maxLagMs` read can be served without a request.
 */

import { badRequest, type QuorliteError } from '../../util/error.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { CACHED, memoryOf, splitHead, type Table } from '../../wire/live.ts';
import { valuesText } from '../../wire/row-diff.ts';
import { type Params, writeParams } from '../../wire/value.ts';
import type { CallLimits, Driver, DriverQuery, DriverResult } from '../driver.ts';
import { copyRow } from '../rows.ts';
import type { QueryCacheOptions, QueryCacheStats } from './contract.ts';

type Options = { readonly [N in keyof QueryCacheOptions]-?: NonNullable<QueryCacheOptions[N]> };

const DEFAULTS: Options = {
  byDefault: false,
  ttlMs: 60_000,
  maxEntries: 1000,
  maxBytes: 16 * 1024 * 1024,
};
/** After a server such as rqlite has refused a cached read, plain reads are used for this long. */
const UNSUPPORTED_MS = 10_000;
/**
 * After this many bytes of local hits (at least 1,000 per hit), one hit yields to the event loop.
 * Otherwise a loop of hits would starve timers and sockets.
 */
const YIELD_BYTES = 2_000_000;

type Done = Parameters<Driver['query']>[2];

interface Entry extends Table {
  readonly version: string;
  readonly bytes: number;
  /** When the statement was sent. */
  readonly readAt: number;
  /**
   * From the last revalidation: the rows are those at `index`, and matched the leader's at the time
   * `freshAt`.
   */
  readonly index: number;
  readonly freshAt: number;
}

export class CachedReads {
  options: Options = DEFAULTS;
  /** Log index of this client's latest write. Older entries must be revalidated, for read-your-writes. */
  lastWriteIndex = 0;
  readonly #driver: Driver;
  /** Least recently used first. */
  readonly #entries = new Map<string, Entry>();
  readonly #counts = {
    hits: 0,
    localHits: 0,
    misses: 0,
    uncacheable: 0,
    invalidations: 0,
    expirations: 0,
    evictions: 0,
    bytes: 0,
  };
  #closed = false;
  #bytesSinceYield = 0;
  #plainUntil = -Infinity;

  constructor(driver: Driver) {
    this.#driver = driver;
  }

  /** `driver` selects the database. */
  query(driver: Driver, query: DriverQuery, limits: CallLimits, done: Done): void {
    try {
      this.#query(driver, query, encodeParams(query.params), limits, done);
    } catch (error) {
      done(error as QuorliteError, null);
    }
  }

  #query(
    driver: Driver,
    query: DriverQuery,
    encoded: Uint8Array,
    limits: CallLimits,
    done: Done,
  ): void {
    const now = driver.monotonicMs();
    const key = valuesText(
      driver.database ? [query.sql, encoded, driver.database] : [query.sql, encoded],
    );
    const cached = this.#find(key, now - this.#ttlOf(query));
    const mayServe = !this.#closed && !driver.isClosed?.() && !limits.signal?.aborted;
    if (cached && mayServe && this.#isFresh(cached, query, now)) {
      this.#counts.hits++;
      this.#counts.localHits++;
      this.#store(key, cached);
      this.#deliver(cached.bytes, () =>
        done(null, copyOf(cached, Math.ceil(now - cached.freshAt))),
      );
    } else if (now < this.#plainUntil) this.#queryUncached(driver, query, limits, done);
    else {
      const params = [query.sql, encoded, cached?.version ?? ''];
      driver.query({ ...query, sql: CACHED, call: true, params }, limits, (error, result) => {
        if (result) done(null, this.#onResponse(key, cached, result, now));
        else if (error!.code !== 'NOT_SUPPORTED') done(error, null);
        else {
          this.#plainUntil = now + UNSUPPORTED_MS;
          this.#queryUncached(driver, query, limits, done);
        }
      });
    }
  }

  afterWrite(done: Parameters<Driver['write']>[2]): Parameters<Driver['write']>[2] {
    return (outcome) => {
      this.lastWriteIndex = Math.max(this.lastWriteIndex, outcome.index);
      done(outcome);
    };
  }

  configure(options: QueryCacheOptions): void {
    if (typeof options !== 'object' || options === null) this.#refuse('options must be an object');
    const given = Object.entries(options).filter(([, value]) => value !== undefined);
    for (const [name, value] of given) {
      if (!Object.hasOwn(DEFAULTS, name)) {
        this.#refuse(
          `unknown option '${name}'; valid options: ${Object.keys(DEFAULTS).join(', ')}`,
        );
      } else if (name === 'byDefault') {
        if (typeof value !== 'boolean') this.#refuse('byDefault must be true or false');
      } else if (!isPositive(value)) this.#refuse(`${name} must be a number above 0`);
    }
    this.options = { ...this.options, ...Object.fromEntries(given) };
    this.#evict();
  }

  stats(): QueryCacheStats {
    return { ...this.#counts, entries: this.#entries.size };
  }

  clear(): void {
    this.#entries.clear();
    this.#counts.bytes = 0;
  }

  /** Later reads go to the driver, which rejects them. */
  close(): void {
    this.#closed = true;
    this.clear();
  }

  #deliver(bytes: number, deliver: () => void): void {
    this.#bytesSinceYield += Math.max(bytes, 1000);
    if (this.#bytesSinceYield < YIELD_BYTES) deliver();
    else {
      const later = (): void => {
        this.#bytesSinceYield = 0;
        deliver();
      };
      this.#driver.pause(0, undefined).then(later, later);
    }
  }

  #ttlOf({ cache }: DriverQuery): number {
    const ttlMs = !cache || cache === true ? this.options.ttlMs : cache.ttlMs;
    if (isPositive(ttlMs)) return ttlMs;
    this.#refuse('the cache option must be true, false or { ttlMs: n } with n above 0');
  }

  #find(key: string, readAfter: number): Entry | undefined {
    const entry = this.#entries.get(key);
    if (!entry || entry.readAt > readAfter) return entry;
    this.#remove(key);
    this.#counts.expirations++;
    return undefined;
  }

  #isFresh(
    { index, freshAt }: Entry,
    { consistency, minIndex = 0 }: DriverQuery,
    now: number,
  ): boolean {
    if (typeof consistency !== 'object' || index < Math.max(minIndex, this.lastWriteIndex))
      return false;
    return Math.ceil(now - freshAt) < consistency.maxLagMs;
  }

  /** Processes the response to a read that sent the version of `cached`. */
  #onResponse(
    key: string,
    cached: Entry | undefined,
    response: DriverResult,
    sentAt: number,
  ): DriverResult {
    const { head: version, columns, rows } = splitHead(response);
    const { index, lagMs } = response;
    const known = { index, freshAt: sentAt - (lagMs ?? Infinity) };
    if (version === cached?.version) {
      this.#counts.hits++;
      return copyOf(this.#store(key, { ...cached, ...known }), lagMs);
    }
    this.#counts.misses++;
    if (cached && this.#entries.get(key)?.version === cached.version) this.#counts.invalidations++;
    const bytes = memoryOf(rows) + key.length + 64 * columns.length;
    if (version !== '' && bytes <= this.options.maxBytes) {
      const entry = { version, columns, rows, bytes, readAt: sentAt, ...known };
      return copyOf(this.#store(key, entry), lagMs);
    }
    this.#remove(key);
    this.#counts.uncacheable++;
    return { columns, rows, index, lagMs };
  }

  #queryUncached(driver: Driver, query: DriverQuery, limits: CallLimits, done: Done): void {
    this.#counts.misses++;
    this.#counts.uncacheable++;
    driver.query(query, limits, done);
  }

  #store(key: string, entry: Entry): Entry {
    this.#remove(key);
    this.#entries.set(key, entry);
    this.#counts.bytes += entry.bytes;
    this.#evict();
    return entry;
  }

  #evict(): void {
    const { maxEntries, maxBytes } = this.options;
    while (this.#entries.size > maxEntries || this.#counts.bytes > maxBytes) {
      this.#remove(this.#entries.keys().next().value!);
      this.#counts.evictions++;
    }
  }

  #remove(key: string): void {
    this.#counts.bytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }

  #refuse(what: string): never {
    throw badRequest(`query cache: ${what}`);
  }
}

function isPositive(value: unknown): value is number {
  return typeof value === 'number' && value > 0;
}

function copyOf({ columns, rows, index }: Entry, lagMs: number | null): DriverResult {
  return {
    columns: columns.map((column) => ({ ...column })),
    rows: rows.map(copyRow),
    index,
    lagMs,
  };
}

/** Encodes parameters at the time of the call, so that later changes by the caller have no effect. */
export function encodeParams(params: Params | undefined): Uint8Array {
  const out = new ByteWriter(32);
  writeParams(out, params);
  return out.view();
}
