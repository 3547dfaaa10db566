/**
 * Models the entries of a durable or volatile cache as registers. A missing entry is 0, and expiry
 * is a swap to 0 that may happen at any time after it is due. One checker thus covers conditions,
 * `take`, early expiry and resurrected entries.
 */
import type {
  Cache,
  CacheResult,
  CacheSetOptions,
} from '../../../../client/modules/cache/client.ts';
import { History } from '../../checkers/history.ts';
import {
  checkRegisters,
  type RegisterInput,
  type RegisterOutput,
} from '../../checkers/register.ts';
import type { WorkloadContext } from '../../contract.ts';
import type { Actor } from './actor.ts';
import { eventually, keepsTtls, slackMs } from './attempt.ts';
import { Ascending, demandEqual, demandGood } from './oracles.ts';

/** Calls move to another pair of keys after this many, leaving entries that are not overwritten. */
const CALLS_PER_PAIR = 80;
/** Must fit in the capacity that the eviction workload sets. */
const KEYS = 16;

export class CacheRegisters {
  readonly #context: WorkloadContext;
  readonly #volatile: boolean;
  readonly #history = new History<RegisterInput, RegisterOutput>();
  readonly #versions = new Ascending('version');
  /** The last write of each key. */
  readonly #latest = new Map<number, { readonly value: number; readonly version: number }>();
  readonly #versionOf = new Map<number, number>();
  readonly #withTtl = new Set<number>();
  /** Expiries that are not in the history yet. */
  readonly #expiries = new Set<{ readonly atMs: number; readonly input: RegisterInput }>();
  #values = 0;

  constructor(context: WorkloadContext, volatile: boolean) {
    this.#context = context;
    this.#volatile = volatile;
  }

  step(actor: Actor): Promise<unknown> {
    const { random } = actor;
    const pair = Math.floor(this.#history.calls.length / CALLS_PER_PAIR);
    const key = (2 * pair + random.below(2)) % KEYS;
    const cache = this.#cacheOf(actor.db);
    if (random.chance(0.05)) return this.#rewrite(actor, cache);
    const kind = random.pick(['get', 'get', 'get', 'swap', 'swap', 'absent', 'version', 'take']);
    if (kind === 'get')
      return this.#record(actor, 'gets', { kind: 'read', key }, () => this.#get(cache, key));
    if (kind === 'take') {
      const take = async (): Promise<number> => (await cache.take(`${key}`)) ?? 0;
      return this.#record(actor, 'takes', { kind: 'write', key, value: 0 }, take);
    }
    const value = ++this.#values;
    const ttlMs = random.chance(0.5) ? random.pick([50, 400, 2500]) : undefined;
    if (ttlMs !== undefined) this.#expectExpiry(key, value, ttlMs);
    const latest = kind === 'version' ? this.#latest.get(key) : undefined;
    const onlyIf = kind === 'swap' ? undefined : latest ? { version: latest.version } : 'absent';
    const input: RegisterInput = onlyIf
      ? { kind: 'swap', key, from: latest?.value ?? 0, value }
      : { kind: 'write', key, value };
    return this.#record(actor, 'swaps', input, () =>
      this.#swap(cache, key, value, { ttlMs, onlyIf }),
    );
  }

  /** Reads every key, waiting until all values with a TTL have expired. */
  async readAll(): Promise<void> {
    const cache = this.#cacheOf(this.#context.connect());
    for (const key of new Set(this.#history.calls.map(({ input }) => input.key))) {
      const call = this.#history.begin({ kind: 'read', key });
      const isLasting = (value: number): boolean => !this.#withTtl.has(value);
      const value = await eventually(
        this.#context,
        'the expiry of a TTL',
        () => this.#get(cache, key),
        isLasting,
      );
      this.#recordDueExpiries();
      call.ok(value);
    }
    const left = (): Promise<string[]> => cache.keys({ prefix: 'rewritten' });
    await eventually(
      this.#context,
      'the expiry of rewritten entries',
      left,
      ({ length }) => length === 0,
    );
  }

  check(): void {
    demandGood(checkRegisters(this.#history.calls));
  }

  /** An entry that is overwritten with `keepTtl` must still expire. */
  async #rewrite(actor: Actor, cache: Cache<number>): Promise<void> {
    const key = `rewritten ${++this.#values}`;
    await actor.attempt('rewrites', cache.set(key, 1, { ttlMs: 400 }));
    await actor.attempt('rewrites', cache.set(key, 2, { keepTtl: true, onlyIf: 'present' }));
  }

  #cacheOf(db: Actor['db']): Cache<number> {
    return db.cache<number>('registers', { volatile: this.#volatile });
  }

  #record(
    actor: Actor,
    what: string,
    input: RegisterInput,
    call: () => Promise<number>,
  ): Promise<unknown> {
    return actor.record(what, this.#history, input, () =>
      call().finally(() => this.#recordDueExpiries()),
    );
  }

  async #get(cache: Cache<number>, key: number): Promise<number> {
    const entry = await cache.getEntry(`${key}`);
    if (entry === undefined) return 0;
    // A volatile write that is pending when the cache is lost may be applied again, with another
    // version.
    if (!this.#volatile) this.#noteVersion(entry.value, entry);
    return entry.value;
  }

  async #swap(
    cache: Cache<number>,
    key: number,
    value: number,
    options: CacheSetOptions,
  ): Promise<number> {
    const given = this.#versions.ask();
    const result = await cache.swap(`${key}`, value, options);
    if (result.changed) {
      given(result.version);
      this.#noteVersion(value, result);
      this.#latest.set(key, { value, version: result.version });
    }
    return result.previous ?? 0;
  }

  #noteVersion(value: number, { version }: Pick<CacheResult, 'version'>): void {
    demandEqual(`the version of value ${value}`, version, this.#versionOf.get(value) ?? version);
    this.#versionOf.set(value, version);
  }

  #expectExpiry(key: number, value: number, ttlMs: number): void {
    const context = this.#context;
    const minTtlMs = keepsTtls(context) ? ttlMs - slackMs(context, ttlMs) : 0;
    const input = { kind: 'swap', key, from: value, value: 0 } as const;
    this.#withTtl.add(value);
    this.#expiries.add({ atMs: context.nowMs() + minTtlMs, input });
  }

  /** Adds due expiries to the history. Must be called before any call finishes. */
  #recordDueExpiries(): void {
    for (const expiry of this.#expiries) {
      if (expiry.atMs > this.#context.nowMs()) continue;
      this.#expiries.delete(expiry);
      this.#history.begin(expiry.input);
    }
  }
}
