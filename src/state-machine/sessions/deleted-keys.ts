/**
 * Traces of the idempotency keys of deleted databases. A client that follows a name must not have its retry applied to
 * a new database of that name, which may be a past fork that already has the write.
 *
 * A trace holds only 53-bit hashes, so it reveals no name, key or result. It expires with the newest of its keys.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader, type ByteWriter, readCounted } from '../../wire/bytes.ts';
import type { IdempotencyKey } from '../../wire/command.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { keyUsedBeforeMove, movedKeyOf } from '../history/arrival.ts';
import type { ModuleRecords } from '../modules/records.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { MapSection, requireFormat, type SectionPair, type StateModule } from '../state-module.ts';
import { IdleQueue } from './idle-queue.ts';

const TRACE_VERSION = 1;
/** All traces together hold this multiple of the setting `keys`, at 8 bytes each. */
const KEYS_FACTOR = 10;
/** A trace moves as records of `movedKeys`: this prefix and each hash. The prefix alone stands for an empty trace. */
const TRACED = '#';

/** Immutable. */
interface Trace {
  /** The hash of the database's name. */
  readonly name: number;
  /** The first use of its newest key, in replicated milliseconds. */
  readonly at: number;
  /** The hashes of its requests, ascending. Empty if they did not fit: every key may then be a retry. */
  readonly requests: Float64Array;
}

export class DeletedKeys extends MapSection<DatabaseId, Trace> implements StateModule {
  readonly section = 'deleted-keys';
  readonly #settings: { readonly current: ClusterSettings };
  readonly #byName = new Map<number, Set<DatabaseId>>();
  readonly #ages = new IdleQueue((id) => this.map.get(id)?.at ?? -Infinity);
  #requests = 0;
  protected override isOmitted = true;

  constructor(settings: { readonly current: ClusterSettings }) {
    super(true);
    this.#settings = settings;
  }

  /**
   * `requests` are hashes of `movedKeyOf`. They cover the body, so a new database can use a key for another request. They
   * omit the token, because a new database may need a new one.
   */
  add(database: DatabaseId, name: string, at: number, requests: readonly number[]): void {
    const { keys } = this.#settings.current;
    this.#insert(database, {
      name: hashOf(name),
      at,
      requests: Float64Array.from(requests).sort(),
    });
    // Traces of one age go together, because their order in the queue differs after a restart.
    while (this.map.size > keys) this.#expireThrough(this.#ages.oldest());
    if (this.#requests <= KEYS_FACTOR * keys) return;
    const largestFirst = [...this.map.entries()].sort(
      ([a, one], [b, other]) => other.requests.length - one.requests.length || a - b,
    );
    for (const [id, trace] of largestFirst) {
      if (this.#requests <= KEYS_FACTOR * keys) return;
      this.#requests -= trace.requests.length;
      this.map.set(id, { ...trace, requests: new Float64Array(0) });
    }
  }

  #insert(database: DatabaseId, trace: Trace): void {
    this.isOmitted = false;
    this.map.set(database, trace);
    this.#byName.set(trace.name, (this.#byName.get(trace.name) ?? new Set()).add(database));
    this.#ages.add(database, trace.at);
    this.#requests += trace.requests.length;
  }

  /**
   * Throws `RESULT_NOT_KEPT` if the request may have been sent to an earlier database of this name. `name` is undefined
   * if the database itself was deleted.
   */
  refuseRetry(key: IdempotencyKey, database: DatabaseId, name: string | undefined): void {
    if (this.map.size === 0) return;
    const earlier = name === undefined ? [database] : this.#byName.get(hashOf(name));
    if (earlier === undefined) return;
    const request = hashOf(movedKeyOf(key));
    let isUncertain = false;
    for (const id of earlier) {
      const requests = this.map.get(id)?.requests;
      if (requests?.length === 0) isUncertain = true;
      else if (requests && includes(requests, request)) throw sentBefore();
    }
    if (isUncertain) throw mayBeRetry();
  }

  /** The current traces of a name as keys of `movedKeys`, each with the time at which it expires, latest first. */
  toMove(name: string): Iterable<[key: string, endsAt: number]> {
    const { keyMs } = this.#settings.current;
    const traces = Array.from(this.#byName.get(hashOf(name)) ?? [], (id) => this.map.get(id)!);
    return (function* () {
      for (const { at, requests } of traces.sort((one, other) => other.at - one.at)) {
        if (requests.length === 0) yield [TRACED, at + keyMs];
        for (const request of requests) yield [TRACED + request, at + keyMs];
      }
    })();
  }

  expire(now: number): void {
    this.#expireThrough(now - this.#settings.current.keyMs);
  }

  #expireThrough(limit: number): void {
    for (let id = this.#ages.takeIdle(limit); id !== undefined; id = this.#ages.takeIdle(limit)) {
      const { name, requests } = this.map.get(id)!;
      const namesakes = this.#byName.get(name)!;
      namesakes.delete(id);
      if (namesakes.size === 0) this.#byName.delete(name);
      this.#requests -= requests.length;
      this.map.delete(id);
    }
  }

  nextExpiry(): number {
    return this.#ages.oldest() + this.#settings.current.keyMs;
  }

  restore(pairs: Iterable<SectionPair>): void {
    this.isOmitted = false;
    for (const [key, value] of pairs) {
      const input = new ByteReader(value);
      requireFormat(input.u8(), TRACE_VERSION, 'a trace of keys');
      const [name, at] = [input.u53(), input.f64()];
      const requests = Float64Array.from(readCounted(input, () => input.u53()));
      this.#insert(new ByteReader(key).u53(), { name, at, requests });
    }
  }

  protected write(out: ByteWriter, { name, at, requests }: Trace): void {
    out.u8(TRACE_VERSION);
    out.u53(name);
    out.f64(at);
    out.uint(requests.length);
    for (const request of requests) out.u53(request);
  }
}

/** Throws `RESULT_NOT_KEPT` if the request may have been sent to a database of this name in an earlier cluster. */
export function refuseMovedRetry(
  key: IdempotencyKey,
  moved: Pick<ModuleRecords<unknown>, 'committed'>,
  now: number,
): void {
  const request = movedKeyOf(key);
  if (moved.committed(request, now)) throw keyUsedBeforeMove();
  if (moved.committed(TRACED + hashOf(request), now)) throw sentBefore();
  if (moved.committed(TRACED, now)) throw mayBeRetry();
}

/** The hash that a trace holds for a key of `movedKeys`. Null if that key stands for every request. */
export function hashOfMoved(key: string): number | null {
  if (!key.startsWith(TRACED)) return hashOf(key);
  return key === TRACED ? null : Number(key.slice(TRACED.length));
}

/** The first 53 bits of SHA-256. Checkpoints store its results, so it must not change. */
export function hashOf(text: string): number {
  const digest = new DataView(sha256(new TextEncoder().encode(text)).buffer);
  return 2 ** 21 * digest.getUint32(0) + (digest.getUint32(4) >>> 11);
}

function includes(ascending: Float64Array, value: number): boolean {
  let [low, high] = [0, ascending.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (ascending[middle]! < value) low = middle + 1;
    else high = middle;
  }
  return ascending[low] === value;
}

export function sentBefore(): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'an earlier attempt of this write went to a database that has been deleted; this attempt was not applied',
    {
      outcome: 'unknown',
      hint: 'if the current database needs the write and does not have it, send it with a new key',
    },
  );
}

function mayBeRetry(): QuorliteError {
  return new QuorliteError(
    'RESULT_NOT_KEPT',
    'a deleted database of this name had too many idempotency keys to recognize its retries; this attempt was not applied',
    {
      outcome: 'unknown',
      hint: 'until its keys expire (keyMs), write without a key, or use another database name',
    },
  );
}
