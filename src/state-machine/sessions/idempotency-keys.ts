/**
 * Idempotency keys. A repeated `Idempotency-Key` returns the first outcome, or an error if the
 * request differs. Keys are scoped per token, and retained with a hash of the body for `keyMs` of
 * replicated time. Writes without a key are deduplicated by their session.
 */
import { equalBytes } from '../../util/equal-bytes.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader, type ByteWriter } from '../../wire/bytes.ts';
import { type IdempotencyKey, KEY_HASH_BYTES } from '../../wire/command.ts';
import { type CommandOutcome, readOutcome, writeOutcome } from '../../wire/result.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { MapSection, requireFormat, type SectionPair, type StateModule } from '../state-module.ts';
import type { RetainedResults } from './result-sizes.ts';

const KEY_VERSION = 1;

/** Immutable once settled, so checkpoints may share it. */
export interface KeyRecord {
  readonly scope: string;
  readonly key: string;
  readonly hash: Uint8Array;
  /** Time of first use, in replicated milliseconds. */
  readonly at: number;
  /** The command's outcome, or its ordinal while its entry is being applied. */
  outcome: CommandOutcome | number;
}

export class Keys extends MapSection<string, KeyRecord> implements StateModule {
  readonly section = 'keys';
  readonly #retained: RetainedResults;
  readonly #settings: { readonly current: ClusterSettings };
  readonly #perScope = new Map<string, number>();
  /** Records from oldest to newest. Those before `#first` have expired. */
  #order: KeyRecord[] = [];
  #first = 0;

  constructor(kept: RetainedResults, settings: { readonly current: ClusterSettings }) {
    super();
    this.#retained = kept;
    this.#settings = settings;
  }

  get size(): number {
    return this.map.size;
  }

  /**
   * Returns undefined for a new key. Throws `IDEMPOTENCY_MISMATCH` if the key was used with another
   * body, and `OVERLOADED` if a new key exceeds a limit.
   */
  find({ scope, key, hash }: IdempotencyKey): KeyRecord | undefined {
    const record = this.map.get(mapKey(scope, key));
    if (record !== undefined) {
      if (equalBytes(record.hash, hash)) return record;
      throw new QuorliteError(
        'IDEMPOTENCY_MISMATCH',
        'this Idempotency-Key was used for another request before',
      );
    }
    const { keys, keysPerToken } = this.#settings.current;
    if (this.map.size >= keys) {
      throw new QuorliteError('OVERLOADED', `all ${keys} idempotency keys are in use`);
    }
    if ((this.#perScope.get(scope) ?? 0) >= keysPerToken) {
      throw new QuorliteError(
        'OVERLOADED',
        `this token has used ${keysPerToken} idempotency keys; they are kept for a day`,
      );
    }
    return undefined;
  }

  /** Records a key for command `ordinal` of the current entry. The key of a write that has not run yet keeps its age. */
  add({ scope, key, hash }: IdempotencyKey, now: number, ordinal: number): KeyRecord {
    const old = this.map.get(mapKey(scope, key));
    const record: KeyRecord = {
      scope,
      key,
      hash: hash.slice(),
      at: old?.at ?? now,
      outcome: ordinal,
    };
    if (old === undefined) this.#insert(record);
    else {
      this.#retained.drop(old.outcome as CommandOutcome);
      this.map.set(mapKey(scope, key), record);
    }
    return record;
  }

  #insert(record: KeyRecord): void {
    this.map.set(mapKey(record.scope, record.key), record);
    this.#order.push(record);
    this.#perScope.set(record.scope, (this.#perScope.get(record.scope) ?? 0) + 1);
  }

  /** Retains the command's outcome. */
  settle(record: KeyRecord, outcome: CommandOutcome): void {
    record.outcome = this.#retained.keep(outcome, this.#settings.current);
  }

  expire(now: number): void {
    const limit = now - this.#settings.current.keyMs;
    for (;;) {
      const record = this.#order[this.#first];
      if (record === undefined || record.at > limit) break;
      this.#first++;
      this.#forget(record);
    }
    if (this.#first > 1024 && this.#first * 2 > this.#order.length) {
      this.#order = this.#order.slice(this.#first);
      this.#first = 0;
    }
  }

  #forget({ scope, key }: KeyRecord): void {
    // `add` may have replaced the record.
    const { outcome } = this.map.get(mapKey(scope, key))!;
    this.map.delete(mapKey(scope, key));
    const left = this.#perScope.get(scope)! - 1;
    if (left === 0) this.#perScope.delete(scope);
    else this.#perScope.set(scope, left);
    if (typeof outcome === 'object') this.#retained.drop(outcome);
  }

  nextExpiry(): number {
    const oldest = this.#order[this.#first];
    return oldest === undefined ? Infinity : oldest.at + this.#settings.current.keyMs;
  }

  restore(pairs: Iterable<SectionPair>): void {
    const records = Array.from(pairs, ([, value]) => decodeKey(value));
    records.sort((a, b) => a.at - b.at);
    for (const record of records) {
      this.#insert(record);
      if (typeof record.outcome === 'object') this.#retained.restored(record.outcome);
    }
  }

  protected write(out: ByteWriter, { scope, key, hash, at, outcome }: KeyRecord): void {
    out.u8(KEY_VERSION);
    out.text(scope);
    out.text(key);
    out.raw(hash);
    out.f64(at);
    writeOutcome(out, outcome as CommandOutcome);
  }
}

/** The length prefix makes the concatenation unambiguous. */
function mapKey(scope: string, key: string): string {
  return `${scope.length}:${scope}${key}`;
}

function decodeKey(bytes: Uint8Array): KeyRecord {
  const input = new ByteReader(bytes);
  requireFormat(input.u8(), KEY_VERSION, 'a key');
  const scope = input.wholeText();
  const key = input.wholeText();
  const hash = input.raw(KEY_HASH_BYTES).slice();
  return { scope, key, hash, at: input.f64(), outcome: readOutcome(input) };
}
